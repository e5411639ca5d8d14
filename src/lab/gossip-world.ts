/**
 * An in-memory network of gossip members, with virtual time, seeded delays and losses, partitions,
 * pauses, crashes and restarts. It drives the production gossip core exactly as a real driver must,
 * about a thousand times faster. The same seed gives the same run.
 */
import { SeededRandom } from '../base/seeded-random.ts';
import type { Patterns } from '../ports/patterns.ts';
import type {
  Address,
  GossipCommand,
  GossipEffect,
  GossipInput,
  GossipOptions,
  StreamId,
} from '../swim/api.ts';
import { GossipCore } from '../swim/gossip-core.ts';
import { addressKey } from '../swim/member-table.ts';
import { lanSettings } from '../swim/presets.ts';
import type { GossipSettings } from '../swim/settings.ts';
import { type Timer, Timers } from '../swim/timers.ts';

/** The polling interval for conditions, in virtual time. */
const pollIntervalMs = 20;
/**
 * How many inputs are buffered for a paused process. Further input is dropped, as an OS would do.
 */
const backlogMax = 1_000;

export interface WorldOptions {
  readonly seed: number;
  /** The minimum and maximum packet latency. */
  readonly delayMs?: readonly [number, number];
  /** The fraction of packets that are lost. Streams are lossless. */
  readonly loss?: number;
  readonly settings?: GossipSettings;
  /** Compiles query filters. */
  readonly patterns: Patterns;
}

/** Called when a packet is sent. The returned callback runs just before its delivery or loss. */
export type PacketWatch = (
  from: WorldMember,
  to: WorldMember,
  bytes: Uint8Array,
) => (arrived: boolean) => void;

type MemberOptions = Omit<GossipOptions, 'nowMs' | 'random' | 'patterns'>;

/** A simulated gossip process. */
export class WorldMember {
  readonly name: string;
  readonly address: Address;
  readonly options: MemberOptions;
  /** Undefined while the process is down. */
  core: GossipCore | undefined;
  paused = false;
  /** The process runs, but its network traffic is held back in both directions. */
  clogged = false;
  /** The partition. Members on different sides cannot reach each other. */
  side = 0;
  /** Every output that the gossip core addressed to the application, in order. */
  readonly seen: GossipEffect[] = [];
  wakeTimer: Timer | undefined;
  /** Input that arrived while the process was paused or its traffic was held back. */
  backlog: GossipInput[] = [];
  /** Output that was queued while the member's traffic was held back. */
  outbox: GossipEffect[] = [];
  lastAccepted: StreamId = -1;

  constructor(name: string, options: MemberOptions) {
    this.name = name;
    this.address = options.address;
    this.options = options;
  }

  /** This member's view of each member's status, by name. */
  statuses(): Map<string, string> {
    return new Map(this.core?.members().map((member) => [member.name, member.status]));
  }
}

/** One end of a connection. */
interface StreamEnd {
  readonly member: WorldMember;
  readonly stream: StreamId;
}

export class GossipWorld {
  readonly random: SeededRandom;
  readonly members: WorldMember[] = [];
  nowMs = 0;
  loss: number;
  delayMs: readonly [number, number];
  packets = 0;
  bytes = 0;
  /** Called for every output (effect) of every member's gossip core, before it is carried out. */
  observe: ((member: WorldMember, effect: GossipEffect) => void) | undefined;
  onPacket: PacketWatch | undefined;
  /** Whether to fill {@link WorldMember.seen}. Long runs can turn this off. */
  keepSeen = true;
  readonly #settings: GossipSettings;
  readonly #patterns: Patterns;
  readonly #timers = new Timers();
  readonly #byAddress = new Map<string, WorldMember>();
  readonly #byName = new Map<string, WorldMember>();
  /** The remote end of each stream, by member name and stream id. */
  readonly #streams = new Map<string, StreamEnd>();
  #request = 0;

  constructor(options: WorldOptions) {
    this.random = new SeededRandom(options.seed);
    this.loss = options.loss ?? 0;
    this.delayMs = options.delayMs ?? [0.2, 1];
    this.#settings = options.settings ?? lanSettings;
    this.#patterns = options.patterns;
  }

  /** Starts a member that has not joined any peers yet. */
  add(name: string, options: Partial<GossipOptions> = {}): WorldMember {
    const number = this.members.length + 1;
    const host = `10.${number >> 16}.${(number >> 8) & 255}.${number & 255}`;
    const address = options.address ?? { host, port: 7946 };
    const settings = options.settings ?? this.#settings;
    const member = new WorldMember(name, { ...options, name, address, settings });
    this.members.push(member);
    this.#byName.set(name, member);
    this.#byAddress.set(addressKey(address), member);
    this.start(member);
    return member;
  }

