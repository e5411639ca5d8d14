/**
 * Finds peers when all addresses have changed at once, as with recreated containers, so that no
 * update could be replicated. It uses the addresses configured at startup: one configured with a
 * member's name is tried for that member, and one without is probed to see which member responds.
 */
import { backoffAfter } from '../../base/backoff.ts';
import { emptyBytes, type MemberId } from '../../raft/entry.ts';
import { callKinds } from '../call-kinds.ts';
import type { Context } from '../context.ts';
import type { CallResult } from '../peers/calls.ts';
import type { PeerRecord } from '../peers/handshake.ts';
import { decodeJoined, type Joined } from './join-call.ts';

/** The peer addresses configured at startup. */
export interface Hints {
  readonly named: ReadonlyMap<string, string>;
  /** The currently known addresses at which members may be found. */
  readonly addresses: () => readonly string[];
}

/** The delay between passes over all addresses. It doubles while no new member is found. */
const probeBackoff = { firstMs: 250, maxMs: 10_000 };
/** DNS also lists the client replicas, so most addresses may lead to no member. */
const PROBES_AT_ONCE = 16;
const ANSWER_MS_MAX = 2000;
const STRANGE_MS = 60_000;

export class AddressResolver {
  readonly #context: Context;
  readonly #hints: Hints;
  /** Called with a peer's member list when that peer is found at a new address. */
  readonly #found: (answer: Joined) => void;
  readonly #byId = new Map<MemberId, string>();
  /** When to retry addresses that reached this member itself or an unrelated process. */
  readonly #laterMs = new Map<string, number>();
  /** The addresses that the current pass has yet to probe. */
  #untried: string[] = [];
  #inFlight = 0;
  #nextPassMs = 0;
  #passes = 0;

  constructor(context: Context, hints: Hints, found: (answer: Joined) => void) {
    this.#context = context;
    this.#hints = hints;
    this.#found = found;
  }

  /** An alternative to a member's registered address. */
  hint(id: MemberId, name: string): string | undefined {
    return this.#byId.get(id) ?? this.#hints.named.get(name);
  }

  /** While any member is disconnected, probes the addresses that might reach it. */
  poll(records: ReadonlyMap<MemberId, PeerRecord>): void {
    const { nowMs, peers, self } = this.#context;
    if (nowMs < this.#nextPassMs) return;
    const others = [...records].filter(([id, { removed }]) => id !== self && !removed);
    if (others.every(([id]) => peers.isUp(id))) {
      this.#passes = 0;
      this.#untried = [];
      return;
    }
    if (this.#isPassOver) this.#untried = this.#candidates(others);
    for (const address of this.#untried.splice(0, PROBES_AT_ONCE - this.#inFlight))
      this.#probe(address);
  }

  get #isPassOver(): boolean {
    return this.#inFlight === 0 && this.#untried.length === 0;
  }

  #candidates(others: readonly [MemberId, PeerRecord][]): string[] {
    const { nowMs, peers } = this.#context;
    const connected = others.filter(([id]) => peers.isUp(id));
    const taken = new Set(connected.map(([, { address, hint }]) => hint ?? address));
    return this.#hints.addresses().filter((address) => {
      return !taken.has(address) && nowMs >= (this.#laterMs.get(address) ?? 0);
    });
  }

  #probe(address: string): void {
    const { peers, nowMs } = this.#context;
    this.#inFlight++;
    const link = peers.dialAddress(address);
    const request = {
      kind: callKinds.members,
      payload: emptyBytes,
      deadlineMs: nowMs + ANSWER_MS_MAX,
    };
    peers.callLink(link, request, (result) => {
      const responder = peers.answering(link);
      this.#inFlight--;
      peers.closeLink(link);
      this.#onResponse(address, responder, result);
      if (!this.#isPassOver) return;
      this.#nextPassMs = this.#context.nowMs + backoffAfter(++this.#passes, probeBackoff);
    });
  }

  #onResponse(address: string, responder: MemberId | undefined, result: CallResult): void {
    if (!result.ok) {
      const isStrange = result.error.code === 'wrong-member';
      if (isStrange) this.#laterMs.set(address, this.#context.nowMs + STRANGE_MS);
    } else if (responder !== undefined && this.#byId.get(responder) !== address) {
      this.#byId.set(responder, address);
      // A connected member's second address, as with dual-stack DNS, is no progress.
      if (!this.#context.peers.isUp(responder)) this.#passes = 0;
      this.#found(decodeJoined(result.value));
    }
  }
}
