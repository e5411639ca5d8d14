/** PUT /digests/ada gives that user a schedule of their own, and DELETE /digests/ada ends it. */
import { Body, Controller, Delete, Logger, Module, Param, Put } from '@nestjs/common';
import { InjectQueue, Processor, QuorateModule, WorkerHost } from 'quorate/nestjs';
import type { ItemRun, Queue } from 'quorate/store';

interface Digest {
  readonly user: string;
}

@Processor('digests', { concurrency: 4 })
class DigestsProcessor extends WorkerHost {
  private readonly logger = new Logger('Digests');

  async process(_: Digest, run: ItemRun): Promise<void> {
    // The id is the user and the due time.
    this.logger.log(`sending ${run.id}`);
  }
}

@Controller('digests')
class DigestsController {
  @InjectQueue('digests') private readonly digests!: Queue<Digest>;

  @Put(':user')
  async subscribe(@Param('user') user: string, @Body('cron') cron = '0 9 * * 1'): Promise<void> {
    await this.digests.schedules.put(user, { user }, { cron, timeZone: 'Europe/Berlin' });
  }

  @Delete(':user')
  async unsubscribe(@Param('user') user: string): Promise<void> {
    await this.digests.schedules.delete(user);
  }
}

@Module({
  imports: [QuorateModule.registerQueue({ name: 'digests' })],
  controllers: [DigestsController],
  providers: [DigestsProcessor],
})
export class DigestsModule {}
