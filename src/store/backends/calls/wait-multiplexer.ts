/**
 * Carries any number of waits over one long poll, plus a second request while waits are added or
 * removed. The messages are described in primitives/native/wait-protocol.ts.
 */
import { CancelController, type CancelSignal, whenFired } from '../../../base/cancel-signal.ts';
import { ChurnMap, renewed } from '../../../base/churn-map.ts';
import { numberJson } from '../../../base/json.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import type { Clock } from '../../../ports/clock.ts';
import { type Random, randomId } from '../../../ports/random.ts';
import {
  decodeMessage,
  encodeMessage,
  errorOf,
  messageKinds,
} from '../../../primitives/native/protocol.ts';
import { type WaitsResponse, waitChangesMax } from '../../../primitives/native/wait-protocol.ts';
import type { AttemptLimits } from '../backend.ts';
import { aborted, storeClosed } from './deadline.ts';
import { backoffMs } from './retrying-client.ts';

export interface WaitMultiplexerInit {
  readonly clock: Clock;
  readonly random: Random;
  readonly closed: CancelSignal;
  /** How long the member may hold a request. */
  readonly waitMs: number;
  /**
   * Passes each position (the member's progress report) to every wait. That is only cheap enough if
   * the member rarely reports one.
   */
  readonly reportsProgress?: boolean;
  send(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array>;
}

/** How a wait ended. Without a result, the caller may wait again at once: the multiplexer backs off. */
export interface WaitEnd<Position> {
  /** The id of the long-poll session. While it stays the same, the member has not restarted. */
  readonly session: string;
  readonly result?: Uint8Array;
  /** The revision or cluster time up to which the wait is known to have had no result. */
  readonly position?: Position | undefined;
  readonly isLost?: boolean;
  readonly error?: unknown;
}

type OnProgress<Position> = (position: Position, session: string) => void;

interface Wait<Position> {
  readonly subject: string;
  /** The sequence number of the request that added this wait. */
  sequence: number;
  end(how: WaitEnd<Position>): void;
  readonly onProgress: OnProgress<Position> | undefined;
}

class Session<Position> {
  readonly id: string;
  readonly ended = new CancelController();
  readonly waits = new ChurnMap<number, Wait<Position>>();
  readonly removed: number[] = [];
  /** The sequence numbers of the requests in flight, in ascending order. */
  readonly inFlight: number[] = [];
  nextSequence = 0;
  #confirmed: { readonly sequence: number; readonly position: Position } | undefined;

  constructor(random: Random) {
    this.id = randomId(random);
  }

  /**
   * Records the member's progress, but only from the oldest request in flight. Otherwise the
   * response to an older request could still bring results from before that position.
   */
  confirm(sequence: number, position: Position | undefined): void {
    if (position !== undefined && this.inFlight[0] === sequence)
      this.#confirmed = { sequence, position };
  }

  positionOf({ sequence }: Wait<Position>): Position | undefined {
    const confirmed = this.#confirmed;
    return confirmed && sequence <= confirmed.sequence ? confirmed.position : undefined;
  }
}

const inFlightMax = 2;
const requestLengthMax = 64 * 1024;
const responseMsMax = 7_000;

export class WaitMultiplexer<Position> {
  readonly #init: WaitMultiplexerInit;
  #unsent = new Map<number, Wait<Position>>();
  #session: Session<Position> | undefined;
  #lastId = 0;
  #failures = 0;
  #isSendDue = false;
  #cancelBackoff: Cancel | undefined;

  constructor(init: WaitMultiplexerInit) {
    this.#init = init;
    whenFired([init.closed], () => {
      this.#cancelBackoff?.();
      this.#session?.ended.fire(undefined);
    });
  }

