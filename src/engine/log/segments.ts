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
 *    not delay the next batch, and survives a process crash. A log under load skips this step.
 * 2. After an idle tick, the seal after the batch and the twin are written and synced. Both the
 *    batch and its proof then survive a power loss.
 *
 * So an acknowledged batch can be mistaken for a torn one only if the power fails, or a process under
 * load crashes, within a tick of its sync, and the disk corrupts that batch. The member learns this
 * from its leader and stops with `log-damaged`; see guards/lost-logs.ts.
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
  /** For each group, the last index in this segment that has not been replaced since. */
  readonly lastOf: Map<GroupId, number>;
}

/** The state of the segments when the log is opened. */
export interface ChainStart {
  /** In ascending order, and never empty. The last one is the active segment. */
  readonly live: Segment[];
  /** The offset of the next batch in the active segment. */
  readonly position: number;
  /** The size of the next segment if it is preallocated, or 0. */
  readonly nextBytes: number;
  /** The paths of files that can be reused as segments. */
  readonly spares: string[];
}

export interface ChainEvents {
  /** Called when preparing or retiring segments has finished, or the disk was found full. */
  ready(): void;
  failed(error: QuorateError): void;
}

/** The factor by which segments grow until they reach `segmentBytes`. */
const growth = 4;
/** A burst could fill a smaller segment before the next one is ready. */
const pacedSegmentBytesMin = 16 * 2 ** 20;
const pageBytes = 4096;

export class Segments {
  readonly #disk: DiskRequests;
  readonly #identity: Identity;
  readonly #settings: LogSettings;
  readonly #reserve: Reserve;
  readonly #events: ChainEvents;
  readonly #live: Segment[];
  #position: number;
  #next: 'none' | 'preparing' | 'ready';
  /** The size of the next segment, or of the last one that was prepared. */
  #nextBytes: number;
  /** The size of the batch that the next segment must be able to hold. */
  #neededBytes = 0;
  readonly #spares: string[];
  #retiring = false;
  #isAwaited = false;
  #retireBelow = 0;
  /** Whether the last attempt to prepare a segment failed for lack of space. */
  full = false;
  /** Set while the disk is nearly full: new segments are small, and no spares are kept. */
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

  /**
   * Whether `bytes` fit after the last batch, leaving space for the two durability markers (seals).
   */
  fits(bytes: number): boolean {
    return this.#position + bytes + 2 * blockBytes <= this.current.sizeBytes;
  }

  /**
   * How many zeros to write after the next batch, to complete a page that it is the first to use.
   * The kernel would otherwise read that page from the disk before the commit. The last page is
   * left alone, because it holds the twin.
   */
  paddingAfter(bytes: number): number {
    const end = this.#position + bytes;
    const pageEnd = Math.ceil(end / pageBytes) * pageBytes;
    const isNew = pageEnd - pageBytes >= this.#position;
    return isNew && pageEnd < this.current.sizeBytes ? pageEnd - end : 0;
  }

  /** Whether `bytes` would fit in the prepared segment. A full-size segment holds any batch. */
  nextFits(bytes: number): boolean {
    const { segmentBytes } = this.#settings;
    return this.#nextBytes >= Math.min(segmentBytes, segmentHeaderBytes + bytes + 2 * blockBytes);
  }

