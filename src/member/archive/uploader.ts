/**
 * Brings an archive up to date with a member, one round at a time. A round appends the entries that
 * were applied when it began, completes a snapshot whose parts are stored, and starts one if it is due.
 * After any failure, the next round reads the head again, because the write may have taken effect.
 */

import { backoffAfter } from '../../base/backoff.ts';
import { ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { writeEntry } from '../../engine/backup/contents.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { GroupLog } from '../../engine/log/group-log.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Member } from '../member.ts';
import { type ArchivedGroup, type SnapshotName, snapshotName } from './archive.ts';
import { type ArchiveView, hasLostObjects, readView } from './archive-view.ts';
import type { Backlog } from './backlog.ts';
import { GapWatch } from './gap-watch.ts';
import { listRecentSnapshots } from './listing.ts';
import {
  appliedEntries,
  continuity,
  groupsVersion,
  isRewound,
  type LocalGroup,
  localGroup,
  notOpenError,
  rewoundError,
} from './local-log.ts';
import { covers, tracksOf, writeManifest } from './manifest.ts';
import { currentKeyId } from './object-format.ts';
import type { Objects } from './objects.ts';
import {
  advanced,
  createSegment,
  type Run,
  type SegmentHead,
  successor,
  type Track,
} from './segment.ts';
import {
  isSnapshotDue,
  isSnapshotOverdue,
  isSnapshotStale,
  type UploadedSnapshot,
  uploadSnapshot,
} from './snapshot-schedule.ts';
import { newestSnapshot } from './snapshot-search.ts';

export interface UploaderHost {
  readonly member: Member;
  readonly objects: Objects;
  readonly logger: Logger;
  readonly backlog: Backlog;
  readonly retentionMs: number;
  /** Reports a failure that happened outside an upload round. */
  failed(error: unknown): void;
  /** Keeps the entries after `index` from being compacted. */
  hold(log: GroupLog, index: number): void;
  /** Schedules an upload round. */
  wake(): void;
}

/** One upload round's comparison of the member's logs with the archive's newest segment. */
interface Round {
  readonly startedMs: number;
  readonly version: number;
  /** Where each group's archived log (its track) will end in the next segment, by group name. */
  readonly tracks: Map<string, Track>;
  /** The groups whose local log continues their archived log, with the index to upload up to. */
  readonly continued: Map<string, LocalGroup & { readonly upTo: number }>;
  /** Read together with `upTo`, so that an entry after the next segment cannot hide behind them. */
  readonly marks: Map<string, string>;
  /** The groups whose archived log is known to have the same history as the local one. */
  readonly matched: Map<string, GroupId>;
  /** Why some group is missing from `matched`. */
  obstacle: QuorateError | undefined;
  isDue: boolean;
}

/** A segment ends with the batch that reaches this size. An entry has at most 8 MiB. */
const segmentBytes = 4 * 2 ** 20;
/** How often an uploader that is writing checks whether another one has added a snapshot. */
const trustHeadMs = 30_000;
const snapshotBackoff = { firstMs: 250, maxMs: 30_000 };

export class Uploader {
  /** Whether the last round left an overdue snapshot uploading. */
  isCatchingUp = false;
  /** Whether the archive could restore every group when it was last seen, however far it lags. */
  isRestorable = false;
  readonly #host: UploaderHost;
  #view: ArchiveView | undefined;
  #viewedMs = 0;
  #gaps: GapWatch | undefined;
  /**
   * The groups whose log was found to continue the archived one since the archive was last read.
   */
  readonly #verified = new Set<GroupId>();
  #uploading: { readonly head: SegmentHead; end(): void } | undefined;
  #uploaded: UploadedSnapshot | undefined;
  #retry = { atMs: 0, failures: 0 };
  #damagedKey = '';
  #favoursLog = false;
  /** Collects a segment's entries. It is kept while rounds are large. */
  #writer = new ByteWriter();

  constructor(host: UploaderHost) {
    this.#host = host;
  }

  get hasPendingSnapshot(): boolean {
    return this.#uploading !== undefined || this.#uploaded !== undefined;
  }