  /**
   * @param subject what to wait for, as JSON
   * @throws QuorateError `aborted`, `closing`
   */
  wait(
    subject: string,
    signal: CancelSignal,
    onProgress?: OnProgress<Position>,
  ): Promise<WaitEnd<Position>> {
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId;
      const end = (how: WaitEnd<Position>): void => {
        unlisten();
        resolve(how);
      };
      this.#unsent.set(id, { subject, sequence: 0, end, onProgress });
      const unlisten = whenFired([this.#init.closed, signal], (reason) => {
        this.#unsent.delete(id);
        if (this.#session?.waits.take(id)) this.#session.removed.push(id);
        this.#schedule();
        const error = this.#init.closed.aborted ? storeClosed() : aborted(reason);
        // Reject in a later turn, so that a caller that retries at once cannot starve the event
        // loop.
        this.#init.clock.endOfTurn(() => reject(error));
      });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isSendDue) return;
    this.#isSendDue = true;
    this.#init.clock.endOfTurn(() => {
      this.#isSendDue = false;
      if (this.#init.closed.aborted || this.#cancelBackoff !== undefined) return;
      this.#session ??= new Session(this.#init.random);
      const { inFlight, waits, removed } = this.#session;
      const hasChanges = this.#unsent.size + removed.length > 0;
      if (hasChanges ? inFlight.length < inFlightMax : inFlight.length === 0 && waits.size > 0)
        void this.#exchange(this.#session);
    });
  }

  async #exchange(session: Session<Position>): Promise<void> {
    const sequence = session.nextSequence++;
    const request = this.#encode(session, sequence);
    const limits = { signal: session.ended, timeoutMs: this.#init.waitMs + responseMsMax };
    session.inFlight.push(sequence);
    if (this.#unsent.size + session.removed.length > 0) this.#schedule();
    try {
      const response = await this.#init.send(request, limits);
      if (!session.ended.aborted) this.#receive(session, sequence, response);
    } catch (error) {
      if (!session.ended.aborted) this.#lose(session, error);
    }
    session.inFlight.splice(session.inFlight.indexOf(sequence), 1);
    // Sending at the end of the turn lets the woken callers add their next waits to the same
    // request.
    this.#schedule();
  }

  #encode(session: Session<Position>, sequence: number): Uint8Array {
    const added: string[] = [];
    let length = 0;
    for (const [id, wait] of this.#unsent) {
      if (added.length === waitChangesMax || length > requestLengthMax) break;
      this.#unsent.delete(id);
      wait.sequence = sequence;
      session.waits.set(id, wait);
      added.push(`[${numberJson(id)},${wait.subject}]`);
      length += wait.subject.length;
    }
    this.#unsent = renewed(this.#unsent);
    const removed = session.removed.splice(-waitChangesMax);
    const waitMs = session.waits.size > 0 ? this.#init.waitMs : 0;
    const head = `"session":"${session.id}","sequence":${numberJson(sequence)},"waitMs":${waitMs}`;
    const json = `{${head},"added":[${added.join()}],"removed":[${removed.join()}]}`;
    return encodeMessage(messageKinds.waits, json);
  }

  #receive(session: Session<Position>, sequence: number, response: Uint8Array): void {
    const { header, blobs } = decodeMessage<WaitsResponse<Position>>(response);
    const end = (id: number, result?: Uint8Array, error?: unknown): void => {
      const wait = session.waits.get(id);
      if (wait === undefined) return;
      session.waits.take(id);
      if (result?.length) wait.end({ session: session.id, result });
      else wait.end({ session: session.id, position: session.positionOf(wait), error });
    };
    for (const [at, id] of header.ended.entries()) end(id, blobs[at]);
    for (const [id, error] of header.failed) end(id, undefined, errorOf(error));
    session.confirm(sequence, header.position);
    if (this.#init.reportsProgress && header.position !== undefined) {
      for (const wait of session.waits.values()) {
        const position = session.positionOf(wait);
        if (position !== undefined) wait.onProgress?.(position, session.id);
      }
    }
    if (header.isLost) this.#lose(session, undefined);
    else if (header.failed.length === 0) this.#failures = 0;
  }

  #lose(session: Session<Position>, error: unknown): void {
    const { clock, random } = this.#init;
    this.#session = undefined;
    session.ended.fire(undefined);
    for (const wait of session.waits.values())
      wait.end({ session: session.id, position: session.positionOf(wait), isLost: true, error });
    // Skip the backoff the first time that a session merely expired or its leader changed.
    if (++this.#failures === 1 && error === undefined) return;
    this.#cancelBackoff = clock.after(backoffMs(this.#failures, random), () => {
      this.#cancelBackoff = undefined;
      this.#schedule();
    });
  }
}
