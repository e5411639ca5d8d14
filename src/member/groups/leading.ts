/**
 * Runs a job only on a group's leader, and fences its proposals with the leader's term.
 *
 * Safety relies on the fence alone: every replica rejects a command that requires a term once that
 * term is over, however late it arrives. A paused leader cannot know that it was replaced.
 *
 * The abort signal protects the job's other effects. Assuming reasonable clocks, it fires before
 * another member can lead. While the job runs, the leader repeatedly confirms its leadership with a
 * quorum. After a confirmation, no other member can win an election for the minimum election
 * timeout; the signal fires when half of that has passed without another confirmation.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { whenResolved } from '../../ports/when-resolved.ts';
import type { Jobs } from './jobs.ts';
import type { Leadership } from './leadership.ts';

/** What a job needs of the group that it runs for. */
export interface LeadHost {
  readonly leadership: Leadership;
  onLeadership(listener: (leadership: Leadership) => void): () => void;
  /** Confirms this member's leadership with a quorum. */
  confirm(timeoutMs: number): Promise<unknown>;
  /** The shortest election timeout. */
  readonly electionTimeoutMs: number;
  nowMs(): number;
  after(delayMs: number, callback: () => void): Cancel;
  readonly jobs: Jobs;
  /** Settles when the member stops or the group is deleted. */
  readonly closed: Promise<QuorateError | null>;
}

/** One run of the job: from confirmed leadership until it is lost or the job ends. */
interface Stretch {
  readonly term: number;
  readonly controller: AbortController;
}

/** How many leadership checks are made within the timeout that fires the signal. */
const CHECKS_PER_TIMEOUT = 4;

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
  /** Whether the job is still running, or leadership is being confirmed before it starts. */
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
    const stopListening = host.onLeadership(() => this.#check());
    const unlisten = whenFired([host.jobs.ending], (reason) => this.#stop(reason));
    const stopAwaitingEnd = whenResolved(host.closed, (error) => {
      const closing = new QuorateError('closing', 'the member has closed', { cause: error });
      this.#end(() => reject(error?.code === 'group-deleted' ? error : closing));
    });
    this.#stopListening = () => {
      stopListening();
      unlisten();
      stopAwaitingEnd();
      signal?.removeEventListener('abort', onAbort);
    };
    if (signal?.aborted === true) onAbort();
    else signal?.addEventListener('abort', onAbort, { once: true });
  }

  /** Starts or aborts the job to match the current leadership. */
  #check(): void {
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

  /** A newly elected or partitioned leader must first confirm its leadership with a quorum. */
  #confirm(term: number): void {
    const host = this.#host;
    host.confirm(host.electionTimeoutMs).then(
      () => {
        this.#busy = false;
        const now = host.leadership;
        if (this.#over || this.#host.jobs.ending.aborted || !now.isLeader) return;
        if (now.term === term) void this.#begin(term);
        else this.#check();
      },
      () => {
        this.#busy = false;
        if (!this.#over)
          host.after(host.electionTimeoutMs / CHECKS_PER_TIMEOUT, () => this.#check());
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
      // The confirmation timed out, but this member may still be leader. If so, the job starts
      // again.
      this.#check();
    });
    try {
      const running = (async () => this.#job(term, mine.controller.signal))();
      this.#host.jobs.began(running);
      const value = await running;
      if (this.#stretch === mine) this.#end(() => resolve(value));
    } catch (error) {
      if (this.#stretch === mine) this.#end(() => reject(error));
    } finally {
      // Runs never overlap: the next one starts only after the aborted job has returned.
      this.#busy = false;
      this.#check();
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

/** Calls `expired` once if no quorum confirms leadership for half an election timeout. */
function watch(host: LeadHost, expired: () => void): Cancel {
  const limitMs = host.electionTimeoutMs / 2;
  let confirmedMs = host.nowMs();
  let stopped = false;
  let cancel: Cancel = () => {};
  const check = (): void => {
    if (stopped) return;
    const requestedMs = host.nowMs();
    if (requestedMs - confirmedMs >= limitMs) {
      stopped = true;
      expired();
      return;
    }
    host.confirm(limitMs).then(
      () => {
        confirmedMs = Math.max(confirmedMs, requestedMs);
      },
      // A failed confirmation is handled by the expiry check above.
      () => {},
    );
    cancel = host.after(limitMs / CHECKS_PER_TIMEOUT, check);
  };
  check();
  return () => {
    stopped = true;
    cancel();
  };
}
