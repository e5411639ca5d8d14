/**
 * Holds the multiplexed waits of clients. Idle waits add nothing to the cost of a request or a
 * result. The messages are described in primitives/native/wait-protocol.ts.
 */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { ChurnMap, renewed } from '../../base/churn-map.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { shortLived } from '../../base/short-lived.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
  type WireError,
} from '../../primitives/native/protocol.ts';
import { unexpectedFailure, wireError } from '../../primitives/native/rejections.ts';
import {
  type WaitsRequest,
  type WaitsResponse,
  waitChangesMax,
  waitsShape,
} from '../../primitives/native/wait-protocol.ts';

/** Receives the outcome of one wait. */
export interface WaitSink {
  /** If false, end the wait with {@link addAgain} instead of building its result. */
  hasCapacity(): boolean;
  end(result: Uint8Array): void;
  fail(error: unknown): void;
}

/** Runs the waits of one session. */
export interface WaitSource {
  /** May use the sink before it returns. The returned function is called once, however the wait ends. */
  start(subject: unknown, sink: WaitSink): Cancel;
  /** The revision or time up to which all running waits are known to have no result, if known. */
  position(): unknown;
}

export interface WaitCaller {
  /** A session serves only the identity that opened it. */
  readonly identity: string;
  readonly signal?: CancelSignal | undefined;
  openSource(): WaitSource;
}

type WaitClock = Pick<Clock, 'after'>;

export const addAgain = new Uint8Array(0);
/** A session is dropped this long after its last response. */
export const sessionLingerMs = 10_000;
const sessionsMax = 100_000;
const waitsPerSessionMax = 1_000_000;
/** Results beyond this size are not built until the client has fetched the earlier ones. */
const resultBytesMax = 2 ** 20;

export class WaitSessions {
  readonly #clock: WaitClock;
  readonly #waitMsMax: number;
  readonly #sessions = new Map<string, WaitSession>();

  constructor(clock: WaitClock, waitMsMax: number) {
    this.#clock = clock;
    this.#waitMsMax = waitMsMax;
  }

