/** GET /profiles/ada renders a page that all replicas then share, and PUT /profiles/ada changes it. */
import { randomUUID } from 'node:crypto';
import { CACHE_MANAGER, type Cache, CacheModule } from '@nestjs/cache-manager';
import { Body, Controller, Get, Header, Inject, Module, Param, Put } from '@nestjs/common';
import { Keyv } from 'keyv';
import { KeyvStorage } from 'quorate/keyv';
import { getStoreToken, InjectStore } from 'quorate/nestjs';
import type { Store } from 'quorate/store';

@Controller('profiles')
class ProfilesController {
  @Inject(CACHE_MANAGER) private readonly cache!: Cache;
  /** Stands in for your database. */
  @InjectStore() private readonly database!: Store;

  @Get(':user')
  @Header('content-type', 'text/plain')
  show(@Param('user') user: string): Promise<string> {
    return this.cache.wrap(user, async () => {
      const motto = await this.database.get(`mottos/${user}`);
      return `${user}: ${motto ?? 'no motto'} (rendering ${randomUUID()})`;
    });
  }

  @Put(':user')
  async change(@Param('user') user: string, @Body('motto') motto: string): Promise<void> {
    await this.database.put(`mottos/${user}`, motto);
    await this.cache.del(user);
  }
}

@Module({
  imports: [
    CacheModule.registerAsync({
      inject: [getStoreToken()],
      useFactory: (store: Store) => ({
        stores: [new Keyv(new KeyvStorage(store, { cache: store.sharedCache('profiles') }))],
        ttl: 600_000,
      }),
    }),
  ],
  controllers: [ProfilesController],
})
export class ProfilesModule {}