  /**
   * @param isFinal whether to upload even if only housekeeping entries are new
   * @param isFlush whether a caller relies on the result
   * @returns what is restorable, or undefined if some group needs a snapshot or another round first
   */
  async round(isFinal: boolean, isFlush = isFinal): Promise<readonly ArchivedGroup[] | undefined> {
    const view = await this.#currentView(isFinal, isFlush);
    this.#view = undefined;
    const uploaded = this.#uploaded;
    const round = await this.#compare(view, isFinal || uploaded !== undefined);
    const costBefore = view.head.totalCost;
    const isWritten =
      (!round.isDue || (await this.#append(view, round))) &&
      (uploaded === undefined || (await this.#complete(view, uploaded)));
    const isOversized = this.#writer.capacity > 16 * (view.head.totalCost - costBefore);
    if (isOversized) this.#writer = new ByteWriter();
    if (!isWritten) {
      this.#host.logger.debug({}, 'another write extended the backup; reading it again');
      return undefined;
    }
    this.#view = view;
    this.#scheduleSnapshot(view, round);
    this.isCatchingUp =
      this.#uploading !== undefined && isSnapshotOverdue(view.snapshot, view.head);
    const groups = this.#report(view, round);
    this.isRestorable = groups !== undefined;
    return groups;
  }

  /** Uploads a new snapshot if this one is the newest. */
  replace({ key }: SnapshotName): void {
    if (key === this.#view?.newestKey) this.#damagedKey = key;
  }

  /** Leaves the bandwidth to the log: from now on, only a snapshot that a restore needs is uploaded. */
  favourLog(): void {
    this.#favoursLog = true;
    if (!this.isRestorable) return;
    this.#uploading?.end();
    this.#uploading = undefined;
  }

  /** Starts a check for vanished objects if one is due, however long the interval between rounds is. */
  checkForGaps(): void {
    if (this.#view !== undefined) void this.#gaps!.hasGap(false);
  }

  async #currentView(isFinal: boolean, isFlush: boolean): Promise<ArchiveView> {
    const { member, objects, logger } = this.#host;
    const known = this.#view;
    if (known !== undefined) {
      // After a final flush, the backup may become the only copy.
      const checks = isFinal
        ? [this.#isOutdated(known, known.snapshot), hasLostObjects(objects, known)]
        : [this.#gaps!.hasGap(isFlush)];
      if (!(await Promise.all(checks)).includes(true)) return known;
    }
    this.#view = undefined;
    this.#verified.clear();
    this.#viewedMs = member.nowMs();
    const view = await readView(objects, logger);
    this.#gaps = new GapWatch(this.#host, view);
    const hasShrunk = view.head.sequence < (known?.head.sequence ?? 0);
    if (hasShrunk)
      logger.error({}, 'the backup in the bucket has lost its newest objects; uploading again');
    if (hasShrunk || view.snapshot === undefined) {
      this.isRestorable = false;
      this.#host.backlog.lost();
    }
    return view;
  }

  /**
   * Whether another uploader has written since this view was read, judging by the list of
   * snapshots. Retention deletes a snapshot's manifest before the segments after it, so while
   * `anchor` exists the known newest segment can be trusted, and older snapshots need no listing.
   * @param anchor a usable snapshot that was the newest when the newest segment was last certain
   */
  async #isOutdated(view: ArchiveView, anchor: SnapshotName | undefined): Promise<boolean> {
    const { member, objects } = this.#host;
    const { newestKey, snapshot, head } = view;
    this.#viewedMs = member.nowMs();
    const listed = await (anchor === undefined
      ? newestSnapshot(objects).then((name) => (name ? [name] : []))
      : listRecentSnapshots(objects, anchor, head.sequence));
    if (anchor !== undefined && !listed.some(({ key }) => key === anchor.key)) return true;
    const listedKey = listed.at(-1)?.key ?? '';
    // If the known snapshot is unusable anyway, only a newer one matters, not its disappearance.
    return snapshot === undefined ? listedKey > newestKey : listedKey !== newestKey;
  }

  async #compare({ head, needsOldKey, newestKey }: ArchiveView, isForced: boolean): Promise<Round> {
    const { member, backlog } = this.#host;
    const { clusterId, system } = member.engine;
    const version = groupsVersion(member);
    const isOwn = head.clusterId === clusterId;
    if (!isOwn && head.formerClusters.includes(clusterId)) {
      const text = 'a cluster that was restored from the backup has taken it over';
      throw new QuorateError('wrong-cluster', text, { details: { clusterId: head.clusterId } });
    }
    if (isOwn && head.groupsVersion > version) {
      const text = "the backup has a newer list of the cluster's groups than this member";
      throw new QuorateError('leadership-lost', text);
    }
    backlog.sample();
    const round: Round = {
      startedMs: member.wallMs(),
      version,
      tracks: new Map(),
      continued: new Map(),
      marks: new Map(),
      matched: new Map(),
      obstacle: undefined,
      // A new cluster writes a segment at once, which stops the previous cluster from writing more.
      isDue: !isOwn || head.groupsVersion < version || head.snapshot < newestKey,
    };
    const known = new Map(head.tracks.map((track) => [track.name, track]));
    for (const record of system.state.groups) {
      const { name, id } = record;
      const group = localGroup(member, record);
      const track = known.get(name);
      if (group === undefined) {
        round.obstacle = notOpenError(name);
        if (track !== undefined) round.tracks.set(name, track);
        continue;
      }
      const found = track === undefined ? 'broken' : await this.#continuity(group, track);
      if (found === 'undecided') {
        const text = `group ${name} has not caught up with the backup on this member`;
        round.obstacle ??= new QuorateError('timeout', text);
      } else round.matched.set(name, id);
      if (found === 'undecided' || found === 'behind') {
        round.tracks.set(name, track!);
        continue;
      }
      const kept = found === 'continues' ? track! : newTrack(group, head.sequence + 1);
      const upTo = group.replica.appliedIndex;
      round.tracks.set(name, { ...kept, clusterId, groupId: id });
      round.continued.set(name, { ...group, upTo });
      const mark = group.replica.machine.deletionMark?.();
      if (mark !== undefined) round.marks.set(name, mark);
      round.isDue ||= kept !== track || kept.clusterId !== clusterId;
      round.isDue ||=
        upTo > kept.index && (isForced || needsOldKey || backlog.isDue(id, kept.index));
      this.#host.hold(group.log, kept.index);
      this.#verified.add(id);
    }
    round.isDue ||= round.tracks.size !== head.tracks.length;
    return round;
  }

  async #continuity(group: LocalGroup, track: Track) {
    const { record, replica, log } = group;
    const isKnown = this.#verified.has(record.id) && replica.appliedIndex >= track.index;
    if (isKnown && log.base.index <= track.index) return 'continues';
    const found = await continuity(this.#host, group, track);
    if (isRewound(this.#host.member, group, track, found)) throw rewoundError(track);
    if (found === 'broken') {
      const fields = { group: record.name, index: track.index };
      this.#host.logger.info(fields, 'the log does not continue the backup; uploading a snapshot');
    }
    return found;
  }

  /** Uploads the round's entries. Returns false if the cached view of the archive was outdated. */
  async #append(view: ArchiveView, round: Round): Promise<boolean> {
    const { member, backlog } = this.#host;
    for (;;) {
      const { runs, bytes, isLast } = await this.#gather(round);
      const next = {
        ...successor(view.head, member.engine.clusterId, bytes),
        groupsVersion: round.version,
        tracks: [...round.tracks.values()],
        ...(isLast && { completeMs: round.startedMs }),
      };
      if (!(await this.#write(view, next, { runs, anchor: view.snapshot }))) return false;
      for (const [name, { log }] of round.continued)
        this.#host.hold(log, round.tracks.get(name)!.index);
      if (isLast) return true;
      for (const [id, index] of restorableIndexes(view, round)) backlog.restorable(id, index);
    }
  }

  /**
   * Reads the log entries for one segment, and advances each group's archived position past them.
   */
  async #gather({ tracks, continued }: Round) {
    const runs: Run[] = [];
    const writer = this.#writer.clear();
    for (const [name, group] of continued) {
      const { index } = tracks.get(name)!;
      if (index >= group.upTo) continue;
      const start = writer.length;
      for await (const entries of appliedEntries(this.#host, group, index, group.upTo)) {
        for (const entry of entries) writeEntry(writer, entry);
        tracks.set(name, advanced(tracks.get(name)!, entries));
        if (writer.length >= segmentBytes) break;
      }
      runs.push({ name, firstIndex: index + 1, entries: writer.finish().subarray(start) });
      if (writer.length >= segmentBytes) break;
    }
    const isLast = [...continued].every(([name, { upTo }]) => tracks.get(name)!.index >= upTo);
    return { runs, bytes: writer.length, isLast };
  }

  async #write(
    view: ArchiveView,
    next: SegmentHead,
    { runs, anchor }: { readonly runs: readonly Run[]; readonly anchor: SnapshotName | undefined },
  ): Promise<boolean> {
    const { member, objects, retentionMs } = this.#host;
    const head = { ...next, snapshot: view.newestKey };
    if (!(await createSegment(objects, head, runs))) return false;
    // A successful create does not prove that this is the newest segment: another uploader may be
    // far ahead and have deleted this number as expired. So recheck unless the view is recent.
    const isTrusted = member.nowMs() - this.#viewedMs < Math.min(trustHeadMs, retentionMs / 2);
    if (!isTrusted && (await this.#isOutdated(view, anchor))) return false;
    view.head = head;
    return true;
  }

  /** Writes the manifest once the log has reached the snapshot, so that a restore can continue it. */
  async #complete(view: ArchiveView, { key, manifest }: UploadedSnapshot): Promise<boolean> {
    const { objects, logger } = this.#host;
    const isReached = tracksOf(manifest, view.head).every(
      (track, at) => track !== undefined && track.index >= manifest.groups[at]!.head.index,
    );
    if (!isReached || key <= view.newestKey) {
      this.#uploaded = undefined;
      return true;
    }
    await writeManifest(objects, key, manifest);
    this.#uploaded = undefined;
    const keyId = await currentKeyId(objects.archive);
    // The new manifest cannot be the anchor yet: retention may have passed it before it was written.
    const anchor = view.snapshot;
    view.snapshot = { ...manifest, ...snapshotName(key)!, keyId };
    view.newestKey = key;
    view.needsOldKey = false;
    logger.debug({ key, sizeBytes: manifest.sizeBytes }, 'uploaded a snapshot to the backup');
    return this.#write(view, successor(view.head, view.head.clusterId), { runs: [], anchor });
  }

  #scheduleSnapshot({ head, snapshot, needsOldKey }: ArchiveView, round: Round): void {
    const { member, objects: parent, failed, wake, retentionMs } = this.#host;
    if (this.#uploading !== undefined) {
      // Abandon the snapshot if a group's archived log was restarted, since no restore could
      // continue it.
      const { head: started, end } = this.#uploading;
      if (started.tracks.every(({ name, since }) => round.tracks.get(name)?.since === since))
        return;
      end();
      this.#uploading = undefined;
    }
    const isReady = round.obstacle === undefined && round.continued.size === round.tracks.size;
    if (!isReady || this.#uploaded !== undefined || member.nowMs() < this.#retry.atMs) return;
    if (this.#favoursLog && snapshot !== undefined && covers(snapshot, head)) return;
    const marks = new Map(
      head.tracks.map(({ name, commandIndex }) => [
        name,
        round.marks.get(name) ?? `${commandIndex}`,
      ]),
    );
    const isDue =
      needsOldKey ||
      snapshot?.key === this.#damagedKey ||
      isSnapshotDue(snapshot, head, round.continued) ||
      isSnapshotStale(snapshot!, marks, { nowMs: member.wallMs(), retentionMs });
    if (!isDue) return;
    const { objects, end } = parent.scope();
    const uploading = { head, end };
    this.#uploading = uploading;
    const ended = (uploaded: UploadedSnapshot | undefined, error?: unknown): void => {
      end();
      if (this.#uploading !== uploading) return;
      this.#uploading = undefined;
      this.#uploaded = uploaded;
      if (uploaded !== undefined) {
        this.#retry = { atMs: 0, failures: 0 };
        return wake();
      }
      this.#retry.atMs = member.nowMs() + backoffAfter(++this.#retry.failures, snapshotBackoff);
      failed(error);
    };
    uploadSnapshot(member, objects, head, marks).then(ended, (error: unknown) =>
      ended(undefined, error),
    );
  }

  #report(view: ArchiveView, round: Round): readonly ArchivedGroup[] | undefined {
    const { backlog, failed } = this.#host;
    const { snapshot, head } = view;
    for (const [id, index] of restorableIndexes(view, round)) backlog.restorable(id, index);
    if (round.obstacle !== undefined) failed(round.obstacle);
    if (round.obstacle !== undefined || snapshot === undefined || !covers(snapshot, head))
      return undefined;
    backlog.groupsRestorable(round.version);
    return tracksOf(snapshot, head).map((track) => ({ name: track!.name, index: track!.index }));
  }
}

function newTrack({ record, replica }: LocalGroup, since: number): Track {
  const { appliedIndex: index, appliedTerm: term } = replica;
  const start = { index, term, commandIndex: index, commandSum: 0, changedMs: 0 };
  return { name: record.name, since, clusterId: 0, groupId: record.id, ...start };
}

function restorableIndexes({ snapshot, head }: ArchiveView, { matched }: Round) {
  return (snapshot === undefined ? [] : tracksOf(snapshot, head)).flatMap((track) => {
    const id = track && matched.get(track.name);
    return id === undefined ? [] : [[id, track!.index] as const];
  });
}
