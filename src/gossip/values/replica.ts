/**
 * One member's replica of the shared values, without I/O. It consumes and produces messages, and
 * the driver owns the timers and network.
 *
 * Two mechanisms, as in "Epidemic Algorithms for Replicated Database Maintenance" (Demers and
 * others, 1987). Rumours: {@link ValuesReplica.gossip} sends fresh entries to a few members at each
 * interval. Anti-entropy: {@link ValuesReplica.compare} compares hashes with one member and
 * exchanges what differs, in both directions, so that whatever rumours missed is repaired.
 *
 * Invariant: while clocks are right, the store's contents depend only on the set of entries received.
 */
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Random } from '../../ports/random.ts';
import { Broadcasts } from './broadcasts.ts';
import { compareEntries, type Entry, type EntryKey, encodeEntry, idOf, writerOf } from './entry.ts';
import {
  decodeMessage,
  encodeMessage,
  type Report,
  reportRoundMin,
  type Signed,
  type Standing,
  type ValuesMessage,
  type VersionedKey,
} from './message.ts';
import { compareTimestamps, HybridClock } from './timestamp.ts';
import {
  bucketCount,
  type Clocks,
  type StoreLimits,
  summaryOf,
  ValueTable,
} from './value-table.ts';

/** Receiving more entries than this at once counts as catching up, so they are not re-gossiped. */
const newsMax = 64;

/** Replies to earlier rounds than the last so many no longer complete a comparison. */
const openRoundsMax = 4_096;

/** The options and dependencies of a {@link ValuesReplica}. */
export interface ReplicaOptions extends StoreLimits {
  /** This member's name, unique in the cluster. */
  readonly name: string;
  readonly random: Random;
  readonly clock: Clocks;
  /** How far ahead of this member's clock an entry's timestamp may be, in milliseconds. */
  readonly driftMaxMs: number;
  /** The largest message that goes into a packet; larger ones need a stream. */
  readonly packetBytesMax: number;
  /** How many members receive recent entries at each interval. */
  readonly fanout: number;
  /** The multiplier for how many times an entry is sent. */
  readonly retransmitMult: number;
  /** Returns the other live members that share values. */
  readonly peers: () => readonly string[];
  /** Whether this member is still joining the cluster. */
  readonly isJoining: () => boolean;
  /** Called for every local or remote change, after it is stored. */
  readonly onChange: (entry: Entry, previous: Entry | undefined) => void;
  /**
   * Called when anti-entropy with `peer` is complete, so this member has everything that `peer`
   * had.
   */
  readonly onCompared: (comparison: Comparison) => void;
  /** Called once for each entry of this member's that cannot reach `peer`. */
  readonly onRejected: (rejection: Rejection, peer: string, entries: readonly Entry[]) => void;
}

/** The result of anti-entropy with one member. */
export interface Comparison {
  readonly peer: string;
  readonly round: number;
  /** Whether the peer was synced from the start of the round. */
  readonly isSynced: boolean;
  /** Its report at the end of the round. */
  readonly report: Report | undefined;
  /** The keys for which it had an older entry, or none. */
  readonly wanted: readonly EntryKey[];
}

/**
 * Why a peer does not take an entry: it is `full`, the entry is `ahead` of its clock, or it has one
 * that is ahead of ours, which leaves ours `behind`. A `redated` entry was ahead of both clocks.
 */
export type Rejection = 'full' | 'ahead' | 'behind' | 'redated';

/** A message to a member, to be sent by packet or by stream according to its size. */
export interface Outgoing {
  readonly to: string;
  readonly bytes: Uint8Array;
}

type Exchange = Extract<ValuesMessage, { type: 'exchange' }>;

/** Error counters for metrics and warnings. */
export interface ReplicaCounts {
  /** Messages that could not be decoded. */
  malformed: number;
  /** Entries rejected because their timestamp is too far ahead of the local clock. */
  fromTheFuture: number;
  /** Entries rejected because the store is full. */
  overLimit: number;
}

/** One member's replica of the shared values. */
export class ValuesReplica {
  readonly table: ValueTable;
  readonly counts: ReplicaCounts = { malformed: 0, fromTheFuture: 0, overLimit: 0 };
  standing: Standing = 'starting';
  readonly #options: ReplicaOptions;
  readonly #clock: HybridClock;
  readonly #broadcasts = new Broadcasts();
  /** The entries written here that no warning has named. */
  readonly #unreported = new WeakSet<Entry>();
  /** The recent rounds whose peer was synced when it sent its hashes. */
  readonly #syncedRounds = new Set<number>();
  readonly #firstRound: number;
  #round: number;

