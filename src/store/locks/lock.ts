/** Distributed locks and semaphores. Leader election, `once` and schedules build on them. */

import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { checkInteger, checkNumber } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import { toText } from '../../primitives/byte-string.ts';
import { permitsMax } from '../../primitives/lock.ts';
import { Deadline } from '../backends/calls/deadline.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { HandlerSignal, signalOf, withSignal } from '../runtime/handler-signal.ts';
import { inLockScope } from '../runtime/lock-scopes.ts';
import type { Fence } from '../runtime/options.ts';
import { checkWork, type Task } from '../runtime/task-tracker.ts';
import { traceLockWait } from '../runtime/tracing.ts';
import type { Turn } from './lock-watch.ts';
import { lockWatchesOf } from './lock-watch.ts';
import { abandon, abandonAll, join, leave, lockTaken, type Place, tryJoin } from './places.ts';

/** What a handler receives while it holds a lock. */
export interface Held extends Fence {
  /**
   * Fires before another instance can get the lock. A paused process can miss it; then only the fencing
   * token protects the resource.
   */
  readonly signal: AbortSignal;
  /** Grows from holder to holder. A system that has seen a higher token should reject this one. */
  readonly fencingToken: number;
}

/** How to wait for a lock. */
export interface LockOptions {
  /** Stops waiting, and aborts the handler's signal. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /** How long to wait for other holders; 0 does not wait. Default: no limit. */
  readonly waitMs?: number | undefined;
}

/** Options of `lock()`. */
export interface SemaphoreOptions extends LockOptions {
  /** How many may hold the lock at once, up to 10,000. The smallest number among its holders counts. Default 1. */
  readonly permits?: number | undefined;
}

export const lockOptionNames: NamesOf<LockOptions> = { signal: 'signal', waitMs: 'number' };
export const semaphoreOptionNames: NamesOf<SemaphoreOptions> = {
  ...lockOptionNames,
  permits: 'number',
};

/** A lock that is held until it is released. */
export interface HeldLock extends Held {
  /** Whether it was lost before its release. */
  readonly lost: boolean;
  /** Resolves once the release has committed or the session has ended. Never rejects. */
  release(): Promise<void>;
}

export type AcquireOptions = Omit<SemaphoreOptions, 'signal'> & {
  readonly signal?: CancelSignal | undefined;
  /** A wait that fails leaves the lock's queue in the background. This gets the end of that. */
  readonly onLeaving?: ((left: Promise<unknown>) => void) | undefined;
};

/** Runs a task that takes a lock for the application. @throws QuorateError `store-overloaded` */
export function runLockTask<Result>(
  { guard, pendingBytes, tasks }: Core,
  kind: 'lock' | 'once',
  task: Task<Result>,
): Promise<Result> {
  if (guard.isInCommand) return guard.dropCall();
  return pendingBytes.reserve(kind) ?? tasks.run(task, false, () => pendingBytes.unreserve(kind));
}

/**
 * @param key names the locks in errors and traces
 * @throws QuorateError `lock-taken`, `lock-lost`, `aborted`, `closing`; or what `work` throws
 */
export function withLock<Taken extends Pick<HeldLock, 'lost' | 'release' | 'signal'>, Result>(
  core: Core,
  key: string,
  take: () => Promise<Taken>,
  work: (held: Taken) => Result | Promise<Result>,
  options: SemaphoreOptions,
): Promise<Result> {
  return runLockTask(core, 'lock', async (beforeCallback) => {
    options = readOptions(options, semaphoreOptionNames);
    checkWork(work);
    const held = await traceLockWait(key, take);
    const signal = signalOf(held);
    let result: Result;
    let isCutShort = false;
    try {
      core.phase.throwIfReached('ending');
      beforeCallback();
      result = await handlerContext.extend({ signals: signal.nest() }, () =>
        inLockScope(() => work(held)),
      );
    } finally {
      isCutShort = signal.isCutShort;
      if (isCutShort) signal.reportVoid();
      await held.release();
    }
    if (held.lost) throw lockLost(key);
    if (!isCutShort || !core.phase.hasReached('interrupted')) return result;
    const text = `a shutdown fired the signal of ${key} before its handler returned, so the work may be unfinished: run it again`;
    throw new QuorateError('closing', text, { maybeApplied: true, details: { key } });
  });
}

