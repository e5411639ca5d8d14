/** The services that all primitives of one store share. */

import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { Lane } from '../../ports/scheduler.ts';
import { openSession } from '../../primitives/lock.ts';
import type { Backend } from '../backends/backend.ts';
import { RetryingClient } from '../backends/calls/retrying-client.ts';
import { ClaimFlushes } from './claim-flushes.ts';
import { CommandGuard } from './command-guard.ts';
import { Executor } from './executor.ts';
import { type Operation, PendingBytes, pendingBytesDefault } from './pending-bytes.ts';
import { SessionKeeper } from './session.ts';
import { ShutdownPhase } from './shutdown-phase.ts';
import { TaskTracker } from './task-tracker.ts';
import { StoreWork } from './work.ts';

export interface CoreOptions {
  readonly instance: string | (() => string);
  readonly timeoutMs: number;
  readonly sessionTtlMs: number;
  readonly pendingBytesMax?: number | undefined;
  readonly leavesCluster?: boolean;
}

export const drainMsDefault = 3_000;

export class Core {
  readonly #instance: CoreOptions['instance'];
  /** Whether closing hands over a vote or seals a backup. */
  readonly leavesCluster: boolean;
  /** How long `work()` and `close()` let handlers go on before their signal, so that short work finishes. */
  drainMsDefault = drainMsDefault;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly client: RetryingClient;
  readonly sessionTtlMs: number;
  readonly sessions: SessionKeeper;
  readonly pendingBytes: PendingBytes;
  readonly guard = new CommandGuard();
  /** For watches. Separate, so that their large values hold up no subscriber. */
  readonly keyDeliveries: Lane;
  /** Separate, because a watch would get one change for each value that is slow to decode. */
  readonly keyListings: Lane;
  readonly executor: Executor;
  readonly phase = new ShutdownPhase();
  readonly tasks: TaskTracker;
  readonly claimFlushes: ClaimFlushes;
  /**
   * A mutex for running an item that has crashed several times, so only one such item runs at once.
   */
  readonly quarantine = { taken: false };
  readonly work = new StoreWork();
  /** The queues whose stored schedules this store has used, for the metrics. */
  readonly scheduledQueues = new Set<string>();
  /** The current problems of this instance's features, for `health()`. */
  readonly warnings = new Set<string>();
  /** Failed attempts of this instance by queue, for the metrics. */
  readonly failedAttempts = new Map<string, number>();
  /** By workflow: executions whose code did not match their history, and events that no wait took. */
  readonly mismatches = new Map<string, number>();
  readonly unconsumedEvents = new Map<string, number>();
  /** The number of handlers that this instance abandoned, by queue. */
  readonly abandonedHandlers = new Map<string, number>();

  constructor(backend: Backend, options: CoreOptions) {
    const {
      instance,
      timeoutMs,
      sessionTtlMs,
      pendingBytesMax = pendingBytesDefault.max,
    } = options;
    this.#instance = instance;
    this.leavesCluster = options.leavesCluster === true;
    this.clock = backend.clock;
    this.logger = backend.logger;
    this.client = new RetryingClient(backend, timeoutMs);
    this.sessionTtlMs = sessionTtlMs;
    this.sessions = new SessionKeeper(this.client, sessionTtlMs, async (lease, ttlSeconds) => {
      await this.executor.run(openSession, { lease, ttlSeconds });
    });
    this.pendingBytes = new PendingBytes(backend.clock, pendingBytesMax);
    this.keyDeliveries = new Lane(backend.clock);
    this.keyListings = new Lane(backend.clock);
    this.executor = new Executor(this);
    this.claimFlushes = new ClaimFlushes(this.client, this.executor.cluster);
    this.tasks = new TaskTracker(this.client, this.phase);
    this.phase.signal('ending').subscribe(() => this.keyDeliveries.flush());
    this.phase.signal('ending').subscribe(() => this.keyListings.flush());
  }

  /** The name of this application instance, by which the others know it. */
  get instance(): string {
    return typeof this.#instance === 'function' ? this.#instance() : this.#instance;
  }

  /** Starts a frequent call with an effect. See {@link CommandGuard} and {@link PendingBytes.start}. */
  startCall<Result>(kind: 'plain' | 'value', start: () => Promise<Result>): Promise<Result> {
    if (this.guard.isInCommand) return this.guard.dropCall();
    return this.pendingBytes.start(kind, start);
  }

  /** Like {@link Core.startCall}, for an operation that makes several calls. */
  startOperation<Result>(kind: Operation, start: () => Promise<Result>): Promise<Result> {
    if (this.guard.isInCommand) return this.guard.dropCall();
    return this.pendingBytes.during(kind, start);
  }
}
