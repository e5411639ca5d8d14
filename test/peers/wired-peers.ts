/**
 * Several {@link Peers} connected in memory, with a manual clock. Their streams can be split at any
 * byte, stall, break or stay half open.
 */

import type { QuorateError } from '../../src/base/errors.ts';
import { knownFeatures } from '../../src/base/features.ts';
import { SeededRandom } from '../../src/base/seeded-random.ts';
import type { CallResult, IncomingRequest } from '../../src/engine/peers/calls.ts';
import type { PeerRecord, Self } from '../../src/engine/peers/handshake.ts';
import type { PeerEffect } from '../../src/engine/peers/peer-event.ts';
import type { RejectionOrigin } from '../../src/engine/peers/peer-handler.ts';
import {
  type PeerHandler,
  type PeerSettings,
  Peers,
  peerDefaults,
} from '../../src/engine/peers/peers.ts';
import type { Message } from '../../src/raft/message.ts';
import { keyedHash } from './keyed-hash.ts';

export const CLUSTER = 77;

/** The options of a simulated process. */
export interface ProcessOptions {
  readonly clusterId?: number;
  readonly member?: number;
  readonly incarnation?: number;
  readonly secret?: string | readonly string[];
  readonly features?: readonly string[];
  readonly settings?: Partial<PeerSettings>;
  /** The names in its certificate; undefined without TLS. */
  readonly certificate?: readonly string[];
  /**
   * Handles a peer that joined after all members that this process knows. By default it is
   * rejected.
   */
  readonly newcomer?: (link: number, refuse: () => void) => void;
}

/** The events that a process received from its links, for assertions. */
export interface Told {
  readonly messages: { from: number; group: number; message: Message }[];
  readonly calls: { from: number; kind: number; payload: Uint8Array }[];
  readonly refusals: { peer: number; code: string; message: string; origin: RejectionOrigin }[];
  /** Peer status changes, such as `up 2` and `down 2`. */
  readonly peers: string[];
  readonly dropped: { peer: number; groups: number[] }[];
}

/** One end of a stream. */
interface End {
  readonly process: WiredProcess;
  readonly link: number;
  other: End | undefined;
  /** Bytes in flight to this end. */
  arriving: Uint8Array[];
  /** The other side has closed. The close is delivered after the pending bytes. */
  closing: boolean;
  over: boolean;
  /** Drops all traffic without notifying either side. */
  mute: boolean;
}

export class WiredProcess implements PeerHandler {
  readonly peers: Peers;
  readonly told: Told = { messages: [], calls: [], refusals: [], peers: [], dropped: [] };
  readonly ends = new Map<number, End>();
  readonly handedOver: Uint8Array[] = [];
  readonly address: string;
  readonly certificate: readonly string[] | undefined;
  /** Handles an incoming call. */
  onCall: (kind: number, payload: Uint8Array, answer: (result: CallResult) => void) => void = (
    _kind,
    payload,
    answer,
  ) => answer({ ok: true, value: payload });
  unknownMember?: (link: number, refuse: () => void) => void;
  readonly #network: WiredNetwork;

  constructor(network: WiredNetwork, address: string, options: ProcessOptions, seed: number) {
    const { clusterId = CLUSTER, member = 1, incarnation = 1000 + member, secret } = options;
    const self: Self = {
      clusterId,
      member,
      incarnation,
      features: options.features ?? knownFeatures,
      mac: secret === undefined ? undefined : [secret].flat().map((each) => keyedHash(each)),
    };
    this.#network = network;
    this.address = address;
    this.certificate = options.certificate;
    if (options.newcomer !== undefined) this.unknownMember = options.newcomer;
    this.peers = new Peers({
      self,
      settings: { ...peerDefaults, ...options.settings },
      handler: this,
      messages: this,
      random: new SeededRandom(seed),
      nowMs: network.nowMs,
    });
  }

  message(from: number, group: number, message: Message): void {
    this.told.messages.push({ from, group, message });
  }
  call({ from, kind, payload }: IncomingRequest, answer: (result: CallResult) => void): void {
    this.told.calls.push({ from, kind, payload: payload.slice() });
    this.onCall(kind, payload, answer);
  }
  peerUp(peer: number): void {
    this.told.peers.push(`up ${peer}`);
  }
  peerDown(peer: number): void {
    this.told.peers.push(`down ${peer}`);
  }
  dropped(peer: number, groups: ReadonlySet<number>): void {
    this.told.dropped.push({ peer, groups: [...groups] });
  }
  refused(peer: number, { code, message }: QuorateError, origin: RejectionOrigin): void {
    this.told.refusals.push({ peer, code, message, origin });
  }