  /** Replaces the prepared segment with one large enough for a batch of `bytes`. */
  enlargeNext(bytes: number): void {
    this.#neededBytes = bytes;
    this.#next = 'preparing';
    this.#disk.run({ type: 'remove', path: segmentPath(this.current.sequence + 1) }, (error) => {
      if (error !== null) return this.#events.failed(error);
      this.#next = 'none';
      this.prepare();
    });
  }

  /** The offsets of a seal (after the last batch) and its twin (at the end of the segment). */
  sealPositions(): readonly [number, number] {
    return [this.#position, this.current.sizeBytes - blockBytes];
  }

  /** Switches to the prepared segment. */
  advance(): void {
    assert(this.#next === 'ready', 'the next segment is not ready');
    const sequence = this.current.sequence + 1;
    this.#live.push({ sequence, sizeBytes: this.#nextBytes, lastOf: new Map() });
    this.#neededBytes = 0;
    this.#isAwaited = false;
    this.#position = segmentHeaderBytes;
    this.#next = 'none';
    this.prepare();
  }

  /** Advances the write position past a batch of `bytes`. */
  wrote(bytes: number): void {
    this.#position += bytes;
  }

  /** Records that entries `first` to `last` of `group` are going into the active segment. */
  note(group: GroupLog, first: number, last: number): void {
    if (first <= group.written.last.index) this.cut(group.id, first);
    this.current.lastOf.set(group.id, last);
  }

  /** Invalidates a group's written entries from `first` on. */
  cut(group: GroupId, first: number): void {
    for (const { lastOf } of this.#live) {
      if ((lastOf.get(group) ?? 0) >= first) lastOf.set(group, first - 1);
    }
  }

  /** Marks all of a group's written entries as obsolete. */
  forget(group: GroupId): void {
    for (const { lastOf } of this.#live) lastOf.delete(group);
  }

  /**
   * The groups with entries in the oldest segment that are after their recorded compaction point.
   */
  *holdersOfOldest(groups: ReadonlyMap<GroupId, GroupLog>): Generator<GroupLog> {
    for (const [id, last] of this.oldest.lastOf) {
      const group = groups.get(id);
      if (group !== undefined && last > group.written.base.index) yield group;
    }
  }

  /** The sequence of the oldest segment that is still needed once the current batch is durable. */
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

  /** Deletes or recycles the segments below `sequence`, which a durable batch marked obsolete. */
  retire(sequence: number): void {
    this.#retireBelow = Math.max(this.#retireBelow, sequence);
    const dropsSpares = this.savesSpace && this.#spares.length > 0;
    if (this.#retiring || (this.oldest.sequence >= this.#retireBelow && !dropsSpares)) return;
    this.#retiring = true;
    const tasks: DiskTask[] = [];
    const spares: string[] = [];
    const mayPause = this.#removalPace();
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
        tasks.push({ type: 'remove', path, mayPause });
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

  /** Freeing a segment at once stalls commits, so it is slow unless the log grows fast or needs space. */
  #removalPace(): () => boolean {
    const { current } = this;
    const end = this.#position + current.sizeBytes / 8;
    return () =>
      this.current === current &&
      this.#position < end &&
      !(this.#isAwaited || this.full || this.savesSpace || this.#reserve.wasNeeded);
  }

  /**
   * Repeats a preparation that a restart interrupted. The segments may be small for lack of space,
   * which nobody has measured yet, so only a new log grows here.
   */
  start(): void {
    const { sequence, sizeBytes } = this.current;
    if (sequence === 1 || this.#spares.length > 0) this.prepare();
    else if (this.#next === 'none') this.#prepare(sizeBytes);
  }

  /** Prepares the next segment, unless it is ready or being prepared. */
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
    const tasks = prepareTasks(this.#identity, sizeBytes, {
      sequence,
      spare,
      mayPause: this.#mayPause,
    });
    this.#disk.inOrder(tasks, (error) => {
      if (error === null) {
        this.#next = 'ready';
        this.full = false;
        this.#events.ready();
      } else if (isFull(error)) {
        this.#freeSpace(sequence);
      } else {
        this.#events.failed(error);
      }
    });
  }

  /** Prepares and removes segments at full speed, because something waits for that. */
  hurry(): void {
    this.#isAwaited = true;
  }

  /** Preallocation competes with commits for the disk, so it is slow while plenty of space is left. */
  readonly #mayPause = (): boolean => {
    const { sizeBytes } = this.current;
    const hasTime = sizeBytes >= pacedSegmentBytesMin && this.#position < sizeBytes / 8;
    return hasTime && !this.#isAwaited && !this.full && this.#neededBytes === 0;
  };

  /** Whether to retry with a smaller segment, which is better than none when space is low. */
  get #mayBeSmaller(): boolean {
    const bytes = this.#nextBytes / growth;
    return bytes >= this.#settings.firstSegmentBytes && bytes >= 4 * this.#neededBytes;
  }

  /** Preparing failed for lack of space: retries with a spare, the reserve or a smaller size. */
  #freeSpace(sequence: number): void {
    const path = newSegmentPath(sequence);
    this.#disk.run({ type: 'remove', path }, () => {
      this.#next = 'none';
      if (this.#spares.length > 0) {
        this.prepare();
      } else if (this.#reserve.canRelease) {
        this.#reserve.release(() => this.prepare());
      } else if (this.#mayBeSmaller) {
        this.#prepare(this.#nextBytes / growth);
      } else {
        this.full = true;
        this.#events.ready();
      }
    });
  }
}

