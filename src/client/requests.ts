/**
 * Retries a client's requests across members until they succeed, fail permanently, are cancelled or
 * time out. A request that may have taken effect is resent only if it has a session or is
 * read-only.
 */
import { backoffAfter } from '../base/backoff.ts';
import { aborted } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import type { ClientCall, ClientCallType } from '../engine/client-calls.ts';
import type { RequestOptions } from '../member/requests.ts';
import { endOfTurn, sleep } from '../ports/sleep.ts';
import type { ClientPorts, Connection, Lane } from './connection.ts';

/** The timeout of one attempt, after which another member is tried. */
const ATTEMPT_MS_MAX = 2000;
/** The backoff between attempts. It doubles each time, with up to 50% jitter. */
const backoff = { firstMs: 10, maxMs: 500 };
/** The maximum number of pending requests. */
const REQUESTS_MAX = 10_000;

export class ClientRequests {
  readonly defaultTimeoutMs: number;
  readonly #ports: ClientPorts;
  readonly #connection: Connection;
  readonly #open = new Set<Request>();
  #closed = false;

  constructor(ports: ClientPorts, connection: Connection, defaultTimeoutMs: number) {
    this.#ports = ports;
    this.#connection = connection;
    this.defaultTimeoutMs = defaultTimeoutMs;
  }

