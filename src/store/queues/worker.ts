/**
 * A worker claims as many items as it has free slots, in one command. On a native backend that command
 * shares a log entry with the completions that freed the slots. An idle worker writes nothing.
 */

import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { wireDuration } from '../../base/check-number.ts';
import { shortLived } from '../../base/short-lived.ts';
import { after } from '../../ports/sleep.ts';
import { type BatchRequest, isolations } from '../../primitives/queue/lifecycle.ts';
import { reportLostClaim } from '../../primitives/queue/lost-claims.ts';
import { whenRegularReady } from '../../primitives/queue/ready-polls.ts';
import { isolationMs, strictMs } from '../../primitives/queue/suspicion.ts';
import { type Claimed, claimItems } from '../../primitives/queue/work.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import { policyOf, type QueueContext } from '../items/queue-context.ts';
import type { Reply } from '../runtime/calls.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import type { Interruption } from '../runtime/handler-signal.ts';
import type { Session } from '../runtime/session.ts';
import { KeptRuns } from '../workflows/kept-runs.ts';
import type { AttemptOwner, ItemHandler } from './attempt-owner.ts';
import { awaitedQueuesOf } from './awaited-queues.ts';
import { BackupWait } from './backup-wait.ts';
import { Batch, type BatchHandler } from './batch.ts';
import { CancelWatch } from './cancel-watch.ts';
import { claimSlotsOf } from './claim-slots.ts';
import type { LiveConcurrency } from './concurrency.ts';
import { ItemAttempt } from './item-attempt.ts';
import { KeyScan } from './key-scan.ts';
import { LongAttempts } from './long-attempts.ts';
import { expiredText, OldCode } from './old-code.ts';
import { untilBatchReady, untilReady } from './ready-wait.ts';
import { SlowSteps } from './slow-steps.ts';
import type { Listeners } from './work-options.ts';
import type { WorkerSignals } from './worker-signals.ts';

export interface WorkerOptions extends WorkerSignals {
  readonly concurrency: LiveConcurrency;
  readonly abandonAfterMs: number;
}

/** What a worker calls: a handler for each item, or one for each batch. */
export type Task =
  | { readonly handler: ItemHandler<unknown>; readonly batch?: undefined }
  | { readonly handler: BatchHandler; readonly batch: BatchRequest };

const claimMax = 256;
/** How often a busy worker checks whether another one has taken the item that must run alone. */
const isolationPollMs = 250;
/** How often an idle worker asks whether it may run an item that is retried alone after a crash. */
const turnPollMs = 2_000;

export class Worker implements AttemptOwner<ItemAttempt> {
  readonly context: QueueContext;
  readonly abandonAfterMs: number;
  readonly isDrainEnding: () => boolean;
  readonly keptRuns: AttemptOwner<ItemAttempt>['keptRuns'] = new KeptRuns();
  readonly listeners: Listeners;
  readonly oldCode: OldCode;
  readonly slowSteps: SlowSteps;
  readonly #task: Task;
  readonly #concurrency: LiveConcurrency;
  readonly #quit: CancelController;
  readonly #stop: CancelController;
  readonly #outer: WorkerSignals['outer'];
  /** Attempts whose outcome has not committed. */
  readonly #attempts = new Set<ItemAttempt>();
  readonly #cancels: CancelWatch;
  readonly #longAttempts: LongAttempts;
  readonly #scan: KeyScan;
  readonly #backups: BackupWait;
  /** Handlers that have not settled or been abandoned, even if their attempt has timed out. */
  readonly #handlers = new Set<ItemAttempt>();
  /** How strictly the running item must run alone, because it may have caused a crash. */
  #isolation: number = isolations.none;
  /** How strictly the queue's next item must run alone, as one of `isolations`. */
  #needed: number = isolations.none;
  /** Ends the latest wait for an item. */
  #poll: CancelController | undefined;
  #session: Session | undefined;
  #unlistenSession = (): void => {};
  #onChange: (() => void) | undefined;

