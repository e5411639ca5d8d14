/** Chooses the snapshot to restore, and the log position at which each of its groups ends. */

import { ByteReader } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { Entry } from '../../raft/entry.ts';
import { type SnapshotName, segmentKey, snapshotName } from './archive.ts';
import { findLogEnd } from './listing.ts';
import { readManifest, type Snapshot, type SnapshotGroup, tracksOf } from './manifest.ts';
import { type Objects, prefetched } from './objects.ts';
import { commandTimeMs, readEntry, readSegment, type Segment } from './segment.ts';
import { lastSnapshot, newestSnapshot, snapshotPage } from './snapshot-search.ts';

/** Where a restored group's log ends. */
export interface GroupEnd {
  index: number;
  term: number;
  changedMs: number;
}

export interface RestorePlan {
  readonly snapshot: Snapshot;
  readonly log: SnapshotLog;
  /** Where each group's log ends, in the order of the snapshot's groups. */
  readonly ends: readonly GroupEnd[];
  /** The last segment that the plan is based on. */
  readonly sequence: number;
}

/** A segment without its tracks, which take much memory if there are many groups. */
type LogSegment = Omit<Segment, 'tracks'>;

const cacheBytesMax = 64 * 2 ** 20;
/** The longest expected delay from a command's timestamp until the uploading member applies it. */
const applyDelayMsMax = 10_000;

/**
 * The log segments after a snapshot. They are cached, because a restore reads them once per group.
 */
export class SnapshotLog {
  readonly #objects: Objects;
  readonly #from: number;
  readonly #last: number;
  readonly #cache = new Map<number, LogSegment>();
  #cachedBytes = 0;
  /** The groups with entries in each segment that was read. */
  readonly #contents = new Map<number, ReadonlySet<string>>();

  constructor(objects: Objects, from: number, last: number) {
    this.#objects = objects;
    this.#from = from;
    this.#last = last;
  }

  /** Yields the segments in order. With `group`, it may skip those without entries of that group. */
  segments(group?: string): AsyncGenerator<LogSegment, void> {
    return prefetched(this.#objects, this.#sequences(group), async (objects, sequence) => {
      return this.#cache.get(sequence) ?? this.keep(await readSegment(objects, sequence));
    });
  }

  *#sequences(group: string | undefined): Generator<number, void> {
    for (let sequence = this.#from; sequence <= this.#last; sequence++) {
      if (group === undefined || this.#contents.get(sequence)?.has(group) !== false) yield sequence;
    }
  }

  keep({ tracks: _, ...segment }: Segment): LogSegment {
    // Estimate the memory use, including the decoded metadata of each run.
    const bytes = segment.sizeBytes + 256 * segment.runs.size;
    if (this.#cachedBytes + bytes <= cacheBytesMax) {
      this.#cachedBytes += bytes;
      this.#cache.set(segment.sequence, segment);
    }
    this.#contents.set(segment.sequence, new Set(segment.runs.keys()));
    return segment;
  }

  /**
   * Yields the entries after `index` in a segment that continue a group of the snapshot.
   * @throws QuorateError `backup-damaged` if they do not follow it directly
   */
  *entries(
    segment: LogSegment,
    { head, since }: SnapshotGroup,
    index: number,
  ): Generator<Entry, void> {
    const run = segment.runs.get(head.name);
    if (run?.since !== since) return;
    if (run.firstIndex > index + 1) {
      const what = `continues group ${head.name} at entry ${run.firstIndex} instead of ${index + 1}`;
      throw this.#objects.corruptError(segmentKey(segment.sequence), what);
    }
    const reader = new ByteReader(run.entries);
    for (let next = run.firstIndex; reader.remaining > 0; next++) {
      const entry = readEntry(reader, next);
      if (next > index) yield entry;
    }
  }
}

