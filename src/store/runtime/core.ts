/** The services that all primitives of one store share. */
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { openSession } from '../../primitives/lock.ts';
import type { Backend } from '../backends/backend.ts';
import { LockWatches } from '../locks/lock-watch.ts';
import { ItemIds } from '../queues/item-ids.ts';
import { Executor } from './executor.ts';
import { RetryingClient } from './retrying-client.ts';
import { SessionKeeper } from './session.ts';
import { TaskTracker } from './task-tracker.ts';

export interface CoreOptions {
  readonly instance: string;
  readonly timeoutMs: number;
  readonly sessionTtlMs: number;
}

export class Core {
  /** The name by which other instances know this one. */
  readonly instance: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly client: RetryingClient;
  readonly sessions: SessionKeeper;
  readonly executor: Executor;
  readonly tasks: TaskTracker;
  readonly lockWatches: LockWatches;
  readonly itemIds: ItemIds;
  /** Held by the worker that retries an item which has seen several crashes. */
  readonly quarantine = { taken: false };
  /** Failed attempts of this instance by queue, for the metrics. */
  readonly failedAttempts = new Map<string, number>();

  constructor(backend: Backend, { instance, timeoutMs, sessionTtlMs }: CoreOptions) {
    this.instance = instance;
    this.clock = backend.clock;
    this.logger = backend.logger;
    this.client = new RetryingClient(backend, timeoutMs);
    this.sessions = new SessionKeeper(this.client, sessionTtlMs, async (lease, ttlSeconds) => {
      await this.executor.run(openSession, { lease, ttlSeconds });
    });
    this.executor = new Executor(this.client, this.sessions);
    this.tasks = new TaskTracker(this.client);
    this.lockWatches = new LockWatches(this.client);
    this.itemIds = new ItemIds(backend);
  }
}
