/** Nest: the store as a provider, which is closed with the application. */
import 'reflect-metadata';
import {
  type BeforeApplicationShutdown,
  Controller,
  Get,
  Inject,
  Injectable,
  Module,
  type OnApplicationShutdown,
  type OnModuleInit,
} from '@nestjs/common';
import { HttpAdapterHost, NestFactory } from '@nestjs/core';
import { type ConsoleListener, consoleListener } from 'quorate/console';
import { openStore, type Store } from 'quorate/store';

const STORE = 'store';

@Injectable()
class Reports implements OnModuleInit, OnApplicationShutdown {
  @Inject(STORE) private readonly store!: Store;

  onModuleInit(): void {
    // Each run happens on one instance. @nestjs/schedule would run it on all of them.
    this.store.schedule('report', '0 3 * * *', ({ time }) => this.write(time));
  }

  async write(time: Date): Promise<number> {
    console.log(`the report of ${time.toISOString()}`);
    return this.store.counter('reports').add();
  }

  async onApplicationShutdown(): Promise<void> {
    await this.store.close();
  }
}

@Injectable()
class StoreConsole implements OnModuleInit, BeforeApplicationShutdown {
  @Inject(STORE) private readonly store!: Store;
  @Inject(HttpAdapterHost) private readonly host!: HttpAdapterHost;
  private listener: ConsoleListener | undefined;

  onModuleInit(): void {
    // Check the user's session here.
    const authorize = () => (process.env.CONSOLE === 'read' ? 'read' : 'none');
    this.listener = consoleListener({ store: this.store, authorize });
    this.host.httpAdapter.use('/console', this.listener);
  }

  // An open console page holds a stream, and the HTTP server would wait for it forever.
  beforeApplicationShutdown(): void {
    this.listener?.close();
  }
}

@Controller()
class ReportsController {
  @Inject(Reports) private readonly reports!: Reports;

  @Get()
  async write(): Promise<string> {
    return `reports: ${await this.reports.write(new Date())}\n`;
  }
}

@Module({
  controllers: [ReportsController],
  providers: [
    Reports,
    StoreConsole,
    {
      provide: STORE,
      useFactory: () =>
        openStore({
          dataDir: process.env.DATA_DIR ?? './data',
          cluster: { bucket: process.env.STORE_BUCKET ?? './bucket' },
          ...JSON.parse(process.env.FLEET ?? '{}'),
        }),
    },
  ],
})
class AppModule {}

const app = await NestFactory.create(AppModule);
app.enableShutdownHooks();
await app.listen(Number(process.env.PORT ?? 3000));
console.log(`listening on port ${app.getHttpServer().address().port}`);
// If the store closes by itself, exit, so that the platform restarts the process.
await app.get<Store>(STORE).closed;
if (app.getHttpServer().listening) process.exit(1);
