/**
 * Manages segment files: the active one, older ones still in use, the preallocated next one, and
 * spares for reuse.
 *
 * A segment is prepared under a temporary name and renamed once it is complete and its header
 * durable. The directory is synced before use. A segment is deleted only after a durable batch
 * marks it obsolete. So the needed segments are contiguous after any power loss.
 *
 * Seals prove the last batch durable until another follows. See batch-format.ts for their two
 * locations.
 *
 * 1. When the queue is empty, the twin at the end of the segment is written without a sync. It does
 *    not delay the next batch, and survives a process crash.
 * 2. After an idle tick, the seal after the batch and the twin are written and synced. Both the
 *    batch and its proof then survive a power loss.
 *
 * So an acknowledged batch can be mistaken for a torn one only if the power fails within a tick of
 * its sync and the disk corrupts that batch. The member learns this from its leader and stops with
 * `log-damaged`; see guards/lost-logs.ts.
 */
import { assert } from '../../base/assert.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { GroupId } from '../ids.ts';
import { type BatchHead, encodeHead } from './batch-format.ts';
import type { DiskTask } from './disk-operation.ts';
import type { DiskRequests } from './disk-requests.ts';
import type { GroupLog } from './group-log.ts';
import type { Identity } from './identity.ts';
import { isFull, type Reserve } from './reserve.ts';
import {
  blockBytes,
  encodeSegmentHeader,
  logDirectory,
  newSegmentPath,
  segmentHeaderBytes,
  segmentPath,
  segmentSeed,
  sparePath,
} from './segment-format.ts';
import { type LogSettings, lowSpaceBytes } from './settings.ts';

/** A segment in use. */
export interface Segment {
  readonly sequence: number;
  readonly sizeBytes: number;
  /** The last index of each group that lies in it and was not replaced since. */
  readonly lastOf: Map<GroupId, number>;
}

/** How the chain stands when the log is opened. */
export interface ChainStart {
  /** Ascending, at least one. The last one is written on. */
  readonly live: Segment[];
  /** Where the next batch begins in the last one. */
  readonly position: number;
  /** The size of the segment behind the last one, if it is prepared; else 0. */
  readonly nextBytes: number;
  /** Paths of files that may be used again. */
  readonly spares: string[];
}

export interface ChainEvents {
  /** The next segment is ready, or some of the spare ones are. */
  ready(): void;
  failed(error: QuorateError): void;
}

/** How much larger than the one before a segment is, as long as they are small. */
const growth = 4;

export class Segments {
  readonly #disk: DiskRequests;
  readonly #identity: Identity;
  readonly #settings: LogSettings;
  readonly #reserve: Reserve;
  readonly #events: ChainEvents;
  readonly #live: Segment[];
  #position: number;
  #next: 'none' | 'preparing' | 'ready';
  /** Of the segment that is prepared, or the last that was. */
  #nextBytes: number;
  /** What the next segment must have room for. */
  #neededBytes = 0;
  readonly #spares: string[];
  #retiring = false;
  #retireBelow = 0;
  /** The last attempt to prepare failed for want of space. */
  full = false;
  /** New segments are small, and no spares are kept. */
  savesSpace = false;

  constructor(
    parts: { disk: DiskRequests; identity: Identity; settings: LogSettings; reserve: Reserve },
    start: ChainStart,
    events: ChainEvents,
  ) {
    this.#disk = parts.disk;
    this.#identity = parts.identity;
    this.#settings = parts.settings;
    this.#reserve = parts.reserve;
    this.#events = events;
    this.#live = start.live;
    this.#position = start.position;
    this.#next = start.nextBytes > 0 ? 'ready' : 'none';
    this.#nextBytes = start.nextBytes;
    this.#spares = start.spares;
  }

  get current(): Segment {
    return this.#live[this.#live.length - 1]!;
  }

  get position(): number {
    return this.#position;
  }

  get count(): number {
    return this.#live.length;
  }

  get nextReady(): boolean {
    return this.#next === 'ready';
  }

  get busy(): boolean {
    return this.#next === 'preparing' || this.#retiring;
  }

  get oldest(): Segment {
    return this.#live[0]!;
  }

  /** Whether `bytes` fit behind the last batch, with room left for a seal and its twin. */
  fits(bytes: number): boolean {
    return this.#position + bytes + 2 * blockBytes <= this.current.sizeBytes;
  }

  /** Whether they would fit into the segment that is prepared. One of full size takes any batch. */
  nextFits(bytes: number): boolean {
    const { segmentBytes } = this.#settings;
    return this.#nextBytes >= Math.min(segmentBytes, segmentHeaderBytes + bytes + 2 * blockBytes);
  }