export function lockLost(key: string): QuorateError {
  const text = `${key} was lost while its handler ran: the session expired or was revoked`;
  return new QuorateError('lock-lost', text, { maybeApplied: true, details: { key } });
}

/**
 * Waits for the lock.
 * @param isDrained `close()` waits for the caller when it drains, except while the caller waits for
 * other holders
 * @param sinceMs when `waitMs` began to count, on the monotonic clock
 * @param together the locks that the caller takes with this one
 * @throws QuorateError `lock-taken`, `timeout`, `aborted`, `closing`
 */
export async function acquire(
  core: Core,
  key: string,
  options: AcquireOptions,
  isDrained = false,
  sinceMs = core.clock.monotonicMs(),
  together?: JointRequest,
): Promise<HeldLock> {
  const { client, clock } = core;
  const { signal, waitMs = Number.POSITIVE_INFINITY, permits = 1, onLeaving = () => {} } = options;
  if (waitMs === 0 && together === undefined) {
    const holds = await tryAcquire(core, [key], options, isDrained);
    if (holds !== undefined) return holds[0]!;
  }
  const untilMs = sinceMs + waitMs;
  const deadline = deadlineOf(core, options);
  const interrupted = core.phase.signal('interrupted');
  const isFromHook = interrupted.aborted;
  try {
    for (let failures = 1; ; failures++) {
      if (deadline.over !== undefined) await deadline.fail();
      const joining = together?.take(key, permits, deadline) ?? join(core, key, permits, deadline);
      let turn: Turn = 'gone';
      try {
        const place = await deadline.for(joining);
        if (place?.granted !== true) void together?.withdraw();
        if (place !== undefined) {
          const leftMs = untilMs - clock.monotonicMs();
          const signals = [deadline.signal, place.session.lost];
          if (place.granted) turn = 'granted';
          else {
            const waiting = lockWatchesOf(core).turnOf(place, leftMs, signals);
            turn = await (isDrained ? core.tasks.whileBlocked(waiting) : waiting);
          }
          // The application is closing what this handler would use.
          if (isDrained && interrupted.aborted && !isFromHook) throw interrupted.reason;
          if (turn === 'granted' && place.session.alive && deadline.over === undefined)
            return new Hold(core, place, signal);
        }
      } catch (error) {
        onLeaving(abandon(core, joining));
        throw error;
      }
      onLeaving(abandon(core, joining));
      if (turn === 'taken') throw lockTaken(key, waitMs);
      await deadline.pause(client.backoffMs(failures));
    }
  } finally {
    deadline.end();
  }
}

/**
 * Takes all of the locks or none, without joining their queues, where it would stand in another caller's way.
 * Resolves to undefined if the cluster cannot do that.
 * @throws QuorateError like {@link acquire}
 */
export async function tryAcquire(
  core: Core,
  keys: readonly string[],
  options: AcquireOptions,
  isDrained: boolean,
): Promise<HeldLock[] | undefined> {
  const { client } = core;
  const { cluster } = core.executor;
  const { signal, permits = 1 } = options;
  const deadline = deadlineOf(core, options);
  const interrupted = core.phase.signal('interrupted');
  const isFromHook = interrupted.aborted;
  try {
    // Before the cluster's level is known, the request itself finds it out.
    for (let failures = 1; cluster.mode === undefined || cluster.has('try-locks'); failures++) {
      if (deadline.over !== undefined) await deadline.fail();
      const trying = tryJoin(core, keys, permits, deadline);
      try {
        const places = await deadline.for(trying);
        if (isDrained && interrupted.aborted && !isFromHook) throw interrupted.reason;
        if (places?.[0]?.session.alive && deadline.over === undefined)
          return places.map((place) => new Hold(core, place, signal));
      } catch (error) {
        abandonAll(core, trying);
        if (hasCode(error, 'native-store-required')) break;
        throw error;
      }
      abandonAll(core, trying);
      await deadline.pause(client.backoffMs(failures));
    }
    return undefined;
  } finally {
    deadline.end();
  }
}