/** Plans a restore. Resolves to undefined if the archive never had a complete snapshot. */
export async function planRestore(
  objects: Objects,
  atMs: number | undefined,
): Promise<RestorePlan | undefined> {
  const listed = await newestSnapshot(objects);
  const { last, gap } = await findLogEnd(objects, listed);
  if (last === 0) return undefined;
  // A point-in-time restore does not read the newest segment, so it works even if that is damaged.
  if (atMs !== undefined && listed !== undefined) return planAt(objects, listed, { last, atMs });
  const head = await readSegment(objects, last);
  const name = head.snapshot > (listed?.key ?? '') ? snapshotName(head.snapshot) : undefined;
  const newest = name ?? listed;
  if (newest === undefined) return undefined;
  const snapshot = await readManifest(objects, newest);
  if (atMs !== undefined) return planAt(objects, newest, { last, atMs });
  if (gap !== undefined && gap >= newest.from)
    throw objects.corruptError(segmentKey(gap), 'is missing');
  const log = new SnapshotLog(objects, snapshot.from, last);
  log.keep(head);
  const tracks = tracksOf(snapshot, head);
  if (tracks.includes(undefined)) return scan(objects, { snapshot, log }, Infinity);
  const ends = snapshotEnds(snapshot).map((end, at): GroupEnd => {
    const { index, term, changedMs } = tracks[at]!;
    return index > end.index ? { index, term, changedMs: Math.max(changedMs, end.changedMs) } : end;
  });
  return { snapshot, log, ends, sequence: last };
}

async function planAt(
  objects: Objects,
  newest: SnapshotName,
  { last, atMs }: { readonly last: number; readonly atMs: number },
): Promise<RestorePlan> {
  const name =
    newest.timeMs <= atMs ? newest : await lastSnapshot(objects, ({ timeMs }) => timeMs <= atMs);
  if (name === undefined) {
    const { names } = await snapshotPage(objects);
    const earliestMs = names.reduce((least, { timeMs }) => Math.min(least, timeMs), newest.timeMs);
    const { completeMs } = await readSegment(objects, last);
    const latestMs = Math.max(earliestMs, completeMs);
    const [at, from, to] = [atMs, earliestMs, latestMs].map((ms) => new Date(ms).toISOString());
    const text = `the backup has no state as of ${at}: it covers ${from} to ${to}`;
    throw new QuorateError('out-of-range', text, { details: { atMs, earliestMs, latestMs } });
  }
  const snapshot = await readManifest(objects, name);
  return scan(objects, { snapshot, log: new SnapshotLog(objects, name.from, last) }, atMs);
}

function snapshotEnds({ groups }: Snapshot): GroupEnd[] {
  return groups.map(({ head: { index, term }, changedMs }) => ({ index, term, changedMs }));
}

/**
 * Follows each group's archived log until it is interrupted, or until its first command after
 * `atMs`.
 */
export async function scan(
  objects: Objects,
  {
    snapshot,
    log,
    endsAtGap,
  }: Pick<RestorePlan, 'snapshot' | 'log'> & { readonly endsAtGap?: true },
  atMs: number,
): Promise<RestorePlan> {
  const ends = snapshotEnds(snapshot);
  const isOver = ends.map(() => false);
  const lastRead = ends.map(({ index }) => index);
  let sequence = snapshot.from - 1;
  for await (const segment of endsAtGap ? untilGap(log) : log.segments()) {
    sequence = segment.sequence;
    const newer = segment.snapshot > snapshot.key ? snapshotName(segment.snapshot) : undefined;
    if (!endsAtGap && newer !== undefined && newer.timeMs <= atMs)
      throw objects.corruptError(newer.key, 'is missing');
    for (const [at, group] of snapshot.groups.entries()) {
      if (isOver[at]) continue;
      const end = ends[at]!;
      for (const entry of log.entries(segment, group, lastRead[at]!)) {
        const timeMs = commandTimeMs(entry);
        isOver[at] = timeMs !== undefined && timeMs > atMs;
        if (isOver[at]) break;
        lastRead[at] = entry.index;
        // Without a time, it may be a later switch to new formats, unless a command in time follows it.
        if (timeMs === undefined && segment.completeMs > atMs) continue;
        end.index = entry.index;
        end.term = entry.term;
        end.changedMs = Math.max(end.changedMs, timeMs ?? 0);
      }
    }
    if (segment.completeMs > atMs + applyDelayMsMax) break;
    if (segment.completeMs > atMs && !isOver.includes(false)) break;
  }
  return { snapshot, log, ends, sequence };
}

async function* untilGap(log: SnapshotLog): AsyncGenerator<LogSegment, void> {
  try {
    yield* log.segments();
  } catch (error) {
    if (!hasCode(error, 'backup-damaged')) throw error;
  }
}
