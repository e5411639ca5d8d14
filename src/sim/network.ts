/**
 * The simulated network: reachability, latency and faults, per direction. A cut link drops packets
 * and a clogged link delays them. Streams retransmit, so they wait in both cases until they time
 * out.
 */

import { assert } from '../base/assert.ts';
import { kindsOf, readOptions } from '../base/known-options.ts';
import type { Random } from '../ports/random.ts';
import type { RangeMs } from './disk-faults.ts';
import type { Scheduler } from './scheduler.ts';
import type { SimProcess } from './sim-process.ts';

/** The faults of a one-way link. Probabilities are per packet or stream chunk, from 0 to 1. */
export interface LinkFaults {
  /** The one-way latency. */
  readonly delayMs: RangeMs;
  /** The probability of an extra delay of `slowMs`, which reorders packets. */
  readonly slowChance: number;
  readonly slowMs: RangeMs;
  /** The probability that a packet is lost, or a stream chunk is delayed by retransmission. */
  readonly lossChance: number;
  /** The probability that a packet is duplicated. */
  readonly duplicateChance: number;
  /** The probability of a bit flip. TCP's checksum detects most, but not all. */
  readonly flipChance: number;
  /** The probability that a stream is reset when a chunk is sent. */
  readonly resetChance: number;
}

/** A fast, lossless network. */
export const healthyLink: LinkFaults = {
  delayMs: [0.05, 0.3],
  slowChance: 0,
  slowMs: [0, 0],
  lossChance: 0,
  duplicateChance: 0,
  flipChance: 0,
  resetChance: 0,
};

export const linkFaultNames = kindsOf(healthyLink);

/** The initial and maximum retransmission delay. */
export const retransmitMs: RangeMs = [200, 3_000];

/** How long a stream may go without a response before it times out. */
export const streamTimeoutMs = 20_000;

/** The size of the shared buffer from which small copies are allocated. */
const slabBytes = 64 * 1024;

/** How many packets a clogged link buffers in one direction. Further ones are dropped. */
const cloggedMax = 10_000;

/** A node as the network sees it. */
export interface Host {
  readonly name: string;
  /** Its IP address. It is also reachable from itself at `127.0.0.1`. */
  readonly ip: string;
  /** The process that runs on it; `null` while the machine is off. */
  readonly process: SimProcess | null;
}

/** The state of a one-way link. */
export type LinkState = 'whole' | 'slow' | 'cut';

interface Link {
  cut: boolean;
  clogged: boolean;
  faults: Partial<LinkFaults> | null;
  /** Deliveries that are held back until the link is no longer clogged. */
  waiting: (() => void)[];
}

/** A stream that the network can reset. */
export interface Breakable {
  readonly hosts: readonly [Host, Host];
  reset(): void;
}

/** The network between the nodes of a simulated world. */
export class SimNetwork {
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** A multiplier for all network latencies. */
  readonly slowness: number;
  /** Called when the state of a link changes. */
  onLink: ((from: string, to: string, state: LinkState) => void) | undefined;
  readonly #hosts = new Map<string, Host>();
  /** A lookup cache. A node's address may have changed since. */
  readonly #hostOfIp = new Map<string, Host>();
  readonly #links = new Map<string, Map<string, Link>>();
  readonly #streams = new Set<Breakable>();
  #faults: LinkFaults;
  #nextIp = 1;
  #slab = new ArrayBuffer(slabBytes);
  #slabUsed = 0;

  constructor(scheduler: Scheduler, faults: Partial<LinkFaults> = {}, slowness = 1) {
    this.scheduler = scheduler;
    this.slowness = slowness;
    this.random = scheduler.randomFor('network');
    this.#faults = { ...healthyLink, ...faults };
  }

  // The methods below inject faults, for tests and fault schedules.

  /** Changes the faults of all links. Overrides from {@link setLink} still apply. */
  setFaults(faults: Partial<LinkFaults>): void {
    this.#faults = { ...this.#faults, ...readOptions(faults, linkFaultNames) };
  }