  member(name: string): WorldMember {
    return this.#byName.get(name)!;
  }

  /** The member of that name, if there is one. */
  find(name: string): WorldMember | undefined {
    return this.#byName.get(name);
  }

  /** Restarts a stopped member with no state other than `options`. */
  start(member: WorldMember, options: Partial<GossipOptions> = {}): void {
    const random = this.random.fork();
    const environment = { random, patterns: this.#patterns, nowMs: this.nowMs };
    member.core = new GossipCore({ ...member.options, ...options, ...environment });
    member.paused = false;
    member.backlog = [];
    this.#byAddress.set(addressKey(member.address), member);
    this.#applyEffects(member, member.core.handle({ type: 'wake' }, this.nowMs));
  }

  /** Stops a member without notifying its peers. */
  crash(member: WorldMember): void {
    member.core = undefined;
    member.wakeTimer?.cancel();
    member.wakeTimer = undefined;
    for (const [key, end] of this.#streams) {
      if (key.startsWith(`${member.name} `)) this.#closeRemoteEnd(end);
    }
  }

  pause(member: WorldMember): void {
    member.paused = true;
    member.wakeTimer?.cancel();
    member.wakeTimer = undefined;
  }

  /** Resumes a member: overdue timers fire first, then buffered input is delivered. */
  resume(member: WorldMember): void {
    if (!member.paused) return;
    member.paused = false;
    if (member.core === undefined) return;
    this.input(member, { type: 'wake' });
    const { backlog } = member;
    member.backlog = [];
    for (const input of backlog) this.input(member, input);
  }

  /** Holds back a member's traffic in both directions while its timers keep running. */
  clog(member: WorldMember): void {
    member.clogged = true;
  }

  unclog(member: WorldMember): void {
    if (!member.clogged) return;
    member.clogged = false;
    const { outbox, backlog } = member;
    member.outbox = [];
    member.backlog = [];
    if (member.core === undefined) return;
    for (const effect of outbox) this.#transmit(member, effect);
    for (const input of backlog) this.input(member, input);
  }

  /** Partitions the network. Unlisted members stay on side 0. */
  partition(...sides: readonly (readonly WorldMember[])[]): void {
    this.heal();
    for (const [index, side] of sides.entries()) for (const member of side) member.side = index + 1;
  }

  heal(): void {
    for (const member of this.members) member.side = 0;
  }

  command(member: WorldMember, command: GossipCommand): void {
    this.input(member, command);
  }

  /** Returns an unused request id. */
  nextRequest(): number {
    return ++this.#request;
  }

  join(member: WorldMember, ...others: readonly WorldMember[]): number {
    const request = this.nextRequest();
    const addresses = others.map(({ address }) => address);
    this.command(member, { type: 'join', request, addresses });
    return request;
  }

  /** Joins every member to the first. */
  joinAll(): void {
    for (const member of this.members.slice(1)) this.join(member, this.members[0]!);
  }

  /** Delivers an input to a member, or buffers it if the member is paused or clogged. */
  input(member: WorldMember, input: GossipInput): void {
    if (member.core === undefined) return;
    if (member.paused || (member.clogged && isFromNetwork(input))) {
      if (member.backlog.length < backlogMax) member.backlog.push(input);
      return;
    }
    this.#applyEffects(member, member.core.handle(input, this.nowMs));
  }

  /** Schedules an action at a virtual time. */
  at(atMs: number, action: () => void): Timer {
    return this.#timers.at(atMs, action);
  }

  run(durationMs: number): void {
    this.runUntil(() => false, durationMs);
  }

  /** Runs until `condition` holds, for at most `limitMs`. Returns whether it holds. */
  runUntil(condition: () => boolean, limitMs: number): boolean {
    const endMs = this.nowMs + limitMs;
    let nextPollMs = this.nowMs;
    for (;;) {
      // Checking the condition after every step would cost more than the steps.
      if (this.nowMs >= nextPollMs) {
        if (condition()) return true;
        nextPollMs = this.nowMs + pollIntervalMs;
      }
      const nextMs = this.#timers.nextAtMs;
      if (nextMs > endMs) break;
      this.nowMs = Math.max(this.nowMs, nextMs);
      this.#timers.run(this.nowMs);
    }
    this.nowMs = endMs;
    return condition();
  }

  /** Whether every running member sees exactly the running members as alive. */
  agree(): boolean {
    const running = this.members.filter(({ core }) => core !== undefined);
    return running.every((member) => {
      const alive = member.core!.members().filter(({ status }) => status === 'alive');
      return (
        alive.length === running.length &&
        alive.every(({ name }) => this.member(name).core !== undefined)
      );
    });
  }

  #applyEffects(member: WorldMember, effects: readonly GossipEffect[]): void {
    for (const effect of effects) {
      this.observe?.(member, effect);
      if (!isForNetwork(effect)) {
        if (this.keepSeen) member.seen.push(effect);
      } else if (!member.clogged) this.#transmit(member, effect);
      else if (member.outbox.length < backlogMax) member.outbox.push(effect);
    }
    this.#scheduleWake(member);
  }

