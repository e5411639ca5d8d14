/** The requesting side of the join protocol. */
import { QuorateError } from '../../base/errors.ts';
import { knownFeatures } from '../../base/features.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Random } from '../../ports/random.ts';
import { callKinds } from '../call-kinds.ts';
import type { Effect } from '../effect.ts';
import type { Event } from '../event.ts';
import type { CallResult, IncomingRequest } from '../peers/calls.ts';
import type { Self } from '../peers/handshake.ts';
import type { RejectionOrigin } from '../peers/peer-handler.ts';
import { type PeerHandler, type PeerSettings, Peers } from '../peers/peers.ts';
import { type BootstrapStatus, encodeBootstrapStatus, statusIn } from './bootstrap-status.ts';
import { hasOtherToken, otherTokenError } from './initial-state.ts';
import { decodeJoined, type JoinCall, type Joined } from './join-call.ts';
import { WaitingNotice, whySilent } from './waiting-notice.ts';

export interface JoiningInit {
  /** The join request to send. */
  readonly call: JoinCall;
  /** The status reported to peers that have no cluster either. */
  readonly status: BootstrapStatus;
  /** The expected cluster token, or empty if none is configured. */
  readonly token: string;
  /** The cluster to join, or 0 for any. */
  readonly clusterId: number;
  /** Whether this process may replace a member with the same name that lost its disk. */
  readonly replaces: boolean;
  /** The currently known addresses to try. */
  readonly addresses: () => readonly string[];
  readonly peers: {
    readonly settings: PeerSettings;
    readonly random: Random;
    readonly mac: Self['mac'];
  };
  readonly nowMs: number;
  /** The array that effects are appended to. */
  readonly effects: Effect[];
  readonly joined: (answer: Joined) => void;
  readonly failed: (error: QuorateError) => void;
}

/** The delay before retrying a failed attempt. */
const RETRY_MS = 500;
const ANSWER_MS_MAX = 2000;

/** Sends join requests to a cluster's members in turn, until one admits this process. */
export class Joining implements PeerHandler {
  readonly #init: JoiningInit;
  readonly #peers: Peers;
  #next = 0;
  #link: number | undefined;
  #isInFlight = false;
  #nowMs: number;
  #nextRequestMs = 0;
  /** The last error for each address. */
  readonly #tried = new Map<string, string>();
  #address = '';
  readonly #notice: WaitingNotice;

  constructor(init: JoiningInit) {
    this.#init = init;
    this.#nowMs = init.nowMs;
    this.#notice = new WaitingNotice(init.nowMs);
    const { settings, random, mac } = init.peers;
    const { incarnation } = init.call;
    this.#peers = new Peers({
      self: { clusterId: init.clusterId, member: 0, incarnation, features: knownFeatures, mac },
      settings,
      handler: this,
      random,
    });
  }

  handle(event: Event): void {
    if (event.type === 'tick') {
      this.#nowMs = event.nowMs;
      this.#peers.tick(event.nowMs);
      if (event.nowMs >= this.#nextRequestMs) this.#dial();
      if (this.#notice.isDue(event.nowMs)) this.#logWaiting();
    } else if (event.type.startsWith('link-')) {
      this.#peers.handle(event as Parameters<Peers['handle']>[0]);
      this.#requestStatus();
      // The connection failed, so try the next address soon.
      const lost = event.type === 'link-closed' && event.link === this.#link && !this.#isInFlight;
      if (lost) this.#nextRequestMs = Math.min(this.#nextRequestMs, this.#nowMs + RETRY_MS);
      if (lost && event.error !== null) this.#tried.set(this.#address, whySilent(event.error));
    }
    for (const effect of this.#peers.flush()) this.#init.effects.push(effect);
  }

  #dial(): void {
    const addresses = this.#init.addresses();
    if (addresses.length === 0) return;
    this.#nextRequestMs = this.#nowMs + ANSWER_MS_MAX;
    this.#isInFlight = false;
    if (this.#link !== undefined) this.#peers.closeLink(this.#link);
    this.#address = addresses[this.#next++ % addresses.length]!;
    this.#link = this.#peers.dialAddress(this.#address);
  }

  #logWaiting(): void {
    const addresses = this.#init.addresses();
    const tried = addresses.map((at) => `${at} (${this.#tried.get(at) ?? 'no response yet'})`);
    const whom = tried.length === 0 ? 'a member that discovery has yet to find' : tried.join(', ');
    const message = `waiting to join a cluster through ${whom}`;
    this.#init.effects.push({ type: 'log', level: 'warn', facts: { addresses }, message });
  }

  #requestStatus(): void {
    if (this.#link === undefined || this.#isInFlight || !this.#peers.isLinkUp(this.#link)) return;
    this.#isInFlight = true;
    if (this.#init.token === '') return this.#requestEntry();
    this.#call(callKinds.standing, encodeBootstrapStatus(this.#init.status), (result) => {
      const status = statusIn(result);
      const { cluster } = status instanceof QuorateError ? {} : status;
      // If the peer does not report its initial state, join anyway.
      if (!hasOtherToken(this.#init.token, cluster?.beginning)) return this.#requestEntry();
      this.#init.failed(otherTokenError());
    });
  }

  #requestEntry(): void {
    if (!this.#init.replaces) return this.#requestJoin();
    this.#call(callKinds.replace, encodeJson(this.#init.call), (result) => {
      // With `unknown-member`, there is nobody to replace at this address.
      if (result.ok || result.error.code === 'unknown-member') this.#requestJoin();
      else this.#onResponse(result);
    });
  }

  #requestJoin(): void {
    this.#call(callKinds.join, encodeJson(this.#init.call), (result) => this.#onResponse(result));
  }

  #call(kind: number, payload: Uint8Array, done: (result: CallResult) => void): void {
    const deadlineMs = this.#nowMs + ANSWER_MS_MAX;
    this.#nextRequestMs = deadlineMs;
    this.#peers.callLink(this.#link!, { kind, payload, deadlineMs }, done);
  }

  #onResponse(result: CallResult): void {
    if (result.ok) {
      this.#peers.close();
      this.#init.joined(decodeJoined(result.value));
    } else if (result.error.retryable || this.#isReplacing(result.error)) {
      this.#tried.set(this.#address, result.error.message);
      this.#nextRequestMs = this.#nowMs + RETRY_MS;
    } else {
      this.#init.failed(result.error);
    }
  }

  /**
   * Whether to retry after `name-taken`: another process may have taken the name, and can be
   * replaced once it is gone.
   */
  #isReplacing({ code }: QuorateError): boolean {
    return this.#init.replaces && code === 'name-taken';
  }

  // Until it has joined, a process serves only status requests.

  call({ kind }: IncomingRequest, answer: (result: CallResult) => void): void {
    if (kind === callKinds.standing) {
      return answer({ ok: true, value: encodeBootstrapStatus(this.#init.status) });
    }
    answer({
      ok: false,
      error: new QuorateError('unknown-member', 'this process has not joined a cluster yet'),
    });
  }

  peerUp(): void {}

  peerDown(): void {}

  dropped(): void {}

  refused(_peer: number, error: QuorateError, { dialed }: RejectionOrigin): void {
    // Rejections of incoming links are reported to the dialer, and do not affect this join attempt.
    if (!dialed) return;
    this.#tried.set(this.#address, error.message);
    const fatal = error.code === 'wrong-secret' || error.code === 'version-mismatch';
    if (fatal) this.#init.failed(error);
  }
}
