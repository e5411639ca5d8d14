/**
 * SWIM's member records, indexed by name and in a shuffled list for round-robin probing and random
 * selection. Dead members stay in the list while they receive gossip, and in the index for longer
 * so that stale state cannot revive them (memberlist #312).
 *
 * Invariants: every record on the list is known by name; `living` counts alive and suspect.
 */
import type { Random } from '../ports/random.ts';
import type { Address } from './api.ts';
import type { Suspicion } from './suspicion.ts';
import type { Timer } from './timers.ts';
import type { WireState } from './wire/messages.ts';

/** SWIM's state for one member. */
export interface MemberRecord {
  readonly name: string;
  address: Address;
  /** Whether the member announces its IPv4 address in 16 bytes. */
  isMapped?: boolean;
  meta: Uint8Array;
  versions: Uint8Array;
  /** Orders the member's announcements. Only the member itself increments it. */
  incarnation: number;
  /** Change only through the table, which maintains the counts. */
  readonly state: WireState;
  stateChangeMs: number;
  /** Present exactly while the state is `suspect`. */
  suspicion: Suspicion | undefined;
  suspicionTimer: Timer | undefined;
}

/** Returns a map key for an address. */
export function addressKey(address: Address): string {
  return `${address.host} ${address.port}`;
}

export function sameAddress(a: Address, b: Address): boolean {
  return a.port === b.port && a.host === b.host;
}

/** Whether a member is dead or has left. Such members are not probed or queried. */
export function isGone(record: MemberRecord): boolean {
  return record.state === 'dead' || record.state === 'left';
}

export class MemberTable {
  readonly #random: Random;
  readonly #byName = new Map<string, MemberRecord>();
  readonly #list: MemberRecord[] = [];
  /** The number of records per address, to check that a destination belongs to a member. */
  readonly #addresses = new Map<string, number>();
  #living = 0;
  #probeIndex = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** The number of known members, including dead ones. */
  get size(): number {
    return this.#byName.size;
  }

  /** The number of alive or suspect members, including this one. */
  get living(): number {
    return this.#living;
  }

  get(name: string): MemberRecord | undefined {
    return this.#byName.get(name);
  }

  all(): IterableIterator<MemberRecord> {
    return this.#byName.values();
  }

  /** Whether any known member advertises this address. */
  knowsAddress(address: Address): boolean {
    return this.#addresses.has(addressKey(address));
  }

  /** Inserts a member at a random list position, so that members probe it at different times. */
  add(fields: Omit<MemberRecord, 'suspicion' | 'suspicionTimer'>): MemberRecord {
    const record: MemberRecord = { ...fields, suspicion: undefined, suspicionTimer: undefined };
    this.#byName.set(record.name, record);
    this.#countAddress(record.address, 1);
    if (!isGone(record)) this.#living++;
    this.#enlist(record);
    return record;
  }

  setState(record: MemberRecord, state: WireState, nowMs: number): void {
    const wasGone = isGone(record);
    (record as { state: WireState }).state = state;
    record.stateChangeMs = nowMs;
    if (wasGone === isGone(record)) return;
    this.#living += wasGone ? 1 : -1;
    // Put a revived member back on the probe list if it was already removed.
    if (wasGone && !this.#list.includes(record)) this.#enlist(record);
  }

  setAddress(record: MemberRecord, address: Address): void {
    if (sameAddress(record.address, address)) return;
    this.#countAddress(record.address, -1);
    record.address = address;
    this.#countAddress(address, 1);
  }

  remove(record: MemberRecord): void {
    if (!this.#byName.delete(record.name)) return;
    record.suspicionTimer?.cancel();
    this.#countAddress(record.address, -1);
    if (!isGone(record)) this.#living--;
    const place = this.#list.indexOf(record);
    if (place >= 0) this.#delist(place);
  }

  /**
   * Returns the next member, in round-robin order, that satisfies `wanted`, or `undefined`. After
   * each pass the list is shuffled and members that fail `keep` are removed. Wrapping around does
   * not consume a tick. In memberlist it does, so in a two-member cluster each is probed only every
   * other interval.
   */
  nextToProbe(
    wanted: (record: MemberRecord) => boolean,
    keep: (record: MemberRecord) => boolean,
  ): MemberRecord | undefined {
    const list = this.#list;
    let wrapped = false;
    for (;;) {
      if (this.#probeIndex >= list.length) {
        if (wrapped) return undefined;
        wrapped = true;
        this.#startTurn(keep);
        continue;
      }
      const record = list[this.#probeIndex++]!;
      if (wanted(record)) return record;
    }
  }

  /** Picks up to `count` distinct random members that satisfy `wanted`. */
  pick(count: number, wanted: (record: MemberRecord) => boolean): MemberRecord[] {
    const list = this.#list;
    const picked: MemberRecord[] = [];
    if (list.length === 0) return picked;
    // Random sampling is fast when most members match. A scan finds any that it missed.
    for (let tries = 0; tries < count * 4 && picked.length < count; tries++) {
      const record = list[this.#random.below(list.length)]!;
      if (!picked.includes(record) && wanted(record)) picked.push(record);
    }
    if (picked.length < count) {
      const start = this.#random.below(list.length);
      for (let step = 0; step < list.length && picked.length < count; step++) {
        const record = list[(start + step) % list.length]!;
        if (!picked.includes(record) && wanted(record)) picked.push(record);
      }
    }
    return picked;
  }

  #startTurn(keep: (record: MemberRecord) => boolean): void {
    const list = this.#list;
    let kept = 0;
    for (const record of list) if (keep(record)) list[kept++] = record;
    list.length = kept;
    for (let last = list.length - 1; last > 0; last--)
      this.#swap(last, this.#random.below(last + 1));
    this.#probeIndex = 0;
  }

  #enlist(record: MemberRecord): void {
    this.#list.push(record);
    const last = this.#list.length - 1;
    this.#swap(last, this.#random.below(last + 1));
  }

  #delist(place: number): void {
    this.#list.splice(place, 1);
    if (place < this.#probeIndex) this.#probeIndex--;
  }

  #swap(a: number, b: number): void {
    const list = this.#list;
    const record = list[a]!;
    list[a] = list[b]!;
    list[b] = record;
  }

  #countAddress(address: Address, by: number): void {
    const key = addressKey(address);
    const count = (this.#addresses.get(key) ?? 0) + by;
    if (count > 0) this.#addresses.set(key, count);
    else this.#addresses.delete(key);
  }
}
