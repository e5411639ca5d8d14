/**
 * Assembles the next batch from queued writes, compaction points, group removals, entries relocated
 * from the oldest segment and, at the start of a segment, a checkpoint of every group. It also
 * chooses the segment and reports which older ones are obsolete.
 */
import { ENTRY_OVERHEAD_BYTES, type HardState } from '../../raft/entry.ts';
import type { GroupId } from '../ids.ts';
import { BatchEncoder } from './batch-encoder.ts';
import { entryHeadBytesMax, recordBytesMax } from './batch-format.ts';
import type { DiskTask } from './disk-operation.ts';
import type { GroupLog } from './group-log.ts';
import type { Identity } from './identity.ts';
import type { LogHost } from './log-host.ts';
import type { GroupWrite, Ticket } from './log-write.ts';
import { Mover, noMoves, segmentsKept } from './mover.ts';
import {
  batchOverheadBytes,
  blockBytes,
  segmentHeaderBytes,
  segmentPath,
  segmentSeed,
} from './segment-format.ts';
import type { Segments } from './segments.ts';
import type { LogSettings } from './settings.ts';

interface Waiting {
  readonly group: GroupLog;
  readonly write: GroupWrite;
  readonly ticket: Ticket;
  /**
   * The commit index when the write was submitted. A later one may refer to entries that replace
   * this write's entries, so it must not be recorded with them.
   */
  readonly commit: number;
  /** The offset of the first entry that is not in a batch yet. */
  from: number;
}

/** A write, or a part of one, that goes into the next batch. */
export interface Part {
  readonly group: GroupLog;
  readonly write: GroupWrite;
  readonly commit: number;
  readonly from: number;
  readonly to: number;
  /** The write's sequence number (ticket), if this is its last part. */
  readonly ticket: Ticket | undefined;
}

/** The parts of the next batch, and an upper bound on its size. */
export interface Taken {
  readonly parts: readonly Part[];
  readonly bytes: number;
}

export class WriteQueue {
  readonly #batchBytesMax: number;
  #waiting: Waiting[] = [];
  /** The approximate size of the queued writes, for backpressure in higher layers. */
  bytes = 0;

  constructor(batchBytesMax: number) {
    this.#batchBytesMax = batchBytesMax;
  }

  get empty(): boolean {
    return this.#waiting.length === 0;
  }

  add(group: GroupLog, write: GroupWrite, ticket: Ticket): void {
    this.#waiting.push({ group, write, ticket, commit: group.hardState.commit, from: 0 });
    group.queued++;
    this.bytes += waitingBytes(write, 0, write.entries.length);
  }

  /** Takes as much as one batch may carry, at least one entry. */
  take(): Taken {
    const parts: Part[] = [];
    let bytes = batchOverheadBytes;
    let done = 0;
    for (const waiting of this.#waiting) {
      const { group, write, ticket, commit, from } = waiting;
      const { entries } = write;
      bytes += 2 * recordBytesMax;
      let to = from;
      while (to < entries.length) {
        const more = entryHeadBytesMax + entries[to]!.data.length;
        if (bytes + more > this.#batchBytesMax && (parts.length > 0 || to > from)) break;
        bytes += more;
        to++;
      }
      const ends = to === entries.length;
      if (to > from || ends) {
        parts.push({ group, write, commit, from, to, ticket: ends ? ticket : undefined });
        this.bytes -= waitingBytes(write, from, to);
        waiting.from = to;
      }
      if (!ends) break;
      done++;
    }
    this.#waiting = done === this.#waiting.length ? [] : this.#waiting.slice(done);
    return { parts, bytes: Math.ceil(bytes / blockBytes) * blockBytes };
  }
}

function waitingBytes({ entries }: GroupWrite, from: number, to: number): number {
  let bytes = 0;
  for (let i = from; i < to; i++) bytes += ENTRY_OVERHEAD_BYTES + entries[i]!.data.length;
  return bytes;
}

/** The dependencies of {@link BatchAssembly}. */
export interface AssemblyParts {
  readonly identity: Identity;
  readonly settings: LogSettings;
  readonly segments: Segments;
  readonly host: LogHost;
  readonly groups: ReadonlyMap<GroupId, GroupLog>;
}

/** A batch that is ready to be written. */
export interface AssembledBatch {
  readonly task: DiskTask;
  readonly bytes: number;
  readonly entries: number;
  /** The last write that this batch makes durable; undefined if it completes none. */
  readonly ticket: Ticket | undefined;
  /** Segments before this one are obsolete once the batch is durable. */
  readonly oldestSegment: number;
  /** False if there was space only for compaction and removal records. */
  readonly tookParts: boolean;
}

export class BatchAssembly {
  readonly #parts: AssemblyParts;
  readonly #segments: Segments;
  readonly #encoder: BatchEncoder;
  readonly #mover: Mover;
  /** Removed groups whose removal is not recorded in a batch yet. */
  #removed: GroupLog[] = [];
  /** The active segment's checksum seed and path, cached across batches. */
  #seed = { sequence: -1, value: 0, path: '' };

  constructor(parts: AssemblyParts) {
    this.#parts = parts;
    this.#segments = parts.segments;
    this.#encoder = new BatchEncoder(parts.segments);
    this.#mover = new Mover(parts.segments, parts.settings);
  }

