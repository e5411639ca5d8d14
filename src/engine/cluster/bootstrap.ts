/**
 * Bootstraps a process that has an empty directory and a list of initial members. It exchanges
 * status with them repeatedly and acts on the decision of first-start.ts.
 */
import { QuorateError } from '../../base/errors.ts';
import { knownFeatures } from '../../base/features.ts';
import type { Random } from '../../ports/random.ts';
import { callKinds } from '../call-kinds.ts';
import type { Effect } from '../effect.ts';
import type { Event } from '../event.ts';
import type { CallResult, IncomingRequest } from '../peers/calls.ts';
import type { Self } from '../peers/handshake.ts';
import { type PeerHandler, type PeerSettings, Peers } from '../peers/peers.ts';
import { encodeBootstrapStatus, statusIn } from './bootstrap-status.ts';
import { judge, type Own, type PeerStatus, type Verdict } from './first-start.ts';
import type { Founder } from './initial-state.ts';
import { WaitingNotice, whySilent } from './waiting-notice.ts';

export interface BootstrapInit {
  readonly own: Own;
  readonly founders: readonly Founder[];
  readonly peers: {
    readonly settings: PeerSettings;
    readonly random: Random;
    readonly mac: Self['mac'];
  };
  readonly nowMs: number;
  /** The array that effects are appended to. */
  readonly effects: Effect[];
  /** Called once, when bootstrapping has reached a decision. */
  readonly decided: (verdict: Exclude<Verdict, { readonly type: 'wait' }>) => void;
}

const RETRY_MS = 250;
const ANSWER_MS_MAX = 1500;

interface PolledPeer extends PeerStatus {
  status: PeerStatus['status'];
  link: number | undefined;
  /** When to send the next request. Infinity while one is in flight. */
  nextRequestMs: number;
}

export class Bootstrap implements PeerHandler {
  readonly #init: BootstrapInit;
  readonly #peers: Peers;
  readonly #polled: readonly PolledPeer[];
  readonly #notice: WaitingNotice;
  #nowMs: number;
  #isOver = false;

  constructor(init: BootstrapInit) {
    this.#init = init;
    this.#nowMs = init.nowMs;
    this.#notice = new WaitingNotice(init.nowMs);
    const { own, founders } = init;
    this.#polled = founders
      .filter(({ name }) => name !== own.name)
      .map((founder) => ({
        founder,
        status: 'no response yet',
        link: undefined,
        nextRequestMs: 0,
      }));
    const { settings, random, mac } = init.peers;
    this.#peers = new Peers({
      self: { clusterId: 0, member: 0, incarnation: own.incarnation, features: knownFeatures, mac },
      settings,
      handler: this,
      random,
      nowMs: init.nowMs,
    });
  }

  handle(event: Event): void {
    if (event.type === 'tick') {
      this.#nowMs = event.nowMs;
      this.#peers.tick(event.nowMs);
      for (const peer of this.#polled)
        if (event.nowMs >= peer.nextRequestMs) this.#requestStatus(peer);
      if (!this.#isOver && this.#notice.isDue(event.nowMs)) this.#logWaiting();
    } else if (event.type.startsWith('link-')) {
      this.#peers.handle(event as Parameters<Peers['handle']>[0]);
    }
    for (const effect of this.#peers.flush()) this.#init.effects.push(effect);
  }

  #requestStatus(peer: PolledPeer): void {
    if (this.#isOver) return;
    const { address, name } = peer.founder;
    peer.link ??= this.#peers.dialAddress(address, name);
    peer.nextRequestMs = Number.POSITIVE_INFINITY;
    const { address: _, ...own } = this.#init.own;
    const payload = encodeBootstrapStatus(own);
    const request = { kind: callKinds.standing, payload, deadlineMs: this.#nowMs + ANSWER_MS_MAX };
    this.#peers.callLink(peer.link, request, (result) => this.#onResponse(peer, result));
  }

  #onResponse(peer: PolledPeer, result: CallResult): void {
    if (this.#isOver) return;
    peer.nextRequestMs = this.#nowMs + RETRY_MS;
    const status = statusIn(result);
    peer.status = status instanceof QuorateError ? whySilent(status) : status;
    if (typeof peer.status === 'string') {
      this.#peers.closeLink(peer.link!);
      peer.link = undefined;
    }
    const verdict = judge(this.#init.own, this.#polled);
    if (verdict.type === 'wait') return;
    this.#isOver = true;
    this.#peers.close();
    if (verdict.type === 'join') this.#warnUnlisted();
    this.#init.decided(verdict);
  }

  #logWaiting(): void {
    const verdict = judge(this.#init.own, this.#polled);
    if (verdict.type !== 'wait') return;
    const message = `cannot bootstrap or join a cluster yet: waiting for ${verdict.for.join(', ')}`;
    this.#init.effects.push({ type: 'log', level: 'warn', facts: {}, message });
  }

  /**
   * Warns if this member's name is not in the configured list, as when a container gets a new name
   * on every start.
   */
  #warnUnlisted(): void {
    const { own, founders, effects } = this.#init;
    const names = founders.map(({ name }) => name);
    if (names.includes(own.name)) return;
    const message =
      `${own.name} is not listed in peers (${names.join(', ')}) and is joining as an ` +
      'additional member. It counts towards the quorum until it is removed, even while ' +
      'stopped. If names change on every start, give each instance a stable name, or connect ' +
      'it as a client';
    effects.push({ type: 'log', level: 'warn', facts: { name: own.name, peers: names }, message });
  }

  /** Serves status requests from peers that also have an empty directory. */
  call({ kind }: IncomingRequest, answer: (result: CallResult) => void): void {
    if (kind === callKinds.standing) {
      const { address: _, ...own } = this.#init.own;
      answer({ ok: true, value: encodeBootstrapStatus(own) });
    } else {
      const text = 'this process is not part of a cluster yet';
      answer({ ok: false, error: new QuorateError('unknown-member', text) });
    }
  }

  peerUp(): void {}

  peerDown(): void {}

  dropped(): void {}

  /** Does nothing on a rejected link, because the pending status call fails with the same error. */
  refused(): void {}
}