  constructor(options: ReplicaOptions) {
    this.#options = options;
    this.table = new ValueTable(options, options.clock);
    this.#clock = new HybridClock({
      writer: writerOf(options.name),
      wallMs: () => options.clock.wallMs(),
      driftMaxMs: options.driftMaxMs,
    });
    // Start at a random round id, so that a late response to a previous process does not match.
    this.#firstRound = reportRoundMin + options.random.uint32();
    this.#round = this.#firstRound;
  }

  /** The id of the last anti-entropy round that this member started. Ids increase. */
  get round(): number {
    return this.#round;
  }

  /** The number of entries still being gossiped. */
  get spreading(): number {
    return this.#broadcasts.size;
  }

  /**
   * Writes a value, or deletes it if `value` is undefined, and starts gossiping it. Throws
   * `gossip-values-full` without changing anything.
   */
  write(key: EntryKey, value: Uint8Array | undefined): void {
    const previous = this.table.get(key);
    const { collection, key: name } = key;
    const entry = {
      collection,
      key: name,
      timestamp: this.#clock.next(previous?.timestamp),
      value,
    };
    assert(
      previous === undefined || compareTimestamps(previous.timestamp, entry.timestamp) < 0,
      'a write must be newer than the entry it replaces',
    );
    this.table.put(entry);
    this.#unreported.add(entry);
    this.#broadcasts.add(entry);
    this.#options.onChange(entry, previous);
  }

  /** Processes a message and returns the replies. A malformed message is counted and dropped. */
  receive(bytes: Uint8Array): Outgoing[] {
    let signed: Signed;
    try {
      signed = decodeMessage(bytes);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.counts.malformed++;
      return [];
    }
    return this.#answer(signed);
  }

  /** Returns messages with recent entries for a few members. Call it at every gossip interval. */
  gossip(): Outgoing[] {
    if (this.#broadcasts.size === 0) return [];
    const peers = this.#options.peers();
    const sendsMax =
      this.#options.retransmitMult * Math.max(1, Math.ceil(Math.log10(peers.length + 2)));
    const room = this.#options.packetBytesMax - this.#options.name.length * 4;
    const outgoing: Outgoing[] = [];
    for (const peer of this.#sample(peers, this.#options.fanout)) {
      const entries = this.#broadcasts.take(room, sendsMax);
      if (entries.length > 0) outgoing.push(this.#to(peer, { type: 'delta', entries }));
    }
    return outgoing;
  }

  /** Starts anti-entropy with `peer`, or with a random member. Call it periodically. */
  compare(peer?: string): Outgoing[] {
    const chosen = peer ?? this.#sample(this.#options.peers(), 1)[0];
    if (chosen === undefined) return [];
    this.#round++;
    this.#syncedRounds.delete(this.#round - openRoundsMax);
    const hash = summaryOf(this.table.bucketHashes());
    return [this.#to(chosen, { type: 'summary', round: this.#round, hash })];
  }

  markSynced(): void {
    if (this.standing === 'starting') this.standing = 'synced';
  }

  /** Removes expired tombstones and returns their number. Call it periodically. */
  reap(): number {
    return this.table.reap();
  }

  #answer({ from, message }: Signed): Outgoing[] {
    switch (message.type) {
      case 'delta':
        this.#learn(from, message.entries);
        return [];
      case 'summary': {
        const hashes = this.table.bucketHashes();
        const { round } = message;
        const report = this.#report(round);
        if (summaryOf(hashes) === message.hash)
          return [this.#to(from, { type: 'same', round, report })];
        return [this.#to(from, { type: 'buckets', round, hashes, report })];
      }
      case 'same':
        this.#began(message);
        this.#compared(from, { ...message, wanted: [] });
        return [];
      case 'buckets':
        this.#began(message);
        return this.#listKeys(from, message.round, message.hashes);
      case 'keys':
        return this.#exchange(from, message);
      case 'exchange': {
        this.#learn(from, message.entries);
        const entries = this.#supply(from, message);
        this.#compared(from, message);
        return entries.length === 0 ? [] : [this.#to(from, { type: 'delta', entries })];
      }
    }
  }

  #report(round: number): Report | undefined {
    if (round < reportRoundMin) return undefined;
    const { standing, table } = this;
    return {
      standing,
      isJoining: this.#options.isJoining(),
      peerCount: this.#options.peers().length,
      acceptsUntilMs: this.#clock.acceptsUntilMs(),
      freeBytes: table.freeBytes,
    };
  }

  /** A round covers only the buckets that differed at its start, so a later standing proves nothing. */
  #began({ round, report }: Pick<Exchange, 'round' | 'report'>): void {
    if (this.#isOpen(round) && report?.standing === 'synced') this.#syncedRounds.add(round);
  }

  #isOpen(round: number): boolean {
    return round <= this.#round && round > Math.max(this.#firstRound, this.#round - openRoundsMax);
  }

  #compared(peer: string, { round, report, wanted }: Omit<Exchange, 'type' | 'entries'>): void {
    if (!this.#isOpen(round)) return;
    const isSynced = this.#syncedRounds.delete(round);
    if (isSynced) this.markSynced();
    this.#options.onCompared({ peer, round, isSynced, report, wanted });
  }

  /** Returns the entries that `peer` wants, and reports those that it will reject. */
  #supply(peer: string, { wanted, report }: Exchange): Entry[] {
    const entries = wanted.flatMap((key) => this.table.get(key) ?? []);
    const ownLimitMs = this.#clock.acceptsUntilMs();
    const { acceptsUntilMs = ownLimitMs, freeBytes = Number.POSITIVE_INFINITY } = report ?? {};
    // Only a second clock can tell whether ours was wrong then or is wrong now.
    const isMisdated = ({ timestamp }: Entry) =>
      timestamp.wallMs > Math.max(acceptsUntilMs, ownLimitMs);
    const isAhead = ({ timestamp }: Entry) => timestamp.wallMs > acceptsUntilMs;
    this.#rejected('redated', peer, entries.filter(isMisdated));
    this.#rejected('ahead', peer, entries.filter(isAhead));
    this.#rejected(
      'full',
      peer,
      entries.filter((entry) => encodeEntry(entry).length > freeBytes),
    );
    return entries.map((entry) => (isMisdated(entry) ? this.table.redate(entry) : entry));
  }

  /** Replies to `buckets` with the local keys and versions in the buckets that differ. */
  #listKeys(from: string, round: number, theirs: Uint32Array): Outgoing[] {
    const ours = this.table.bucketHashes();
    const buckets: number[] = [];
    for (let bucket = 0; bucket < bucketCount; bucket++) {
      const at = bucket * 2;
      if (ours[at] !== theirs[at] || ours[at + 1] !== theirs[at + 1]) buckets.push(bucket);
    }
    const keys: VersionedKey[] = [];
    for (const entry of this.table.entriesIn(new Set(buckets))) {
      const { collection, key, timestamp } = entry;
      keys.push({ collection, key, timestamp, hash: this.table.hashOf(entry) });
    }
    return [this.#to(from, { type: 'keys', round, buckets, keys })];
  }

  /** Replies to `keys` with the entries that are newer here and the keys that are newer there. */
  #exchange(from: string, message: Extract<ValuesMessage, { type: 'keys' }>): Outgoing[] {
    const theirs = new Map<string, VersionedKey>();
    for (const key of message.keys) theirs.set(idOf(key), key);
    const entries: Entry[] = [];
    const wanted: EntryKey[] = [];
    for (const entry of this.table.entriesIn(new Set(message.buckets))) {
      const id = idOf(entry);
      const their = theirs.get(id);
      theirs.delete(id);
      const order = their === undefined ? 1 : compareTimestamps(entry.timestamp, their.timestamp);
      // In the rare case that different entries have equal timestamps, each side sends its own, and
      // both pick the same winner.
      const torn = order === 0 && their?.hash !== this.table.hashOf(entry);
      if (order > 0 || torn) entries.push(entry);
      if (order < 0 || torn) wanted.push({ collection: entry.collection, key: entry.key });
    }
    for (const { collection, key } of theirs.values()) wanted.push({ collection, key });
    const { round } = message;
    return [
      this.#to(from, { type: 'exchange', round, entries, wanted, report: this.#report(round) }),
    ];
  }

  #learn(from: string, entries: readonly Entry[]): void {
    const overridden: Entry[] = [];
    for (const entry of entries) {
      const previous = this.table.get(entry);
      if (!this.#clock.witness(entry.timestamp)) {
        this.counts.fromTheFuture++;
        if (previous !== undefined && compareEntries(previous, entry) < 0)
          overridden.push(previous);
        continue;
      }
      const losesToSkew = previous !== undefined && this.#wasDatedBefore(previous, entry);
      const result = this.table.merge(entry);
      if (result === 'full') this.counts.overLimit++;
      if (result !== 'applied') continue;
      assert(
        previous === undefined || compareEntries(previous, entry) < 0,
        'a merged entry must be newer than the entry it replaces',
      );
      if (losesToSkew) overridden.push(previous);
      if (entries.length <= newsMax) this.#broadcasts.add(entry);
      this.#options.onChange(entry, previous);
    }
    this.#rejected('behind', from, overridden);
  }

  /** Whether we wrote `own` after `other`, but with a clock that has since proved far behind. */
  #wasDatedBefore(own: Entry, other: Entry): boolean {
    if (!this.#unreported.has(own)) return false;
    const writtenMs = this.table.storedWallMs(own);
    const wasBehind = writtenMs - own.timestamp.wallMs > this.#options.driftMaxMs;
    return wasBehind && other.timestamp.wallMs < writtenMs;
  }

  #rejected(rejection: Rejection, peer: string, entries: readonly Entry[]): void {
    const own = entries.filter((entry) => this.#unreported.delete(entry));
    if (own.length > 0) this.#options.onRejected(rejection, peer, own);
  }

  #to(to: string, message: ValuesMessage): Outgoing {
    return { to, bytes: encodeMessage({ from: this.#options.name, message }) };
  }

  #sample(peers: readonly string[], count: number): string[] {
    const left = [...peers];
    const chosen: string[] = [];
    while (chosen.length < count && left.length > 0) {
      const index = this.#options.random.below(left.length);
      chosen.push(left[index]!);
      left[index] = left[left.length - 1]!;
      left.pop();
    }
    return chosen;
  }
}