  /** Whether a batch is worth writing even if no write is queued. */
  get hasOwnWork(): boolean {
    const { host, groups } = this.#parts;
    return (
      host.rebased.size > 0 ||
      this.#removed.length > 0 ||
      (this.#isLong() && this.#mover.ready(groups))
    );
  }

  /** Whether so many segments are in use that a few entries may be pinning the oldest. */
  #isLong(): boolean {
    return this.#segments.count > (this.#segments.savesSpace ? 2 : segmentsKept);
  }

  /** Records the group's removal in the next batch. */
  remove(group: GroupLog): void {
    this.#parts.host.rebased.delete(group);
    this.#removed.push(group);
  }

  /** Returns the next batch, or undefined if there is no space for it yet. */
  assemble(
    taken: Taken,
    fields: { readonly number: number; readonly voteSequence: number },
  ): AssembledBatch | undefined {
    const { groups, host } = this.#parts;
    const segments = this.#segments;
    const encoder = this.#encoder;
    const moves = this.#isLong() ? this.#mover.take(groups) : noMoves;
    const marks = (host.rebased.size + this.#removed.length) * recordBytesMax;
    const bytes = taken.bytes + marks + moves.bytes;
    if (!segments.fits(bytes)) {
      if (!segments.nextReady) {
        segments.hurry();
        return this.#marksOnly(marks, fields);
      }
      const bytesMax = bytes + groups.size * recordBytesMax;
      if (!segments.nextFits(bytesMax)) {
        segments.enlargeNext(bytesMax);
        return undefined;
      }
      segments.advance();
    }
    const fresh = segments.position === segmentHeaderBytes;
    encoder.begin();
    // Start a segment with every group's state. Earlier segments could not be deleted otherwise.
    if (fresh) encoder.checkpoint(groups.values());
    // If the relocated entries do not fit after all, a later batch takes them.
    if (segments.fits(bytes + (fresh ? groups.size * recordBytesMax : 0))) {
      for (const { group, entries } of moves.groups) {
        host.beginMove(group);
        encoder.moved(group, entries);
      }
    }
    const ticket = this.#encodeParts(taken);
    this.#encodeMarks();
    return this.#finish(fields, { ticket, tookParts: true });
  }

  /**
   * No new segment is available. Compaction and removal records often still fit in the active one,
   * and writing them frees old segments, which is how the log recovers from a full disk.
   */
  #marksOnly(
    marks: number,
    fields: { readonly number: number; readonly voteSequence: number },
  ): AssembledBatch | undefined {
    if (!this.#segments.full) this.#segments.prepare();
    const room = marks > 0 && this.#segments.fits(marks + batchOverheadBytes);
    if (!this.#segments.full || !room) return undefined;
    this.#encoder.begin();
    this.#encodeMarks();
    return this.#finish(fields, { ticket: undefined, tookParts: false });
  }

  #encodeParts({ parts }: Taken): Ticket | undefined {
    const encoder = this.#encoder;
    let durable: Ticket | undefined;
    for (const { group, write, commit, from, to, ticket } of parts) {
      if (ticket !== undefined) {
        durable = ticket;
        group.queued--;
      }
      // The group was removed in the meantime.
      if (this.#parts.groups.get(group.id) !== group) continue;
      if (write.snapshot !== undefined && from === 0) encoder.reset(group, write.snapshot);
      if (to > from) encoder.entries(group, write.entries, from, to);
      const state = stateToWrite(group, write.hardState, commit);
      if (state !== undefined) encoder.state(group, state);
    }
    return durable;
  }

  #encodeMarks(): void {
    const { rebased } = this.#parts.host;
    for (const group of rebased) {
      this.#encoder.base(group);
      if (group.written.base.index >= group.base.index) rebased.delete(group);
    }
    for (const group of this.#removed) this.#encoder.removed(group);
    this.#removed = [];
  }

  #finish(
    fields: { readonly number: number; readonly voteSequence: number },
    about: Pick<AssembledBatch, 'ticket' | 'tookParts'>,
  ): AssembledBatch {
    const { sequence } = this.#segments.current;
    const { position } = this.#segments;
    if (this.#seed.sequence !== sequence) {
      const value = segmentSeed(this.#parts.identity, sequence);
      this.#seed = { sequence, value, path: segmentPath(sequence) };
    }
    const oldestSegment = this.#segments.oldestNeeded(this.#parts.groups);
    // Only one batch is in flight at a time, so the previous one is synced.
    const { number, voteSequence } = fields;
    const head = { number, voteSequence, syncedThrough: number - 1, oldestSegment };
    const { value: seed, path } = this.#seed;
    const { buffers, bytes, entries } = this.#encoder.finish(head, seed);
    const task: DiskTask = { type: 'write', path, position, buffers, sync: true };
    const { ticket, tookParts } = about;
    return { task, bytes, entries, oldestSegment, ticket, tookParts };
  }
}

/** The write's term and vote, with its commit index capped at the last written entry. */
function stateToWrite(
  { written }: GroupLog,
  hardState: HardState | undefined,
  committed: number,
): HardState | undefined {
  const commit = Math.max(written.hardState.commit, Math.min(committed, written.last.index));
  const { term, vote } = hardState ?? written.hardState;
  const same = hardState === undefined && commit === written.hardState.commit;
  return same ? undefined : { term, vote, commit };
}