  /** Runs `work` until it settles, the deadline passes or the caller aborts. */
  async run<Value>(
    options: RequestOptions,
    work: (request: Request) => Promise<Value>,
    lane: Lane = 'ordinary',
  ): Promise<Value> {
    const { signal, timeoutMs = this.defaultTimeoutMs } = options;
    if (this.#closed) {
      // Yield first, so that a caller retrying in a tight loop cannot starve the event loop.
      await endOfTurn(this.#ports.clock);
      throw closed(false);
    }
    if (signal?.aborted === true) throw aborted(signal, false);
    // Store batches and lease renewals are exempt from the limit: only a few are ever in flight,
    // and the store's locks depend on them.
    if (this.#open.size >= REQUESTS_MAX && lane !== 'batch' && lane !== 'lease') {
      throw new QuorateError('over-quota', `too many pending requests (limit: ${REQUESTS_MAX})`);
    }
    const request = new Request(this.#ports, this.#connection, timeoutMs, lane);
    const onAbort = (): void => request.end((maybeApplied) => aborted(signal!, maybeApplied));
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#open.add(request);
    try {
      return await work(request);
    } finally {
      request.finish();
      this.#open.delete(request);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  close(): void {
    this.#closed = true;
    for (const request of this.#open) request.end(closed);
  }
}

/** A client request, across all its attempts. */
export class Request {
  /** How many times the latest call was sent. */
  attempts = 0;
  readonly #ports: ClientPorts;
  readonly #connection: Connection;
  readonly #lane: Lane;
  readonly #deadlineMs: number;
  readonly #cancelTimer: () => void;
  readonly #ended: Promise<never>;
  #reject: (error: Error) => void = () => {};
  #over: QuorateError | undefined;
  /** Whether an attempt is in flight, and whether an earlier attempt's outcome is unknown. */
  #isInFlight = false;
  #isUnknown = false;
  #lastError: QuorateError | undefined;

  constructor(
    ports: ClientPorts,
    connection: Connection,
    timeoutMs: number,
    lane: Lane = 'ordinary',
  ) {
    this.#lane = lane;
    this.#ports = ports;
    this.#connection = connection;
    this.#deadlineMs = ports.clock.monotonicMs() + timeoutMs;
    this.#ended = new Promise((_, reject) => {
      this.#reject = reject;
    });
    // Avoid an unhandled rejection if nothing is awaiting it at the time.
    this.#ended.catch(() => {});
    this.#cancelTimer = ports.clock.after(Math.min(timeoutMs, 2 ** 31 - 1), () =>
      this.end((maybeApplied) => {
        const cause = this.#lastError;
        const text =
          cause === undefined
            ? 'no member responded before the deadline'
            : `no attempt succeeded before the deadline; the last attempt failed: ${cause.code}`;
        return new QuorateError('timeout', text, { maybeApplied, cause });
      }),
    );
  }

  /** Rejects all current and future waits of this request. */
  end(why: (maybeApplied: boolean) => QuorateError): void {
    this.#over ??= why(this.#isInFlight || this.#isUnknown);
    this.#reject(this.#over);
  }

  /** Cancels the deadline timer once the request has settled. */
  finish(): void {
    this.#cancelTimer();
  }

  /** Settles like `promise`, or rejects if the request ends first. */
  within<Value>(promise: Promise<Value>): Promise<Value> {
    return Promise.race([promise, this.#ended]);
  }

  /**
   * Sends the call until a member responds.
   * @param changesMembers the call is a membership change, so `unknown-member` is a final result.
   *   For other calls it means that the contacted process is still starting.
   * @param isIdempotent the call may be sent again whatever became of an earlier attempt
   */
  async request(
    type: ClientCallType,
    call: Omit<ClientCall, 'timeoutMs'>,
    changesMembers = false,
    isIdempotent = false,
  ): Promise<Uint8Array> {
    const changesNothing = isIdempotent || type === 'query' || type === 'backup';
    const repeatable = changesNothing || call.session !== undefined;
    let hopeless = 0;
    this.attempts = 0;
    for (;;) {
      const leftMs = Math.max(1, this.#deadlineMs - this.#ports.clock.monotonicMs());
      // A membership change is not sent twice, so it waits longer. Half of the time remains for
      // other members, in case this one never accepts the connection.
      const timeoutMs = Math.min(leftMs, Math.max(ATTEMPT_MS_MAX, changesMembers ? leftMs / 2 : 0));
      this.attempts++;
      this.#isInFlight = !changesNothing;
      try {
        return await this.within(this.#connection.call(type, { ...call, timeoutMs }, this.#lane));
      } catch (error) {
        if (!(error instanceof QuorateError) || error === this.#over) throw error;
        if (error.maybeApplied && !repeatable) throw error;
        const mayPass =
          isWorthAnother(error) && !(changesMembers && error.code === 'unknown-member');
        const isHopeless = !mayPass && ++hopeless >= this.#connection.endpointCount;
        if (isHopeless || final.has(error.code)) throw this.#afterEarlierAttempts(error);
        if (type === 'operator' && finalOfOperator.has(error.code))
          throw this.#afterEarlierAttempts(error);
        if (type === 'backup' && finalOfBackup.has(error.code)) throw error;
        this.#isInFlight = false;
        this.#isUnknown ||= error.maybeApplied && !changesNothing;
        this.#lastError = error;
      }
      const { clock, random } = this.#ports;
      const waitMs = backoffAfter(this.attempts, backoff) * (0.5 + random.fraction() / 2);
      await this.within(sleep(clock, waitMs));
    }
  }

  /** Sets `maybeApplied` on the error if an earlier attempt's response may have been lost. */
  #afterEarlierAttempts(error: QuorateError): QuorateError {
    if (!this.#isUnknown || error.maybeApplied) return error;
    const { code, message, details } = error;
    return new QuorateError(code, message, { maybeApplied: true, details, cause: error });
  }
}

/** Whether retrying later or on another member may succeed. */
function isWorthAnother({ code, retryable }: QuorateError): boolean {
  return retryable || code === 'unknown-group' || code === 'replica-diverged';
}

/** Errors that every member would return, so they are not retried. */
const final: ReadonlySet<string> = new Set([
  'session-expired',
  'answer-not-kept',
  'entry-too-large',
  'message-too-large',
  'malformed-message',
]);

/**
 * Errors of operator calls that are not retried: the member has already waited for the condition to
 * clear, or the whole store is full. Retrying would turn the reason into a timeout.
 */
const finalOfOperator: ReadonlySet<string> = new Set(['unsafe-change', 'no-space']);

/**
 * Errors of backup calls that are not retried: a backup stays on one member, where a missing group
 * or transfer will not appear later.
 */
const finalOfBackup: ReadonlySet<string> = new Set(['unknown-group', 'unknown-transfer']);

function closed(maybeApplied: boolean): QuorateError {
  return new QuorateError('closing', 'the client has closed', { maybeApplied });
}
