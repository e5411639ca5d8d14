/** POST / orders a report, any replica writes it, and GET / counts the finished ones. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Controller, Get, Logger, Module, Post } from '@nestjs/common';
import { InjectQueue, OnWorkerEvent, Processor, QuorateModule, WorkerHost } from 'quorate/nestjs';
import type { AttemptInfo, ItemRun, Queue } from 'quorate/store';

interface Report {
  readonly pages: number;
}

@Processor('reports', { concurrency: 4 })
class ReportsProcessor extends WorkerHost {
  private readonly logger = new Logger('Reports');

  async process({ pages }: Report, run: ItemRun): Promise<void> {
    this.logger.log(`writing ${run.id}`);
    await sleep(pages * 100, undefined, { signal: run.signal });
  }

  @OnWorkerEvent('completed')
  finished({ id }: AttemptInfo): void {
    this.logger.log(`finished ${id}`);
  }
}

@Controller()
class ReportsController {
  @InjectQueue('reports') private readonly reports!: Queue<Report>;

  @Post()
  order(): Promise<string> {
    return this.reports.push({ pages: 20 }, { name: 'sales' });
  }

  @Get()
  async count(): Promise<string> {
    return `reports: ${(await this.reports.counts()).completed}\n`;
  }
}

@Module({
  imports: [QuorateModule.registerQueue({ name: 'reports', attempts: 3 })],
  controllers: [ReportsController],
  providers: [ReportsProcessor],
})
export class ReportsModule {}
