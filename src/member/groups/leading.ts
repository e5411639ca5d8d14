/**
 * Runs a job on exactly the member that leads a group, and fences everything that it proposes with the
 * term in which it leads.
 *
 * Safety relies on the fence alone: a command that names its term is refused, on every replica, once
 * that term is over, however late the command arrives. A leader that was paused cannot know that it
 * has been replaced.
 *
 * The abort signal protects everything else that the job does. As far as clocks can be trusted, it
 * fires before another member can lead. While the job runs, the leader keeps asking a quorum whether it
 * still leads. After a quorum has confirmed that, nobody else can win an election for the shortest
 * election timeout; the signal fires when half of that has passed without another confirmation.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Jobs } from './jobs.ts';
import type { Leadership } from './leadership.ts';

/** What a job needs of the group that it runs for. */
export interface LeadHost {
  readonly leadership: Leadership;
  onLeadership(listener: (leadership: Leadership) => void): () => void;
  /** Asks a quorum whether this member leads. */
  confirm(timeoutMs: number): Promise<unknown>;
  /** The shortest election timeout. */
  readonly electionTimeoutMs: number;
  nowMs(): number;
  after(delayMs: number, callback: () => void): Cancel;
  readonly jobs: Jobs;
  /** Settles when the member has ended, or the group is no more. */
  readonly closed: Promise<QuorateError | null>;
}

/** One stretch of leading: from being told so to losing it, or to the end of the job. */
interface Stretch {
  readonly term: number;
  readonly controller: AbortController;
}

/** How often a leader is asked for in the time after which the signal fires. */
const LOOKS = 4;

type Job<Value> = (term: number, signal: AbortSignal) => Value | Promise<Value>;

/**
 * Runs `job` whenever this member leads, until it ends while leading.
 * @returns what the job returned while it led
 * @throws what the job threw while it led; QuorateError `aborted` if `signal` fired, `closing`
 */
export function runLeading<Value>(
  host: LeadHost,
  job: Job<Value>,
  signal?: AbortSignal,
): Promise<Value> {
  return new Promise((resolve, reject) => {
    new LeadingJob(host, job, { resolve, reject }).start(signal);
  });
}

interface Settle<Value> {
  readonly resolve: (value: Value) => void;
  readonly reject: (error: unknown) => void;
}

class LeadingJob<Value> {
  readonly #host: LeadHost;
  readonly #job: Job<Value>;
  readonly #settle: Settle<Value>;
  #stretch: Stretch | undefined;
  /** The job has not returned yet, or a quorum is being asked whether it may begin. */
  #busy = false;
  #over = false;
  #stopWatching: Cancel = () => {};
  /** Removes the listeners of the whole run. */
  #stopListening: Cancel = () => {};

  constructor(host: LeadHost, job: Job<Value>, settle: Settle<Value>) {
    this.#host = host;
    this.#job = job;
    this.#settle = settle;
  }

  start(signal: AbortSignal | undefined): void {
    const host = this.#host;
    const { reject } = this.#settle;
    const onAbort = (): void => {
      const error = new QuorateError('aborted', 'the leader job was aborted', {
        cause: signal?.reason,
      });
      this.#stop(error);
      this.#end(() => reject(error));
    };
    const stopListening = host.onLeadership(() => this.#look());
    const unlisten = whenFired([host.jobs.ending], (reason) => this.#stop(reason));
    this.#stopListening = () => {
      stopListening();
      unlisten();
      signal?.removeEventListener('abort', onAbort);
    };
    void host.closed.then((error) => {
      const closing = new QuorateError('closing', 'the member has closed', { cause: error });
      this.#end(() => reject(error?.code === 'group-deleted' ? error : closing));
    });
    if (signal?.aborted === true) onAbort();
    else signal?.addEventListener('abort', onAbort, { once: true });
  }

  /** Begins or ends a stretch of leading, whichever is due. */
  #look(): void {
    if (this.#over || this.#host.jobs.ending.aborted) return;
    const { isLeader, term } = this.#host.leadership;
    const stretch = this.#stretch;
    if (stretch !== undefined && (!isLeader || term !== stretch.term)) {
      this.#stop(lost(stretch.term));
    }
    if (!isLeader || this.#busy || this.#stretch !== undefined) return;
    this.#busy = true;
    this.#confirm(term);
  }

  /** A leader that was just elected, or was cut off, must first hear from a quorum that it leads. */
  #confirm(term: number): void {
    const host = this.#host;
    host.confirm(host.electionTimeoutMs).then(
      () => {
        this.#busy = false;
        const now = host.leadership;
        if (this.#over || this.#host.jobs.ending.aborted || !now.isLeader) return;
        if (now.term === term) void this.#begin(term);
        else this.#look();
      },
      () => {
        this.#busy = false;
        if (!this.#over) host.after(host.electionTimeoutMs / LOOKS, () => this.#look());
      },
    );
  }

  async #begin(term: number): Promise<void> {
    const mine: Stretch = { term, controller: new AbortController() };
    const { resolve, reject } = this.#settle;
    this.#stretch = mine;
    this.#busy = true;
    this.#stopWatching = watch(this.#host, () => {
      this.#stop(lost(term));
      // The member may still lead after all: then the job starts again.
      this.#look();
    });
    try {
      const running = (async () => this.#job(term, mine.controller.signal))();
      this.#host.jobs.began(running);
      const value = await running;
      if (this.#stretch === mine) this.#end(() => resolve(value));
    } catch (error) {
      if (this.#stretch === mine) this.#end(() => reject(error));
    } finally {
      // One at a time: the next stretch waits until the job has seen its signal and returned.
      this.#busy = false;
      this.#look();
    }
  }

  #stop(reason: unknown): void {
    this.#stopWatching();
    this.#stretch?.controller.abort(reason);
    this.#stretch = undefined;
  }

  #end(settle: () => void): void {
    if (this.#over) return;
    this.#over = true;
    this.#stop(new QuorateError('closing', 'the leader job has ended'));
    this.#stopListening();
    settle();
  }
}

function lost(term: number): QuorateError {
  return new QuorateError('leadership-lost', `this member is no longer the leader of term ${term}`);
}

/** Calls `expired` once when no quorum has said for too long that this member leads. */
function watch(host: LeadHost, expired: () => void): Cancel {
  const limitMs = host.electionTimeoutMs / 2;
  let confirmedMs = host.nowMs();
  let stopped = false;
  let cancel: Cancel = () => {};
  const look = (): void => {
    if (stopped) return;
    const askedMs = host.nowMs();
    if (askedMs - confirmedMs >= limitMs) {
      stopped = true;
      expired();
      return;
    }
    host.confirm(limitMs).then(
      () => {
        confirmedMs = Math.max(confirmedMs, askedMs);
      },
      // Not confirmed: time will tell.
      () => {},
    );
    cancel = host.after(limitMs / LOOKS, look);
  };
  look();
  return () => {
    stopped = true;
    cancel();
  };
}