  /** Streams that are open at this end. */
  get openLinks(): number {
    return [...this.ends.values()].filter(({ over }) => !over).length;
  }

  run(): void {
    for (const effect of this.peers.flush()) this.#network.perform(this, effect);
  }
}

export class WiredNetwork {
  nowMs = 0;
  readonly processes: WiredProcess[] = [];
  readonly random: SeededRandom;
  /** Streams deliver chunks of at most this many bytes. */
  pieceBytesMax = Number.POSITIVE_INFINITY;
  /** Dials that fail, as `a>b` for a dial from a to b. */
  readonly blockedDials = new Set<string>();
  /** While true, dials neither succeed nor fail. */
  holdDials = false;
  readonly #dials: { from: WiredProcess; effect: PeerEffect & { type: 'dial' } }[] = [];
  #nextLink = 2;
  #starts = 0;

  constructor(seed = 1) {
    this.random = new SeededRandom(seed);
  }

  start(address: string, options: ProcessOptions = {}): WiredProcess {
    const process = new WiredProcess(this, address, options, 1000 * ++this.#starts + 7);
    this.processes.push(process);
    return process;
  }

  /** Kills the process. With `silently`, its peers are not notified. */
  kill(process: WiredProcess, how: 'aloud' | 'silently' = 'aloud'): void {
    this.processes.splice(this.processes.indexOf(process), 1);
    for (const end of process.ends.values()) {
      end.over = true;
      if (end.other !== undefined) {
        if (how === 'aloud') end.other.closing = true;
        else end.other.mute = true;
      }
    }
  }

  /** Yields one end of each open stream. */
  *streams(): Generator<End> {
    for (const process of this.processes) {
      for (const end of process.ends.values()) {
        if (!end.over && end.other !== undefined && end.link % 2 === 1) yield end;
      }
    }
  }

  /** Advances time in steps of 10 ms, delivering everything in flight. */
  run(durationMs: number): void {
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs;) {
      this.nowMs += 10;
      for (const process of [...this.processes]) {
        process.peers.tick(this.nowMs);
        process.run();
      }
      this.settle();
    }
  }

  /** Delivers everything in flight, visiting the streams in random order. */
  settle(): void {
    for (let moved = true; moved;) {
      moved = this.#connect();
      const ends = this.processes.flatMap((process) =>
        [...process.ends.values()].filter(({ over, mute }) => !over && !mute),
      );
      for (let at = ends.length; at > 0; at--) {
        const drawn = this.random.below(at);
        moved = this.#deliver(ends[drawn]!) || moved;
        ends[drawn] = ends[at - 1]!;
      }
    }
  }

  /** Completes the pending dials. */
  #connect(): boolean {
    const dials = this.holdDials ? [] : this.#dials.splice(0);
    for (const { from, effect } of dials) {
      if (!this.processes.includes(from)) continue;
      const end = from.ends.get(effect.link)!;
      if (end.over) continue;
      const to = this.processes.find(({ address }) => address === effect.address);
      if (to === undefined || this.blockedDials.has(`${from.address}>${to.address}`)) {
        this.#over(end);
        continue;
      }
      const other = newEnd(to, this.#newLink());
      to.ends.set(other.link, other);
      end.other = other;
      other.other = end;
      const names = (whose: WiredProcess) => ({ certifiedNames: whose.certificate });
      to.peers.handle({ type: 'link-accepted', link: other.link, ...names(from) });
      to.run();
      from.peers.handle({ type: 'link-connected', link: end.link, ...names(to) });
      from.run();
    }
    return dials.length > 0;
  }

  #deliver(end: End): boolean {
    if (end.over || end.mute) return false;
    const { process, link } = end;
    const first = end.arriving.shift();
    if (first !== undefined) {
      const bytes = first.subarray(0, this.#pieceOf(first.length));
      if (bytes.length < first.length) end.arriving.unshift(first.subarray(bytes.length));
      // The receiver gets a copy, so that it cannot modify the sender's bytes.
      process.peers.handle({ type: 'link-received', link, bytes: bytes.slice() });
      process.run();
      return true;
    }
    if (!end.closing) return false;
    this.#over(end);
    return true;
  }