  /** Overrides the faults of a one-way link; `null` removes the override. */
  setLink(from: string, to: string, faults: Partial<LinkFaults> | null): void {
    faults &&= readOptions(faults, linkFaultNames);
    this.#change(from, to, (link) => {
      link.faults = faults;
    });
  }

  /** Partitions two sets of nodes from each other, in one or both directions. */
  partition(
    groupA: readonly string[],
    groupB: readonly string[],
    options: { readonly oneWay?: boolean } = {},
  ): void {
    options = readOptions(options, { oneWay: 'boolean' });
    for (const a of groupA) {
      for (const b of groupB) {
        if (a === b) continue;
        this.cut(a, b);
        if (!options.oneWay) this.cut(b, a);
      }
    }
  }

  /** Blocks all traffic from one node to another. */
  cut(from: string, to: string): void {
    this.#change(from, to, (link) => {
      link.cut = true;
    });
  }

  /** Buffers traffic from one node to another until the link heals. */
  clog(from: string, to: string): void {
    this.#change(from, to, (link) => {
      link.clogged = true;
    });
  }

  /** Restores all cut and clogged links, or only those between the given nodes. */
  heal(among?: readonly string[]): void {
    for (const [from, links] of this.#links) {
      if (among !== undefined && !among.includes(from)) continue;
      for (const [to, link] of links) {
        if (among !== undefined && !among.includes(to)) continue;
        if (!link.cut && !link.clogged) continue;
        this.#change(from, to, () => {
          link.cut = false;
          link.clogged = false;
        });
        const { waiting } = link;
        link.waiting = [];
        for (const deliver of waiting) deliver();
      }
    }
  }

  /** Resets all streams between two nodes and notifies both ends. */
  reset(a: string, b: string): void {
    for (const stream of [...this.#streams]) {
      const [x, y] = stream.hosts;
      if ((x.name === a && y.name === b) || (x.name === b && y.name === a)) stream.reset();
    }
  }

  /** The maximum one-way latency without faults. */
  get usualWayMs(): number {
    return this.#faults.delayMs[1] * this.slowness;
  }

  /** Whether traffic currently passes from one node to the other. */
  reaches(from: string, to: string): boolean {
    const link = this.#links.get(from)?.get(to);
    return link === undefined || !(link.cut || link.clogged);
  }

  // The methods below are called by simulated nodes and their sockets.

  /** Allocates an unused IP address. */
  freshIp(): string {
    const number = this.#nextIp++;
    return `10.${(number >> 16) & 255}.${(number >> 8) & 255}.${number & 255}`;
  }

  addHost(host: Host): void {
    assert(!this.#hosts.has(host.name), () => `duplicate node name ${host.name}`);
    this.#hosts.set(host.name, host);
  }

  /** Returns the node that `from` reaches at `ip`. */
  hostAt(from: Host, ip: string): Host | undefined {
    if (isLoopback(ip)) return from;
    const known = this.#hostOfIp.get(ip);
    if (known?.ip === ip) return known;
    for (const host of this.#hosts.values()) {
      if (host.ip !== ip) continue;
      this.#hostOfIp.set(ip, host);
      return host;
    }
    return undefined;
  }

  /** Resolves a name or address to zero or more IP addresses. */
  resolve(name: string): readonly string[] {
    if (isIp(name)) return [name];
    if (name === 'localhost') return ['127.0.0.1'];
    const host = this.#hosts.get(name);
    return host === undefined ? [] : [host.ip];
  }

  isCut(from: Host, to: Host): boolean {
    return this.#links.get(from.name)?.get(to.name)?.cut ?? false;
  }

  /**
   * Returns whether a link is clogged. If so, `go` is called when it heals, or dropped if the
   * link's queue is full.
   */
  waitForClog(from: Host, to: Host, go: () => void): boolean {
    const link = this.#links.get(from.name)?.get(to.name);
    if (link === undefined || !link.clogged) return false;
    if (link.waiting.length < cloggedMax) link.waiting.push(go);
    return true;
  }

  faultsBetween(from: Host, to: Host): LinkFaults {
    const link = this.#links.get(from.name)?.get(to.name);
    if (link === undefined || link.faults === null) return this.#faults;
    return { ...this.#faults, ...link.faults };
  }

  /** Samples the latency of one transmission. */
  delayMs(faults: LinkFaults): number {
    const { delayMs, slowChance, slowMs } = faults;
    const baseMs = sample(delayMs, this.random) * this.slowness;
    return this.happens(slowChance) ? baseMs + sample(slowMs, this.random) : baseMs;
  }

  happens(chance: number): boolean {
    return chance > 0 && this.random.fraction() < chance;
  }

  /** Copies bytes for delivery, with random corruption according to `faults`. */
  deliver(bytes: Uint8Array, faults: LinkFaults): Uint8Array {
    const copy = this.#copy(bytes);
    if (copy.length > 0 && this.happens(faults.flipChance)) {
      copy[this.random.below(copy.length)]! ^= 1 << this.random.below(8);
    }
    return copy;
  }

  /**
   * Copies into a slice of a shared buffer, as Node does. This is cheaper than a buffer per copy,
   * and exposes code that mistakes `bytes.buffer` for the bytes.
   */
  #copy(bytes: Uint8Array): Uint8Array {
    if (bytes.length > slabBytes / 8) return bytes.slice();
    if (this.#slabUsed + bytes.length > slabBytes) {
      this.#slab = new ArrayBuffer(slabBytes);
      this.#slabUsed = 0;
    }
    const copy = new Uint8Array(this.#slab, this.#slabUsed, bytes.length);
    this.#slabUsed += bytes.length;
    copy.set(bytes);
    return copy;
  }

  streamOpened(stream: Breakable): void {
    this.#streams.add(stream);
  }

  streamClosed(stream: Breakable): void {
    this.#streams.delete(stream);
  }

  #change(from: string, to: string, change: (link: Link) => void): void {
    const link = this.#link(from, to);
    const before = stateOf(link);
    change(link);
    const after = stateOf(link);
    if (after !== before) this.onLink?.(from, to, after);
  }

  #link(from: string, to: string): Link {
    const links = this.#links.getOrInsertComputed(from, () => new Map());
    return links.getOrInsertComputed(to, () => ({
      cut: false,
      clogged: false,
      faults: null,
      waiting: [],
    }));
  }
}

function stateOf({ cut, clogged, faults }: Link): LinkState {
  if (cut) return 'cut';
  return clogged || faults !== null ? 'slow' : 'whole';
}

/** Whether a host is written as an IP address. */
export function isIp(host: string): boolean {
  return /^\d{1,3}(\.\d{1,3}){3}$/.test(host) || host.includes(':');
}

/** Whether an address is a loopback address. */
export function isLoopback(ip: string): boolean {
  return ip.startsWith('127.') || ip === '::1';
}

/** Whether an address is the wildcard address. */
export function isAny(ip: string): boolean {
  return ip === '0.0.0.0' || ip === '::';
}

function sample([from, to]: RangeMs, random: Random): number {
  return from + (to - from) * random.fraction();
}
