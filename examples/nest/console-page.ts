/** Optional: the web console at /console. */
import {
  type BeforeApplicationShutdown,
  Inject,
  Injectable,
  type OnModuleInit,
} from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { type ConsoleListener, consoleListener } from 'quorate/console';
import { InjectStore } from 'quorate/nestjs';
import type { Store } from 'quorate/store';

@Injectable()
export class ConsolePage implements OnModuleInit, BeforeApplicationShutdown {
  @InjectStore() private readonly store!: Store;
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