  #pieceOf(length: number): number {
    if (this.pieceBytesMax >= length) return length;
    return Math.min(length, 1 + this.random.below(this.pieceBytesMax));
  }

  #over(end: End): void {
    if (end.over) return;
    end.over = true;
    if (end.other !== undefined) end.other.closing = true;
    end.process.peers.handle({ type: 'link-closed', link: end.link, error: null });
    end.process.run();
  }

  /** Resets a stream, dropping the bytes in flight. */
  reset(end: End): void {
    for (const each of [end, end.other!]) {
      each.arriving = [];
      each.closing = true;
    }
  }

  /** Makes a stream drop all traffic without notifying either side. */
  halfOpen(end: End): void {
    end.mute = true;
    end.other!.mute = true;
  }

  perform(process: WiredProcess, effect: PeerEffect): void {
    const end = process.ends.get(effect.link);
    switch (effect.type) {
      case 'dial':
        process.ends.set(effect.link, newEnd(process, effect.link));
        this.#dials.push({ from: process, effect });
        return;
      case 'write':
        if (end === undefined || end.over || end.other === undefined) return;
        for (const buffer of effect.buffers) if (buffer.length > 0) end.other.arriving.push(buffer);
        return;
      case 'close':
        if (end === undefined || end.over) return;
        end.over = true;
        if (end.other !== undefined) end.other.closing = true;
        return;
      case 'hand-over':
        process.handedOver.push(effect.bytes);
    }
  }

  #newLink(): number {
    this.#nextLink += 2;
    return this.#nextLink;
  }

  /** Opens a connection from a non-member. */
  stranger(to: WiredProcess): Stranger {
    return new Stranger(this, to, this.#newLink());
  }
}

/** A stream whose other end the test controls. */
export class Stranger {
  readonly link: number;
  readonly #network: WiredNetwork;
  readonly #to: WiredProcess;
  readonly #own: End;

  constructor(network: WiredNetwork, to: WiredProcess, link: number) {
    this.link = link;
    this.#network = network;
    this.#to = to;
    const end = newEnd(to, link);
    this.#own = newEnd(to, -link);
    this.#own.other = end;
    end.other = this.#own;
    to.ends.set(link, end);
    to.peers.handle({ type: 'link-accepted', link, certifiedNames: undefined });
    to.run();
  }

  say(bytes: Uint8Array): void {
    this.#to.peers.handle({ type: 'link-received', link: this.link, bytes: bytes.slice() });
    this.#to.run();
    this.#network.settle();
  }

  /** All bytes received so far. */
  get heard(): Uint8Array {
    const { arriving } = this.#own;
    const all = new Uint8Array(arriving.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const bytes of arriving) {
      all.set(bytes, at);
      at += bytes.length;
    }
    return all;
  }

  /** Whether the stream was closed by the other side. */
  get closed(): boolean {
    return this.#own.closing;
  }
}

function newEnd(process: WiredProcess, link: number): End {
  return {
    process,
    link,
    other: undefined,
    arriving: [],
    closing: false,
    over: false,
    mute: false,
  };
}

/** Starts members 1 … `count` of one cluster at addresses `m1:1` …, all known to each other. */
export function startMembers(
  network: WiredNetwork,
  count: number,
  options: (member: number) => ProcessOptions = () => ({}),
): WiredProcess[] {
  const ids = Array.from({ length: count }, (_, at) => at + 1);
  const made = ids.map((member) => network.start(`m${member}:1`, { member, ...options(member) }));
  for (const process of made) process.peers.setPeers(recordsOf(ids));
  return made;
}

/** Membership records for members at `m1:1` … */
export function recordsOf(
  members: readonly number[],
  changes: Readonly<Record<number, Partial<PeerRecord>>> = {},
): ReadonlyMap<number, PeerRecord> {
  return new Map(
    members.map((member) => [
      member,
      {
        name: `m${member}`,
        address: `m${member}:1`,
        incarnation: 1000 + member,
        removed: false,
        ...changes[member],
      },
    ]),
  );
}