  /** @throws QuorateError `malformed-message`, `too-many-requests` */
  async handle(message: Uint8Array, caller: WaitCaller): Promise<Uint8Array> {
    const request = decodeMessage(message, waitsShape).header;
    const key = `${request.session}/${caller.identity}`;
    let session = this.#sessions.get(key);
    if (session === undefined) {
      if (request.sequence > 0) return encodeWaits({ ended: [], failed: [], isLost: true });
      if (this.#sessions.size >= sessionsMax) throw tooMany('waiting clients', sessionsMax);
      session = new WaitSession(this.#clock, caller.openSource(), () => this.#sessions.delete(key));
      this.#sessions.set(key, session);
    }
    return session.serve(request, Math.min(request.waitMs, this.#waitMsMax), caller.signal);
  }

  endAll(): void {
    for (const session of this.#sessions.values()) session.end();
  }
}

class WaitSession {
  readonly #clock: WaitClock;
  readonly #source: WaitSource;
  readonly #onEnd: () => void;
  /** Waits that the client has added, but that have not been started yet. */
  #backlog = new Map<number, unknown>();
  #running = new ChurnMap<number, Cancel>();
  #ended: number[] = [];
  #results: Uint8Array[] = [];
  #failed: [number, WireError][] = [];
  #resultBytes = 0;
  #received = 0;
  #latest = -1;
  /** Responds to the request that is waiting, if there is one. */
  #held: ((response: Uint8Array) => void) | undefined;
  #cancelTimer: Cancel = () => {};
  #isResponseDue = false;

  constructor(clock: WaitClock, source: WaitSource, onEnd: () => void) {
    this.#clock = clock;
    this.#source = source;
    this.#onEnd = onEnd;
  }

  serve(request: WaitsRequest, waitMs: number, signal?: CancelSignal): Promise<Uint8Array> {
    const isLatest = request.sequence > this.#latest;
    if (isLatest) this.#respond();
    this.#received++;
    this.#latest = Math.max(this.#latest, request.sequence);
    for (const id of request.removed) this.#remove(id);
    for (const [id, subject] of request.added) {
      this.#remove(id);
      if (this.#backlog.size + this.#running.size < waitsPerSessionMax)
        this.#backlog.set(id, subject);
      else this.#fail(id, tooMany('waits of one client', waitsPerSessionMax));
    }
    this.#startBacklog();
    if (!isLatest) return Promise.resolve(encodeWaits({ ended: [], failed: [] }));
    return new Promise((resolve) => {
      let unlisten: Cancel = () => {};
      this.#held = shortLived((response) => {
        unlisten();
        resolve(response);
      });
      if (waitMs === 0 || this.#hasNews()) return this.#respond();
      this.#cancelTimer();
      this.#cancelTimer = this.#clock.after(waitMs, () => this.#respond());
      unlisten = whenFired([signal], () => this.end());
    });
  }

  end(): void {
    this.#respond(true);
    this.#cancelTimer();
    const running = this.#running;
    this.#running = new ChurnMap();
    for (const cancel of running.values()) cancel();
    this.#onEnd();
  }

  #hasNews(): boolean {
    return this.#ended.length + this.#failed.length + this.#backlog.size > 0;
  }

  #startBacklog(): void {
    let left = waitChangesMax;
    for (const [id, subject] of this.#backlog) {
      if (left-- === 0 || !this.#hasCapacity()) break;
      this.#backlog.delete(id);
      this.#start(id, subject);
    }
    this.#backlog = renewed(this.#backlog);
    if (this.#backlog.size > 0) this.#respondSoon();
  }

  readonly #hasCapacity = (): boolean => this.#resultBytes < resultBytesMax;

  #start(id: number, subject: unknown): void {
    let isOver = false;
    const finish = (): boolean => {
      if (isOver) return false;
      isOver = true;
      this.#remove(id);
      return true;
    };
    const sink: WaitSink = {
      hasCapacity: this.#hasCapacity,
      end: (result) => {
        if (!finish()) return;
        this.#ended.push(id);
        this.#results.push(result);
        this.#resultBytes += result.length;
        this.#respondSoon();
      },
      fail: (error) => {
        if (finish()) this.#fail(id, error);
      },
    };
    try {
      const cancel = this.#source.start(subject, sink);
      if (isOver) cancel();
      else this.#running.set(id, cancel);
    } catch (error) {
      sink.fail(error);
    }
  }

  #remove(id: number): void {
    const cancel = this.#running.get(id);
    this.#backlog.delete(id);
    this.#running.take(id);
    cancel?.();
  }

  #fail(id: number, error: unknown): void {
    const failure =
      error instanceof QuorateError
        ? wireError(error)
        : { ...unexpectedFailure, message: `a wait failed unexpectedly: ${String(error)}` };
    this.#failed.push([id, failure]);
    this.#resultBytes += failure.message.length;
    this.#respondSoon();
  }

  /** Responds in a microtask, so that all results of one change share a response. */
  #respondSoon(): void {
    if (this.#isResponseDue || this.#held === undefined) return;
    this.#isResponseDue = true;
    void Promise.resolve().then(() => {
      this.#isResponseDue = false;
      if (this.#hasNews()) this.#respond();
    });
  }

  #respond(isLost?: true): void {
    const held = this.#held;
    if (held === undefined) return;
    this.#held = undefined;
    const isComplete = this.#backlog.size === 0 && this.#received === this.#latest + 1;
    const position = isComplete ? this.#source.position() : undefined;
    held(
      encodeWaits({ ended: this.#ended, failed: this.#failed, position, isLost }, this.#results),
    );
    this.#ended = [];
    this.#results = [];
    this.#failed = [];
    this.#resultBytes = 0;
    this.#cancelTimer();
    this.#cancelTimer = this.#clock.after(sessionLingerMs, () => this.end());
  }
}

function encodeWaits(header: WaitsResponse<unknown>, results?: readonly Uint8Array[]): Uint8Array {
  return encodeMessage(messageKinds.response, stringifyJson(header), results);
}

function tooMany(what: string, limit: number): QuorateError {
  return new QuorateError('too-many-requests', `too many ${what} (limit: ${limit})`);
}