  constructor(
    context: QueueContext,
    task: Task,
    { concurrency, abandonAfterMs, quit, stop, isDrainEnding, outer }: WorkerOptions,
    listeners: Listeners = {},
  ) {
    this.listeners = listeners;
    this.oldCode = new OldCode(context);
    this.context = context;
    this.#task = task;
    this.#concurrency = concurrency;
    this.abandonAfterMs = abandonAfterMs;
    this.isDrainEnding = () =>
      isDrainEnding() || awaitedQueuesOf(context.core).pauses(context.queue);
    this.#quit = quit;
    this.#stop = stop;
    this.#outer = outer;
    this.#cancels = new CancelWatch(context, this.#attempts, stop);
    this.#longAttempts = new LongAttempts(context, this.#attempts);
    this.slowSteps = new SlowSteps(context, this.#attempts);
    this.#scan = new KeyScan(context, quit);
    this.#backups = new BackupWait(context, quit, () => {
      this.#poll?.fire(undefined);
      this.#changed();
    });
  }

  get quit(): CancelController {
    return this.#quit;
  }

  get #isPaused(): boolean {
    const { core, queue } = this.context;
    return this.#concurrency.value === 0 || awaitedQueuesOf(core).pauses(queue);
  }

  /** Resolves after the quit signal, once every attempt is reported. */
  run(): Promise<void> {
    return handlerContext.leave(() => this.#run());
  }

  async #run(): Promise<void> {
    const { core, name } = this.context;
    whenFired([this.#stop], (reason) => {
      for (const attempt of this.#attempts)
        if (attempt.undecided) this.#interrupt(attempt, reason, 'stop');
      this.#changed();
    });
    whenFired([this.#quit], () => this.#changed());
    const onLimitChange = (): void => {
      if (this.#isPaused) this.#poll?.fire(undefined);
      this.#changed();
    };
    const unlistenPause = awaitedQueuesOf(core).onChange(onLimitChange);
    const unlistenConcurrency = this.#concurrency.onChange(onLimitChange);
    const unregister = core.tasks.onGraceEnd(() =>
      Promise.all([...this.#attempts].map((attempt) => attempt.handBack())),
    );
    core.work.attempts.add(this.#handlers);
    const task = { action: 'claim queue items', fields: { queue: name }, signal: this.#quit };
    while (!this.#quit.aborted) {
      if (this.#freeSlots() > 0) await core.client.persist(task, () => this.#round());
      else await this.#nextChange();
    }
    // Do not wait for outcomes whose session is lost, as in an outage. They are sent in the
    // background.
    const isBusy = ({ undecided, session }: ItemAttempt): boolean => undecided || session.alive;
    while (this.#attempts.values().some(isBusy)) await this.#nextChange();
    this.keptRuns.clear();
    this.#longAttempts.stop();
    this.slowSteps.stop();
    core.work.attempts.delete(this.#handlers);
    for (const { work } of this.#handlers) core.work.abandon(work);
    unregister();
    unlistenPause();
    unlistenConcurrency();
    this.#unlistenSession();
  }

  handlerEnded(attempt: ItemAttempt): void {
    this.#handlers.delete(attempt);
    this.#changed();
  }

  reported(attempt: ItemAttempt): void {
    this.#attempts.delete(attempt);
    attempt.batch?.reported();
    if (this.#attempts.size === 0) {
      if (this.#isolation === isolations.process) this.context.core.quarantine.taken = false;
      this.#isolation = isolations.none;
    }
    this.#changed();
  }

  #freeSlots(): number {
    if (this.#isolation > isolations.none || this.#isPaused) return 0;
    const { batch } = this.#task;
    if (batch !== undefined) {
      const running = new Set(Array.from(this.#handlers, (attempt) => attempt.batch)).size;
      const { value } = this.#concurrency;
      return running < value && this.#attempts.size <= value * batch.size ? batch.size : 0;
    }
    // Native commands apply in order, so a claim may follow completions that have not committed yet.
    const claimsMax =
      this.#concurrency.value * (this.context.core.executor.cluster.isNative ? 2 : 1);
    return Math.min(
      this.#concurrency.value - this.#handlers.size,
      claimsMax - this.#attempts.size,
      claimMax,
    );
  }

  async #round(): Promise<void> {
    const { core } = this.context;
    const session =
      core.sessions.live ??
      (await core.client.retry({ signal: this.#quit }, () => core.sessions.current()));
    const { cluster } = core.executor;
    // A claim's arguments depend on the mode, which a new store does not know yet.
    if (cluster.mode === undefined)
      await core.client.retry({ signal: this.#quit }, (limits) => cluster.check(limits));
    const queued = claimSlotsOf(core).acquire();
    if (queued !== undefined) await queued;
    const isStale = queued !== undefined && !session.alive;
    if (isStale || this.#quit.aborted || this.#freeSlots() <= 0)
      return claimSlotsOf(core).release();
    const offered = this.#offer();
    if (offered === isolations.process) core.quarantine.taken = true;
    let reply: Reply<Claimed>;
    try {
      reply = this.#start(session, await this.#claim(session, offered));
    } finally {
      claimSlotsOf(core).release();
      if (offered === isolations.process && this.#isolation < isolations.process)
        core.quarantine.taken = false;
    }
    const { grants, isolation, drained, suspects, heldBack, batchDelayMs } = reply.value;
    this.#needed = grants.length === 0 ? (suspects ?? isolation) : isolations.none;
    if (this.#backups.hasNews) return;
    if (batchDelayMs !== undefined && suspects === undefined) await this.#untilReady(batchDelayMs);
    else if (batchDelayMs !== undefined) await this.#nextChange(Math.min(batchDelayMs, turnPollMs));
    else if (suspects !== undefined && drained) {
      const offersMore = offered < this.#needed && this.#needed <= this.#offer();
      if (!offersMore) await this.#nextTurn(heldBack === true);
    } else if (suspects !== undefined && isolation === isolations.none) return;
    else if (this.#needed > this.#offer()) await this.#nextChange(isolationPollMs);
    else if (drained && reply.value.cancelled === undefined) await this.#scan.whenReady(reply);
    else if (drained) await this.#untilReady();
  }

  /**
   * The leader wakes one worker at a time, so one that pauses must end its poll.
   * @param batchDelayMs when the batch that has begun to fill is due
   */
  async #untilReady(batchDelayMs?: number): Promise<void> {
    if (this.#isPaused) return;
    const ended = new CancelController();
    const unlisten = whenFired([this.#quit], (reason) => ended.fire(reason));
    this.#poll = ended;
    const { context } = this;
    const { batch } = this.#task;
    const awaitsUpload = this.#backups.isPending;
    const size = batchDelayMs === undefined ? 1 : batch!.size;
    const cancel =
      batchDelayMs && after(context.core.clock, batchDelayMs, () => ended.fire(undefined));
    try {
      if (batch === undefined) await untilReady(context, ended, awaitsUpload);
      else await untilBatchReady(context, ended, { size, awaitsUpload });
    } catch (error) {
      if (!ended.aborted) throw error;
    } finally {
      unlisten();
      if (cancel) cancel();
    }
  }

  /** Waits until a claim may succeed, while items that must run alone after a crash are queued. */
  async #nextTurn(isHeldBack: boolean): Promise<void> {
    const { core, queue } = this.context;
    if (this.#quit.aborted) return;
    if (isHeldBack) return this.#nextChange(isolationPollMs);
    const ended = new CancelController();
    try {
      await Promise.race([
        this.#nextChange(turnPollMs),
        core.executor.poll(whenRegularReady, queue, ended),
      ]);
    } finally {
      ended.fire(undefined);
      this.#changed();
    }
  }

  /** The strictest of `isolations` under which this worker could run an item now. */
  #offer(): number {
    if (this.#attempts.size > 0) return isolations.none;
    return this.#needed === isolations.process && !this.context.core.quarantine.taken
      ? isolations.process
      : isolations.worker;
  }

  /**
   * A claim request has no timeout: items granted after the caller stopped waiting would be stuck.
   */
  async #claim(session: Session, isolation: number): Promise<Reply<Claimed>> {
    const { core, queue, workflow } = this.context;
    const { unset } = this.context;
    const own = policyOf(this.context);
    const policy = core.executor.cluster.has('producer-retries') ? { ...own, unset } : own;
    const fromMs = this.#scan.fromMs();
    const { isNative } = core.executor.cluster;
    const args = {
      queue,
      lease: session.id,
      by: core.instance,
      max: this.#freeSlots(),
      policy,
      isolation,
      takesTurns: isNative || undefined,
      longRunning: isNative ? this.#longRunning(session) : undefined,
      // A new leader restarts the TTL of every session, so one TTL would not be enough.
      graceMs:
        isNative && (workflow || policy.crashes) ? wireDuration(2 * core.sessionTtlMs) : undefined,
      fromMs,
      backedUp: this.#backups.markFor(session),
      batch: this.#task.batch,
    };
    const limits = { signal: session.lost, timeoutMs: Number.POSITIVE_INFINITY };
    try {
      const reply = await core.executor.run(claimItems, args, limits);
      this.#scan.observe(reply);
      this.#backups.observe(reply.value, session);
      if (reply.value.grants.length > 0 && core.claimFlushes.mayBeNeeded(reply.revision))
        await core.claimFlushes.flush(reply.revision, [session.lost, this.#quit]);
      return reply;
    } catch (error) {
      session.failedToAcquire(error);
      throw error;
    }
  }

  #longRunning(session: Session): number {
    if (this.#needed === isolations.none) return 0;
    const nowMs = this.context.core.clock.monotonicMs();
    let count = 0;
    for (const attempt of this.#attempts)
      if (attempt.longFromMs <= nowMs && attempt.undecided && attempt.session === session) count++;
    return count;
  }

  /** Returns the reply without its payloads, which would stay in memory while the worker is idle. */
  #start(session: Session, { value, revision, blobs, nowMs }: Reply<Claimed>): Reply<Claimed> {
    const { core, name } = this.context;
    if (value.setAside !== undefined) this.oldCode.noteSetAside(value.setAside);
    for (const { id, error, isTooNew } of value.failed) {
      core.logger.error(
        { queue: name, id: nameOfWire(id), error },
        isTooNew ? expiredText : 'a queue item has no attempts left and was dead-lettered',
      );
    }
    const isolated = value.isolation > isolations.none ? value.grants.length : 0;
    const { count = isolated, isAlone = count === 1 } = value.reruns ?? {};
    if (count > 0 && !isAlone) {
      core.logger.warn(
        { queue: name, count },
        'queue items were running when their worker died; retrying them',
      );
    }
    const task = this.#task;
    const started: ItemAttempt[] = [];
    const startedMs = core.clock.monotonicMs();
    const lacksGroups = !value.hasGroups && core.executor.cluster.isNative;
    for (const { id, key, token, place, details } of value.grants) {
      if (details === undefined) continue;
      const attempt = new ItemAttempt(
        this,
        session,
        { id, key, token: token || revision, place },
        lacksGroups ? { ...details, group: null } : details,
      );
      attempt.progressMs = startedMs;
      attempt.cancellations = value.cancelled ?? 0;
      attempt.longFromMs = startedMs + (isAlone ? isolationMs : strictMs);
      this.#attempts.add(attempt);
      started.push(attempt);
      this.#handlers.add(attempt);
      this.#isolation = value.isolation;
      if (isAlone) {
        core.logger.warn(
          { queue: name, id: attempt.id, attempt: details.attempt },
          'a queue item was running when its worker died; retrying it alone',
        );
      }
      if (task.batch === undefined)
        void attempt.run(blobs[details.blob]!, (handling) => handling.call(task.handler));
    }
    if (task.batch !== undefined && started.length > 0)
      new Batch(started, task.handler, this.abandonAfterMs).start(blobs);
    core.clock.endOfTurn(() => {
      const elapsedMs = core.clock.monotonicMs() - startedMs;
      for (const attempt of started) attempt.watchTimeout(elapsedMs);
      if (!started.some(({ undecided }) => undecided)) return;
      this.#cancels.start();
      this.#longAttempts.start();
    });
    if (session !== this.#session) this.#followSession(session);
    return { value, revision, blobs: [], nowMs };
  }

  /** A separate method, so that the listener does not retain the attempts of the first claim. */
  #followSession(session: Session): void {
    this.#session = session;
    this.#unlistenSession = whenFired([session.lost], (reason) => {
      for (const attempt of this.#attempts) {
        if (attempt.session !== session) continue;
        this.#interrupt(attempt, reason, 'lost-session');
        if (!session.wasBlocked && !this.#quit.aborted) this.#reportLost(attempt);
      }
      // The store may have been restored to an earlier state.
      this.keptRuns.clear();
      this.#changed();
    });
  }

  #interrupt(attempt: ItemAttempt, reason: unknown, interruption: Interruption): void {
    // Its handler can read the outer signal as if it were its own.
    if (this.#outer?.isCutShort) attempt.signal.take();
    attempt.abort(reason, interruption);
  }

  /** Without a timeout, the report stays ahead of the next claim through an outage. */
  #reportLost({ id, claim }: ItemAttempt): void {
    const { core, name, queue } = this.context;
    if (!core.executor.cluster.isNative) return;
    const limits = { signal: this.#quit, timeoutMs: Number.POSITIVE_INFINITY };
    core.executor.run(reportLostClaim, { queue, claim }, limits).catch((err: unknown) => {
      core.logger.debug(
        { err, queue: name, id },
        'could not report a lost claim, so its item stays a suspect',
      );
    });
  }

  #nextChange(timeoutMs?: number): Promise<void> {
    const { clock } = this.context.core;
    const cancel =
      timeoutMs === undefined ? undefined : clock.after(timeoutMs, () => this.#changed());
    return new Promise((resolve) => {
      this.#onChange = shortLived((): void => {
        cancel?.();
        // Wait for the end of the turn, so that one claim refills all slots freed during it.
        clock.endOfTurn(resolve);
      });
    });
  }

  #changed(): void {
    this.#onChange?.();
    this.#onChange = undefined;
  }
}