  #transmit(member: WorldMember, effect: GossipEffect): void {
    if (effect.type === 'send-packet') this.#sendPacket(member, effect.to, effect.bytes);
    else if (effect.type === 'open-stream') this.#openStream(member, effect);
    else if (effect.type === 'write-stream') this.#write(member, effect.stream, effect.bytes);
    else if (effect.type === 'close-stream') this.#close(member, effect.stream);
  }

  #scheduleWake(member: WorldMember): void {
    const atMs = Math.max(this.nowMs, member.core!.wakeAtMs);
    if (member.wakeTimer !== undefined && member.wakeTimer.atMs <= atMs) return;
    member.wakeTimer?.cancel();
    if (atMs === Number.POSITIVE_INFINITY) return;
    member.wakeTimer = this.#timers.at(atMs, () => {
      member.wakeTimer = undefined;
      this.input(member, { type: 'wake' });
    });
  }

  #delay(): number {
    const [min, max] = this.delayMs;
    return min + (max - min) * this.random.fraction();
  }

  #sendPacket(member: WorldMember, to: Address, bytes: Uint8Array): void {
    this.packets++;
    this.bytes += bytes.length;
    const target = this.#byAddress.get(addressKey(to));
    if (target === undefined) return;
    const ended = this.onPacket?.(member, target, bytes);
    if (target.side !== member.side || this.random.fraction() < this.loss) {
      if (ended !== undefined) this.#timers.at(this.nowMs + this.delayMs[1], () => ended(false));
      return;
    }
    const from = member.address;
    this.#timers.at(this.nowMs + this.#delay(), () => {
      const arrives = target.side === member.side && target.core !== undefined;
      ended?.(arrives);
      if (arrives) this.input(target, { type: 'packet', from, bytes });
    });
  }

  #openStream(member: WorldMember, effect: GossipEffect & { type: 'open-stream' }): void {
    const target = this.#byAddress.get(addressKey(effect.to));
    const delayMs = this.#delay();
    this.#timers.at(this.nowMs + delayMs * 2, () => {
      // There is no response across a partition, so the core times out.
      if (target !== undefined && target.side !== member.side) return;
      if (target?.core === undefined) {
        this.input(member, {
          type: 'stream-closed',
          stream: effect.stream,
          error: 'connection refused',
        });
        return;
      }
      target.lastAccepted += 2;
      const stream = target.lastAccepted;
      this.#streams.set(`${member.name} ${effect.stream}`, { member: target, stream });
      this.#streams.set(`${target.name} ${stream}`, { member, stream: effect.stream });
      this.input(target, { type: 'stream-accepted', stream, from: member.address });
      this.#write(member, effect.stream, effect.bytes);
    });
  }

  #write(member: WorldMember, stream: StreamId, bytes: Uint8Array): void {
    const other = this.#streams.get(`${member.name} ${stream}`);
    if (other === undefined) return;
    this.packets++;
    this.bytes += bytes.length;
    this.#timers.at(this.nowMs + this.#delay(), () => {
      if (other.member.side !== member.side) return;
      this.input(other.member, { type: 'stream-data', stream: other.stream, bytes });
    });
  }

  #close(member: WorldMember, stream: StreamId): void {
    const key = `${member.name} ${stream}`;
    const other = this.#streams.get(key);
    if (other === undefined) return;
    this.#streams.delete(key);
    // Wait twice the maximum latency, so that all written data arrives first.
    this.#timers.at(this.nowMs + this.delayMs[1] * 2, () => this.#closeRemoteEnd(other));
  }

  #closeRemoteEnd(other: StreamEnd): void {
    this.#streams.delete(`${other.member.name} ${other.stream}`);
    this.input(other.member, { type: 'stream-closed', stream: other.stream });
  }
}

function isForNetwork(effect: GossipEffect): boolean {
  return effect.type === 'send-packet' || effect.type.endsWith('-stream');
}

function isFromNetwork(input: GossipInput): boolean {
  return input.type === 'packet' || input.type.startsWith('stream-');
}
