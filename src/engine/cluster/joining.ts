/** The requesting side of the join protocol. */
import { QuorateError } from '../../base/errors.ts';
import { knownFeatures } from '../../base/features.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Random } from '../../ports/random.ts';
import { callKinds } from '../call-kinds.ts';
import type { Effect } from '../effect.ts';
import type { Event } from '../event.ts';
import type { CallResult, Question } from '../peers/calls.ts';
import type { Self } from '../peers/handshake.ts';
import type { RefusalOrigin } from '../peers/peer-handler.ts';
import { type PeerHandler, type PeerSettings, Peers } from '../peers/peers.ts';
import { type BootstrapStatus, encodeBootstrapStatus, standingIn } from './bootstrap-status.ts';
import { hasOtherToken, otherTokenError } from './founding.ts';
import { decodeJoined, type JoinCall, type Joined } from './join-call.ts';
import { WaitingNotice, whySilent } from './waiting-notice.ts';

export interface JoiningInit {
  /** How the process presents itself. */
  readonly call: JoinCall;
  /** How it presents itself to others that have no cluster either. */
  readonly standing: BootstrapStatus;
  /** The token that its cluster was founded with; empty where it was told none. */
  readonly token: string;
  /** Whether it may take the place of a member of its name that has lost its disk. */
  readonly replaces: boolean;
  /** Whom to ask, as far as is known now. */
  readonly addresses: () => readonly string[];
  readonly peers: {
    readonly settings: PeerSettings;
    readonly random: Random;
    readonly mac: Self['mac'];
  };
  readonly nowMs: number;
  /** Takes what is to be done. */
  readonly effects: Effect[];
  readonly joined: (answer: Joined) => void;
  readonly failed: (error: QuorateError) => void;
}

/** Between two rounds of asking. */
const ASK_AGAIN_MS = 500;
const ANSWER_MS_MAX = 2000;

/** Asks members of a cluster to be let in, until one of them answers. */
export class Joining implements PeerHandler {
  readonly #init: JoiningInit;
  readonly #peers: Peers;
  #next = 0;
  #link: number | undefined;
  #asked = false;
  #nowMs: number;
  #askMs = 0;
  /** What came of asking at each address, the last time. */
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
      self: { clusterId: 0, member: 0, incarnation, features: knownFeatures, mac },
      settings,
      handler: this,
      random,
    });
  }

  handle(event: Event): void {
    if (event.type === 'tick') {
      this.#nowMs = event.nowMs;
      this.#peers.tick(event.nowMs);
      if (event.nowMs >= this.#askMs) this.#dial();
      if (this.#notice.isDue(event.nowMs)) this.#sayWaiting();
    } else if (event.type.startsWith('link-')) {
      this.#peers.handle(event as Parameters<Peers['handle']>[0]);
      this.#ask();
      // Nobody is there: somebody else may be, or soon.
      const lost = event.type === 'link-closed' && event.link === this.#link && !this.#asked;
      if (lost) this.#askMs = Math.min(this.#askMs, this.#nowMs + ASK_AGAIN_MS);
      if (lost && event.error !== null) this.#tried.set(this.#address, whySilent(event.error));
    }
    for (const effect of this.#peers.flush()) this.#init.effects.push(effect);
  }

  #dial(): void {
    const addresses = this.#init.addresses();
    if (addresses.length === 0) return;
    this.#askMs = this.#nowMs + ANSWER_MS_MAX;
    this.#asked = false;
    if (this.#link !== undefined) this.#peers.closeLink(this.#link);
    this.#address = addresses[this.#next++ % addresses.length]!;
    this.#link = this.#peers.dialAddress(this.#address);
  }

  #sayWaiting(): void {
    const addresses = this.#init.addresses();
    const tried = addresses.map((at) => `${at} (${this.#tried.get(at) ?? 'no response yet'})`);
    const whom = tried.length === 0 ? 'a member that discovery has yet to find' : tried.join(', ');
    const message = `waiting to join a cluster through ${whom}`;
    this.#init.effects.push({ type: 'log', level: 'warn', facts: { addresses }, message });
  }

  #ask(): void {
    if (this.#link === undefined || this.#asked || !this.#peers.isLinkUp(this.#link)) return;
    this.#asked = true;
    if (this.#init.token === '') return this.#askToEnter();
    this.#call(callKinds.standing, encodeBootstrapStatus(this.#init.standing), (result) => {
      const said = standingIn(result);
      const { cluster } = said instanceof QuorateError ? {} : said;
      // Who does not say how its cluster began, as an earlier release, is asked all the same.
      if (!hasOtherToken(this.#init.token, cluster?.beginning)) return this.#askToEnter();
      this.#init.failed(otherTokenError());
    });
  }

  #askToEnter(): void {
    if (!this.#init.replaces) return this.#askToJoin();
    this.#call(callKinds.replace, encodeJson(this.#init.call), (result) => {
      // An earlier release does not know the question, and lets in who has a name of its own.
      const mayJoin = result.ok || result.error.code === 'unknown-member';
      if (mayJoin) this.#askToJoin();
      else this.#answered(result);
    });
  }

  #askToJoin(): void {
    this.#call(callKinds.join, encodeJson(this.#init.call), (result) => this.#answered(result));
  }

  #call(kind: number, payload: Uint8Array, done: (result: CallResult) => void): void {
    const deadlineMs = this.#nowMs + ANSWER_MS_MAX;
    this.#askMs = deadlineMs;
    this.#peers.callLink(this.#link!, { kind, payload, deadlineMs }, done);
  }

  #answered(result: CallResult): void {
    if (result.ok) {
      this.#peers.close();
      this.#init.joined(decodeJoined(result.value));
    } else if (result.error.retryable || this.#isReplacing(result.error)) {
      this.#tried.set(this.#address, result.error.message);
      this.#askMs = this.#nowMs + ASK_AGAIN_MS;
    } else {
      this.#init.failed(result.error);
    }
  }

  /** Somebody else may have the name again: then it is replaced when that one is gone. */
  #isReplacing({ code }: QuorateError): boolean {
    return this.#init.replaces && code === 'name-taken';
  }

  // A process that is no member yet is told nothing else.

  call({ kind }: Question, answer: (result: CallResult) => void): void {
    if (kind === callKinds.standing) {
      return answer({ ok: true, value: encodeBootstrapStatus(this.#init.standing) });
    }
    answer({
      ok: false,
      error: new QuorateError('unknown-member', 'this process has not joined a cluster yet'),
    });
  }

  peerUp(): void {}

  peerDown(): void {}

  dropped(): void {}

  refused(_peer: number, error: QuorateError, { dialed }: RefusalOrigin): void {
    // Those who dial this process are told what is wrong, and it is not an answer to what was asked.
    if (!dialed) return;
    this.#tried.set(this.#address, error.message);
    const fatal = error.code === 'wrong-secret' || error.code === 'version-mismatch';
    if (fatal) this.#init.failed(error);
  }
}