  /** The segment that is prepared is too small for a batch: prepares a larger one in its place. */
  enlargeNext(bytes: number): void {
    this.#neededBytes = bytes;
    this.#next = 'preparing';
    this.#disk.run({ type: 'remove', path: segmentPath(this.current.sequence + 1) }, (error) => {
      if (error !== null) return this.#events.failed(error);
      this.#next = 'none';
      this.prepare();
    });
  }

  /** Where a seal stands: behind the last batch, and once more at the end of the segment. */
  sealPositions(): readonly [number, number] {
    return [this.#position, this.current.sizeBytes - blockBytes];
  }

  /** Goes on to the prepared segment. */
  advance(): void {
    assert(this.#next === 'ready', 'the next segment is not ready');
    const sequence = this.current.sequence + 1;
    this.#live.push({ sequence, sizeBytes: this.#nextBytes, lastOf: new Map() });
    this.#neededBytes = 0;
    this.#position = segmentHeaderBytes;
    this.#next = 'none';
    this.prepare();
  }

  /** A batch of `bytes` stands behind what was written before. */
  wrote(bytes: number): void {
    this.#position += bytes;
  }

  /** Notes that a record of `group` from `first` to `last` is being written now. */
  note(group: GroupLog, first: number, last: number): void {
    if (first <= group.written.last.index) this.cut(group.id, first);
    this.current.lastOf.set(group.id, last);
  }

  /** What was written of a group from `first` on does not count any more. */
  cut(group: GroupId, first: number): void {
    for (const { lastOf } of this.#live) {
      if ((lastOf.get(group) ?? 0) >= first) lastOf.set(group, first - 1);
    }
  }

  /** Nothing that was written of a group is needed any more. */
  forget(group: GroupId): void {
    for (const { lastOf } of this.#live) lastOf.delete(group);
  }

  /** Groups that need something in the oldest segment, as far as it was written. */
  *holdersOfOldest(groups: ReadonlyMap<GroupId, GroupLog>): Generator<GroupLog> {
    for (const [id, last] of this.oldest.lastOf) {
      const group = groups.get(id);
      if (group !== undefined && last > group.written.base.index) yield group;
    }
  }

  /** The sequence of the oldest segment that is needed, once what is written now is durable. */
  oldestNeeded(groups: ReadonlyMap<GroupId, GroupLog>): number {
    for (const segment of this.#live) {
      if (segment === this.current) break;
      for (const [id, last] of segment.lastOf) {
        const group = groups.get(id);
        if (group !== undefined && last > group.written.base.index) return segment.sequence;
      }
    }
    return this.current.sequence;
  }

  /** A durable batch says that segments below `sequence` are not needed. */
  retire(sequence: number): void {
    this.#retireBelow = Math.max(this.#retireBelow, sequence);
    const dropsSpares = this.savesSpace && this.#spares.length > 0;
    if (this.#retiring || (this.oldest.sequence >= this.#retireBelow && !dropsSpares)) return;
    this.#retiring = true;
    const tasks: DiskTask[] = [];
    const spares: string[] = [];
    if (dropsSpares)
      for (const path of this.#spares.splice(0)) tasks.push({ type: 'remove', path });
    while (this.oldest.sequence < this.#retireBelow) {
      const old = this.#live.shift()!;
      const path = segmentPath(old.sequence);
      const room = this.#spares.length + spares.length < this.#settings.spareSegmentsMax;
      if (room && !this.savesSpace && old.sizeBytes === this.#settings.segmentBytes) {
        const to = sparePath(old.sequence);
        spares.push(to);
        tasks.push({ type: 'rename', from: path, to });
      } else {
        tasks.push({ type: 'remove', path });
      }
    }
    tasks.push({ type: 'sync-directory', path: logDirectory });
    this.#disk.inOrder(tasks, (error) => {
      this.#retiring = false;
      if (error !== null) return this.#events.failed(error);
      this.#spares.push(...spares);
      if (this.#next === 'none') this.prepare();
      this.retire(this.#retireBelow);
      this.#events.ready();
    });
  }

  /** Prepares the next segment unless it is ready or under way. */
  prepare(): void {
    if (this.#next === 'none') this.#prepare(this.#grownBytes());
  }

  #grownBytes(): number {
    const { segmentBytes } = this.#settings;
    if (this.savesSpace && this.#spares.length === 0) {
      const units = 1 + Math.ceil(this.#neededBytes / lowSpaceBytes);
      return Math.min(segmentBytes, units * lowSpaceBytes);
    }
    const bytes = Math.min(segmentBytes, growth * this.current.sizeBytes);
    return this.#spares.length > 0 || bytes < 4 * this.#neededBytes ? segmentBytes : bytes;
  }

  #prepare(sizeBytes: number): void {
    this.#next = 'preparing';
    this.#nextBytes = sizeBytes;
    const sequence = this.current.sequence + 1;
    const spare = this.#spares.shift();
    const tasks = prepareTasks(this.#identity, sizeBytes, { sequence, spare });
    this.#disk.inOrder(tasks, (error) => {
      if (error === null) {
        this.#next = 'ready';
        this.full = false;
        this.#events.ready();
      } else if (isFull(error)) {
        this.#giveRoom(sequence);
      } else {
        this.#events.failed(error);
      }
    });
  }

  /** Where there is little room, a small segment is better than none. */
  get #mayBeSmaller(): boolean {
    const bytes = this.#nextBytes / growth;
    return bytes >= this.#settings.firstSegmentBytes && bytes >= 4 * this.#neededBytes;
  }

  /** Preparing failed for want of space: gives the reserve up and tries once more. */
  #giveRoom(sequence: number): void {
    const path = newSegmentPath(sequence);
    this.#disk.run({ type: 'remove', path }, () => {
      this.#next = 'none';
      if (this.#spares.length > 0) {
        this.prepare();
      } else if (this.#reserve.state === 'kept' && this.#settings.reserveBytes > 0) {
        this.#reserve.giveUp(() => this.prepare());
      } else if (this.#mayBeSmaller) {
        this.#prepare(this.#nextBytes / growth);
      } else {
        this.full = true;
        this.#events.ready();
      }
    });
  }
}