/** The disk tasks that create a segment, reusing the `spare` file if one is given. */
export function prepareTasks(
  identity: Identity,
  sizeBytes: number,
  made: {
    sequence: number;
    spare?: string | undefined;
    firstNumber?: number;
    mayPause?: () => boolean;
  },
): DiskTask[] {
  const { sequence, spare, firstNumber = 0, mayPause } = made;
  const path = newSegmentPath(sequence);
  const header = encodeSegmentHeader(identity, { sequence, sizeBytes, firstNumber });
  const buffers = [header];
  const named: DiskTask = { type: 'sync-directory', path: logDirectory };
  const file: DiskTask[] =
    spare === undefined
      ? [{ type: 'create', path, sizeBytes, mayPause }]
      : // Sync the rename first: if a crash undid it, the file must still have its old header.
        [{ type: 'rename', from: spare, to: path }, named];
  return [
    ...file,
    { type: 'write', path, position: 0, buffers, sync: true },
    { type: 'rename', from: path, to: segmentPath(sequence) },
    named,
  ];
}

/** The variable fields of a seal, the marker that proves the last batch durable. */
type SealFields = Pick<BatchHead, 'number' | 'voteSequence' | 'oldestSegment'>;

export class Seals {
  readonly #disk: DiskRequests;
  readonly #identity: Identity;
  readonly #segments: Segments;
  /**
   * The last batch whose end-of-segment durability marker (twin) was written, and the last one for
   * which it was synced.
   */
  #written = 0;
  #synced = 0;
  /** The active segment's checksum seed and path, cached across markers. */
  #segment = { sequence: -1, seed: 0, path: '' };
  /** Whether an end-of-segment marker (twin) is being written. At most one is in flight. */
  busy = false;

  constructor(disk: DiskRequests, identity: Identity, segments: Segments) {
    this.#disk = disk;
    this.#identity = identity;
    this.#segments = segments;
  }

  /**
   * Whether the marker at the end of the segment, which tells recovery that this batch was synced,
   * still has to be written.
   */
  lacking(number: number): boolean {
    return this.#written !== number && !this.busy;
  }

  /**
   * Whether the batch has no synced marker, which would survive a power loss, and none is in
   * flight.
   */
  unsafe(number: number): boolean {
    return this.#synced !== number && !this.busy;
  }

  /** Writes the durability marker at the end of the segment. Batches may be written meanwhile. */
  twin(fields: SealFields, sync: boolean, then: (error: QuorateError | null) => void): void {
    const { number } = fields;
    this.busy = true;
    this.#disk.run(this.#task(fields, this.#segments.sealPositions()[1], sync), (error) => {
      this.busy = false;
      if (error === null) {
        this.#written = number;
        if (sync) this.#synced = number;
      }
      then(error);
    });
  }

  /**
   * Writes the durability marker (seal) directly after the last batch. No batch may be in flight,
   * as it would use that offset.
   */
  behind(fields: SealFields, then: (error: QuorateError | null) => void): void {
    this.#disk.run(this.#task(fields, this.#segments.sealPositions()[0], false), then);
  }

  #task(fields: SealFields, position: number, sync: boolean): DiskTask {
    const { sequence } = this.#segments.current;
    if (this.#segment.sequence !== sequence) {
      const seed = segmentSeed(this.#identity, sequence);
      this.#segment = { sequence, seed, path: segmentPath(sequence) };
    }
    const { seed, path } = this.#segment;
    const { number, voteSequence, oldestSegment } = fields;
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
