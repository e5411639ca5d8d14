/** One call of a handler, as the locks and machines that it uses see it. */
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';

/** A machine, as the work that holds idempotency keys in it sees it. */
export interface KeyKeeper {
  releaseKeys(work: string): void;
}

export interface WorkInit {
  /** The same in every attempt, and in no other work. */
  readonly name: string;
  readonly clock: Clock;
  /** The client of its store, and the revision of its claim or lock. */
  readonly start: { readonly client: object; readonly revision: number };
  /** A job's queue and id, as they are on the wire. */
  readonly item?: { readonly queue: string; readonly id: string };
  /** The id that a job's handler sees. */
  readonly id?: string;
  /** The outermost work around a `once()`. */
  readonly job?: Work | undefined;
  /** A `once()` is part of its caller, which may be a request. */
  readonly isOnce?: boolean;
  readonly isWorkflow?: boolean;
  /** Whether its attempt is still open. Default: until the handler settles. */
  isRunning?(): boolean;
}

/**
 * How long code that a failed handler has left running counts as that handler's, as the rest of a
 * `Promise.all()` does. Without a limit, a consumer that it has started would hold every key from then on.
 */
export const leftRunningMs = 10 * 60_000;

export class Work {
  readonly init: WorkInit;
  hasSettled = false;
  hasSucceeded = false;
  /** How the ids of its steps begin, once one has started. */
  stepPrefix: string | undefined;
  /** A command without a key that a workflow has called outside its steps. */
  repeatedCommand: string | undefined;
  /** The machines in which it holds keys. They may have closed since, or belong to another store. */
  keepers: Set<KeyKeeper> | undefined;
  /** When the handler settled, or was last dropped. */
  #endedMs = Number.POSITIVE_INFINITY;
  #dropListeners: Set<() => void> | undefined;
  #endListeners: (() => void)[] | undefined;

  constructor(init: WorkInit) {
    this.init = init;
  }

  /** The outermost work around it. */
  get job(): Work {
    return this.init.job ?? this;
  }

  get isRunning(): boolean {
    return this.init.isRunning?.() ?? !this.hasSettled;
  }

  /** Whether a retry would repeat a call that is made in its context now. */
  get mayRepeatCall(): boolean {
    if (this.hasSucceeded) return false;
    return this.isRunning || this.init.clock.monotonicMs() - this.#endedMs < leftRunningMs;
  }

  settled(): void {
    this.hasSettled = true;
    this.#ended();
  }

  /** The handler awaits a durable call that never settles, so it reaches no `finally`. */
  dropped(): void {
    this.#ended();
    for (const listener of this.#dropListeners ?? []) listener();
  }

  #ended(): void {
    this.#endedMs = this.init.clock.monotonicMs();
    for (const listener of this.#endListeners?.splice(0) ?? []) listener();
  }

  /** Calls `listener` once the handler has settled or was dropped, which may be now. */
  whenEnded(listener: () => void): void {
    if (this.hasSettled || (!this.isRunning && Number.isFinite(this.#endedMs))) listener();
    else this.#endListeners = [...(this.#endListeners ?? []), listener];
  }

  onDropped(listener: () => void): Cancel {
    this.#dropListeners ??= new Set();
    this.#dropListeners.add(listener);
    return () => void this.#dropListeners!.delete(listener);
  }

  /** Call it once the store has recorded the success. */
  succeeded({ keepersOf }: StoreWork): void {
    this.hasSucceeded = true;
    if (keepersOf === undefined && this.keepers === undefined) return;
    const { name } = this.init;
    for (const keeper of new Set([...(keepersOf?.(name) ?? []), ...(this.keepers ?? [])]))
      keeper.releaseKeys(name);
  }
}

/** What a store knows about its jobs and its machines. */
export class StoreWork {
  /** For each of its workers, the attempts whose handlers are running, also after a timeout. */
  readonly attempts = new Set<Iterable<{ readonly work: Work }>>();
  /** The open machines in which some work holds keys. Set when the first machine opens. */
  keepersOf: ((work: string) => KeyKeeper[]) | undefined;
  /** Weak, because a handler that hangs never settles. */
  readonly #abandoned = new Set<WeakRef<Work>>();
  /** Doubles, because a stop can abandon thousands of handlers at once. */
  #pruneAtSize = 0;

  /** Call it when a worker stops waiting for a handler. */
  abandon(work: Work): void {
    this.#abandoned.add(new WeakRef(work));
    if (this.#abandoned.size > this.#pruneAtSize)
      this.#pruneAtSize = 2 * this.#stillAbandoned().length;
  }

  /** The jobs whose code may be running. One can be listed twice. */
  filter(matches: (job: Work) => boolean): Work[] {
    const found = this.#stillAbandoned().filter(matches);
    for (const ofWorker of this.attempts)
      for (const { work } of ofWorker) if (matches(work)) found.push(work);
    return found;
  }

  #stillAbandoned(): Work[] {
    const found: Work[] = [];
    for (const reference of this.#abandoned) {
      const work = reference.deref();
      if (work === undefined || work.hasSettled) this.#abandoned.delete(reference);
      else found.push(work);
    }
    return found;
  }
}