/** How a segment is made, from a file used before where there is one. */
export function prepareTasks(
  identity: Identity,
  sizeBytes: number,
  made: { sequence: number; spare?: string | undefined; firstNumber?: number },
): DiskTask[] {
  const { sequence, spare, firstNumber = 0 } = made;
  const path = newSegmentPath(sequence);
  const header = encodeSegmentHeader(identity, { sequence, sizeBytes, firstNumber });
  const buffers = [header];
  const named: DiskTask = { type: 'sync-directory', path: logDirectory };
  const file: DiskTask[] =
    spare === undefined
      ? [{ type: 'create', path, sizeBytes }]
      : // Were the old name to come back, its header must still be the old one.
        [{ type: 'rename', from: spare, to: path }, named];
  return [
    ...file,
    { type: 'write', path, position: 0, buffers, sync: true },
    { type: 'rename', from: path, to: segmentPath(sequence) },
    named,
  ];
}

/** What a seal says beside that it is one. */
type SealFacts = Pick<BatchHead, 'number' | 'voteSequence' | 'oldestSegment'>;

export class Seals {
  readonly #disk: DiskRequests;
  readonly #identity: Identity;
  readonly #segments: Segments;
  /** The last batch that a written twin vouches for, and the last by a synced one. */
  #written = 0;
  #synced = 0;
  /** Of the segment being written, which is the same for many seals. */
  #segment = { sequence: -1, seed: 0, path: '' };
  /** A twin is on its way; at most one is. */
  busy = false;

  constructor(disk: DiskRequests, identity: Identity, segments: Segments) {
    this.#disk = disk;
    this.#identity = identity;
    this.#segments = segments;
  }

  /** Whether nothing vouches for the batch yet. */
  lacking(number: number): boolean {
    return this.#written !== number && !this.busy;
  }

  /** Whether what vouches for the batch could be lost with the power. */
  unsafe(number: number): boolean {
    return this.#synced !== number && !this.busy;
  }

  /** Writes the twin; other batches may be written meanwhile. */
  twin(facts: SealFacts, sync: boolean, then: (error: QuorateError | null) => void): void {
    const { number } = facts;
    this.busy = true;
    this.#disk.run(this.#task(facts, this.#segments.sealPositions()[1], sync), (error) => {
      this.busy = false;
      if (error === null) {
        this.#written = number;
        if (sync) this.#synced = number;
      }
      then(error);
    });
  }

  /** Writes the seal behind the last batch: no batch may be on its way there. */
  behind(facts: SealFacts, then: (error: QuorateError | null) => void): void {
    this.#disk.run(this.#task(facts, this.#segments.sealPositions()[0], false), then);
  }

  #task(facts: SealFacts, position: number, sync: boolean): DiskTask {
    const { sequence } = this.#segments.current;
    if (this.#segment.sequence !== sequence) {
      const seed = segmentSeed(this.#identity, sequence);
      this.#segment = { sequence, seed, path: segmentPath(sequence) };
    }
    const { seed, path } = this.#segment;
    const { number, voteSequence, oldestSegment } = facts;
    const head: BatchHead = {
      kind: 'seal',
      number,
      syncedThrough: number,
      voteSequence,
      oldestSegment,
      tableBytes: 0,
      dataBytes: 0,
    };
    const seal = new Uint8Array(blockBytes);
    encodeHead(seal, head, { seed, position });
    return { type: 'write', path, position, buffers: [seal], sync };
  }
}