/** Checks the options. `waitMs` bounds the wait for other holders, not for the cluster. */
function deadlineOf({ client, clock, phase }: Core, options: AcquireOptions): Deadline {
  const { signal, waitMs = Number.POSITIVE_INFINITY, permits = 1 } = options;
  checkNumber('waitMs', waitMs);
  checkInteger('permits', permits, 1, permitsMax);
  return new Deadline(
    { clock, closed: phase.signal('ending') },
    { signal, timeoutMs: waitMs + client.timeoutMs },
  );
}

/**
 * Asks for several locks in one round trip. The later requests are withdrawn as soon as the caller must wait
 * for an earlier lock, so that no cycle of waiters can form.
 */
export class JointRequest {
  readonly #core: Core;
  readonly #keys: readonly string[];
  #untaken: Map<string, Promise<Place | undefined>> | undefined;
  #withdrawn: Promise<unknown> | undefined;

  constructor(core: Core, keys: readonly string[]) {
    this.#core = core;
    this.#keys = keys;
  }

  /** The first call sends all requests. Undefined if this one was taken before. */
  take(key: string, permits: number, deadline: Deadline): Promise<Place | undefined> | undefined {
    if (this.#untaken === undefined) {
      this.#untaken = new Map(
        this.#keys.map((each) => [each, join(this.#core, each, permits, deadline)]),
      );
      // Whoever takes or withdraws a request handles its failure.
      void Promise.allSettled(this.#untaken.values());
    }
    // A new request must not queue behind its own withdrawn one, which would count as another holder.
    if (this.#withdrawn !== undefined)
      return this.#withdrawn.then(() => join(this.#core, key, permits, deadline));
    const joining = this.#untaken.get(key);
    this.#untaken.delete(key);
    return joining;
  }

  /** Resolves once the locks that nobody has taken are free again. */
  withdraw(): Promise<unknown> {
    const untaken = [...(this.#untaken?.values() ?? [])];
    this.#untaken?.clear();
    this.#withdrawn ??= Promise.all(untaken.map((joining) => abandon(this.#core, joining)));
    return this.#withdrawn;
  }
}

const released = (): QuorateError => new QuorateError('lock-lost', 'the lock was released');

class Hold implements HeldLock {
  declare readonly signal: AbortSignal;
  readonly key: string;
  readonly fencingToken: number;
  readonly #core: Core;
  readonly #place: Place;
  readonly #signal: HandlerSignal;
  readonly #unlisten: () => void;
  #lost: boolean | undefined;
  #releasing: Promise<void> | undefined;

  constructor(core: Core, place: Place, signal: CancelSignal | undefined) {
    this.key = toText(place.key);
    this.fencingToken = place.token;
    this.#core = core;
    this.#place = place;
    this.#signal = new HandlerSignal(core.clock);
    withSignal(this, this.#signal);
    const { phase } = core;
    // A lock that a shutdown hook takes is not one of the handlers that were interrupted before it.
    const shutdown = phase.signal(phase.hasReached('interrupted') ? 'ending' : 'interrupted');
    const { lost } = place.session;
    this.#unlisten = whenFired([lost, shutdown, signal], (reason) => {
      const own = lost.aborted ? 'lost-session' : shutdown.aborted ? 'stop' : undefined;
      this.#signal.abort(() => reason, own ?? HandlerSignal.of(signal)?.interruption);
    });
  }

  get lost(): boolean {
    return this.#lost ?? !this.#place.session.alive;
  }

  release(): Promise<void> {
    this.#releasing ??= new Promise((resolve) => {
      const { session } = this.#place;
      this.#lost = !session.alive;
      this.#unlisten();
      this.#signal.abort(released);
      this.#signal.end();
      const stopWaiting = whenFired([session.lost], () => {
        // On plain etcd the release itself may discover that the lease was revoked.
        this.#lost ||= session.isLeaseGone;
        resolve();
      });
      void leave(this.#core, this.#place).then((wasGone) => {
        this.#lost ||= wasGone;
        stopWaiting();
        resolve();
      });
    });
    return this.#releasing;
  }
}
