/**
 * A member's write-ahead log, with group commit: the writes of all groups become one batch, one
 * write and one sync. The next batch accumulates while one is in flight, so load increases batch
 * size rather than queue length.
 *
 * Each cycle writes and syncs changed votes, then the batch that depends on them, and then notifies
 * the writers. Nothing counts as durable until both are.
 *
 * A failed write or sync is fatal and sets {@link MemberLog.fault}: the file's contents are then
 * unknown (see ports/disk.ts), so the member must stop and recover. The exception is a lack of
 * space for a new segment: batches then wait, and nothing is lost or acknowledged.
 *
 * Length: the queues and marks form one state; the separable components have their own files.
 */
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Entry, HardState } from '../../raft/entry.ts';
import type { GroupId } from '../ids.ts';
import { BatchAssembly, type Taken, WriteQueue } from './batch-assembly.ts';
import type { DiskRequests } from './disk-requests.ts';
import { GroupLog } from './group-log.ts';
import type { Identity } from './identity.ts';
import type { LogHost } from './log-host.ts';
import type { GroupWrite, Ticket } from './log-write.ts';
import { Reserve } from './reserve.ts';
import { logDirectory } from './segment-format.ts';
import { type ChainStart, Seals, Segments } from './segments.ts';
import { type LogSettings, largestEntryBytes, lowSpaceBytes } from './settings.ts';
import type { VoteFile } from './vote-file.ts';

/** The recovered state that the log starts from. */
export interface LogStart {
  readonly identity: Identity;
  readonly chain: ChainStart;
  readonly votes: VoteFile;
  readonly host: LogHost;
  readonly groups: ReadonlyMap<GroupId, GroupLog>;
  /** The number of the last batch, which is durable. */
  readonly lastNumber: number;
}

/** Metrics. The counters start at zero when the log is opened. */
export interface LogStatus {
  readonly batches: number;
  readonly entries: number;
  readonly bytes: number;
  readonly seals: number;
  readonly voteWrites: number;
  readonly segments: number;
  readonly cacheBytes: number;
  readonly waitingBytes: number;
}

/**
 * The most "twin seals" (end-of-segment markers that prove the last batch durable) written without
 * delay per tick. Under load the next batch soon gives the same proof, so a brief idle moment is
 * not worth a write. If no batch follows, the next tick writes the marker.
 */
const twinsPerTick = 4;
/** With more batches than this per tick, the log counts as under load. */
const batchesPerTickFew = 8;

/** While segments are still small, the ballast file for a full disk is the size of this many. */
const reservedSegments = 8;

const nothing: readonly never[] = [];

export class MemberLog {
  readonly #disk: DiskRequests;
  readonly #settings: LogSettings;
  readonly #votes: VoteFile;
  readonly #reserve: Reserve;
  readonly #segments: Segments;
  readonly #assembly: BatchAssembly;
  readonly #queue: WriteQueue;
  readonly #seals: Seals;
  readonly #host: LogHost;
  readonly #groups: Map<GroupId, GroupLog>;
  /** Invariant: all batches up to this one are durable, and the next one has the next number. */
  #lastNumber: number;
  #lastTicket: Ticket = 0;
  /** All writes up to this sequence number are durable. */
  durableTicket: Ticket = 0;
  /** Counts the synced writes of batches, votes and markers. */
  completedWrites = 0;
  /**
   * Set by an owner that calls {@link flush} after every disk operation. The next batch then starts
   * there and includes that turn's writes, which would otherwise wait for one more sync.
   */
  awaitsFlush = false;
  /**
   * Writes taken from the queue for the next batch, which wait for the vote file or for a segment.
   */
  #taken: Taken | undefined;
  /** The disk write in flight. There is at most one. */
  #inFlight: 'nothing' | 'votes' | 'batch' | 'seal' = 'nothing';
  /**
   * How many more durability markers (twin seals) may be written immediately before the next tick.
   */
  #twinsLeft = twinsPerTick;
  #batchesAtTick = 0;
  #starting: ((error: QuorateError | null) => void) | undefined;
  #closing: (() => void) | undefined;
  #counts = { batches: 0, entries: 0, bytes: 0, seals: 0, voteWrites: 0 };

  constructor(disk: DiskRequests, settings: LogSettings, start: LogStart) {
    this.#disk = disk;
    this.#settings = settings;
    this.#votes = start.votes;
    this.#lastNumber = start.lastNumber;
    this.#reserve = new Reserve(disk, settings.reserveBytes > 0);
    const parts = { disk, identity: start.identity, settings, reserve: this.#reserve };
    const failed = (error: QuorateError): void => this.#fail(error);
    this.#segments = new Segments(parts, start.chain, { ready: () => this.#advance(), failed });
    this.#queue = new WriteQueue(settings.batchBytesMax);
    this.#seals = new Seals(disk, start.identity, this.#segments);
    this.#host = start.host;
    this.#groups = new Map(start.groups);
    const { host } = start;
    this.#assembly = new BatchAssembly({
      identity: start.identity,
      settings,
      segments: this.#segments,
      host,
      groups: this.#groups,
    });
  }

  /** The error that stopped the log. If set, the member must stop. */
  get fault(): QuorateError | undefined {
    return this.#host.fault;
  }

  /**
   * Called once, by recovery. Rewrites the votes, then writes a batch that depends on them and
   * proves all earlier batches durable. The log may be used once `then` reports that batch durable.
   */
  start(then: (error: QuorateError | null) => void): void {
    this.#starting = then;
    this.#votes.dirty = true;
    for (const group of this.#groups.values()) {
      const { hardState, written } = group;
      if (!isNews(hardState, written.hardState)) continue;
      this.#queue.add(group, { group: group.id, entries: [], hardState }, ++this.#lastTicket);
    }
    this.#segments.start();
    this.#keepReserve();
    this.#advance();
  }

  groups(): Iterable<GroupLog> {
    return this.#groups.values();
  }

  group(id: GroupId): GroupLog | undefined {
    return this.#groups.get(id);
  }

  /**
   * Returns `over-quota` if {@link openGroup} would exceed `groupsMax`. Pass no id for a new group.
   * @param reserved the number of other groups that are about to be opened
   */
  checkRoom(id: GroupId | undefined, reserved = 0): QuorateError | undefined {
    const { groupsMax } = this.#settings;
    if (this.#groups.size + reserved < groupsMax || (id !== undefined && this.#groups.has(id)))
      return undefined;
    const text = `this member has ${groupsMax} groups, including the system group, which is its limit (settings.log.groupsMax): delete a group first`;
    return new QuorateError('over-quota', text);
  }

  /** Returns the group's log, creating an empty one if needed. At most `groupsMax` can be open. */
  openGroup(id: GroupId): GroupLog {
    const known = this.#groups.get(id);
    if (known !== undefined) return known;
    assert(this.#groups.size < this.#settings.groupsMax, 'too many groups have a log');
    const group = new GroupLog(id, this.#host);
    this.#groups.set(id, group);
    return group;
  }

  /** Removes a group permanently and drops its queued writes. Its id must never be reused. */
  removeGroup(id: GroupId): void {
    const group = this.#groups.get(id);
    if (group === undefined) return;
    this.#groups.delete(id);
    group.reset(group.base);
    this.#votes.remove(id);
    this.#assembly.remove(group);
  }

  /** Whether a repaired group must neither vote nor count towards a quorum; see recovery.ts. */
  isSuspect(id: GroupId): boolean {
    return this.#votes.row(id)?.suspect ?? this.#votes.unknownSuspect;
  }

  /**
   * Whether a group that lost log entries may also have an older term and vote than it has sent.
   */
  isVoteLost(id: GroupId): boolean {
    return this.#votes.row(id)?.voteLost ?? this.#votes.unknownSuspect;
  }

  /**
   * Bars a group from voting because the tail of its log was lost. Durable once `votesSettled` is
   * true.
   */
  markSuspect(id: GroupId): void {
    this.#votes.markSuspect(id);
  }

  /** Whether all changes to votes, and to the flags that bar groups from voting, are durable. */
  get votesSettled(): boolean {
    return !this.#votes.dirty && this.#inFlight !== 'votes';
  }

  /**
   * Lets a group vote again, as it has caught up to an index from its leader. Durable with the next
   * batch.
   */
  clearSuspect(id: GroupId): void {
    if (this.isSuspect(id)) this.#votes.clearSuspect(id);
  }

  /**
   * Submits a write, and updates the group's log immediately. It goes into a batch after the next
   * {@link flush}, and is durable once {@link durableTicket} reaches the returned ticket. A change
   * of the commit index alone is deferred to the group's next write, and returns the previous
   * ticket.
   */
  append(write: GroupWrite): Ticket {
    const group = this.#groups.get(write.group);
    assert(group !== undefined, () => `group ${write.group} has no log on this member`);
    const { entries, hardState, snapshot } = write;
    const news = hardState !== undefined && isNews(hardState, group.hardState);
    if (hardState !== undefined) group.hardState = hardState;
    if (entries.length === 0 && snapshot === undefined && !news) return this.#lastTicket;
    const ticket = ++this.#lastTicket;
    if (snapshot !== undefined) group.install(snapshot, ticket);
    if (entries.length > 0) {
      this.#checkSizes(entries);
      group.append(entries, ticket);
    }
    this.#queue.add(group, news ? write : { group: write.group, entries, snapshot }, ticket);
    return ticket;
  }

  /**
   * Persists a group's commit index with the next batch, even if nothing else changed. Otherwise it
   * waits for the group's next write, and is lost if the process exits first.
   */
  keepCommit(id: GroupId): void {
    const group = this.#groups.get(id);
    if (group === undefined) return;
    this.#queue.add(group, { group: id, entries: [] }, ++this.#lastTicket);
  }

  /**
   * Starts writing the queued data, unless a batch is in flight. Call it at the end of every turn
   * in which a write was submitted or a disk operation completed.
   */
  flush(): void {
    this.#advance();
    const idle = this.fault === undefined && this.idle && this.#twinsLeft > 0;
    if (!idle || !this.#seals.lacking(this.#lastNumber)) return;
    this.#twinsLeft--;
    this.#proveDurable(false);
  }

  #advance(): void {
    if (this.#inFlight !== 'nothing' || this.fault !== undefined) return;
    if (this.#taken === undefined) {
      if (!this.#hasWork()) return this.#finishClosing();
      this.#taken = this.#queue.take();
      for (const { group, write } of this.#taken.parts) {
        const open = this.#groups.get(group.id) === group;
        if (write.hardState !== undefined && open) this.#votes.set(group.id, write.hardState);
      }
    }
    if (this.#votes.dirty) this.#writeVotes();
    else this.#writeBatch(this.#taken);
  }

  /** Returns the groups whose requested entries were read. Step each with `storage-ready`. */
  takeFetched(): readonly GroupId[] {
    const { fetched } = this.#host;
    if (fetched.size === 0) return nothing;
    const ids = [...fetched].map(({ id }) => id);
    fetched.clear();
    return ids;
  }

  /**
   * Call periodically. Writes a durability marker (seal) when the log is idle, and retries
   * allocation if space is low.
   */
  tick(): void {
    if (this.fault !== undefined) return;
    const { batches } = this.#counts;
    this.#twinsLeft = batches - this.#batchesAtTick > batchesPerTickFew ? 0 : twinsPerTick;
    this.#batchesAtTick = batches;
    if (this.#segments.full) this.#segments.prepare();
    if (this.savesSpace && this.#closing === undefined) this.#segments.retire(0);
    this.#keepReserve();
    if (!this.idle || !this.#seals.unsafe(this.#lastNumber)) return;
    this.#seal(() => {
      this.#proveDurable(true);
      this.#advance();
    });
  }

  /** Whether a write is in flight, or a batch waits for a segment that the disk has room for. */
  get isWriting(): boolean {
    const awaitsSegment = this.#taken !== undefined && !this.#segments.full;
    return this.#inFlight !== 'nothing' || this.#seals.busy || awaitsSegment;
  }

  /** Whether a write is under way, or the next tick would start one. */
  get needsTick(): boolean {
    return !this.idle || this.#seals.busy || this.#seals.unsafe(this.#lastNumber);
  }

  /** Writes and syncs the durability marker again, unless another write will show that the disk works. */
  probe(): void {
    const isQuiet = this.idle && !this.#seals.busy && this.#closing === undefined;
    if (isQuiet && this.fault === undefined) this.#proveDurable(true);
  }

  /** Whether no write is in flight or queued. */
  get idle(): boolean {
    return this.#inFlight === 'nothing' && this.#taken === undefined && !this.#hasWork();
  }

  /**
   * `reserve`: the reserved space is in use, so reject proposals with `disk-full` and compact.
   * `full`: batches are waiting for space.
   */
  get space(): 'enough' | 'reserve' | 'full' {
    if (this.#segments.full) return 'full';
    return this.#reserve.wasNeeded ? 'reserve' : 'enough';
  }

  /** Set while the volume is nearly full: the log then trades throughput for a small footprint. */
  get savesSpace(): boolean {
    return this.#segments.savesSpace;
  }

  set savesSpace(value: boolean) {
    this.#segments.savesSpace = value;
    this.#reserve.isUrgent = value;
  }

  /** Releases the reserved space, because another component of this member found the disk full. */
  releaseReserve(): void {
    if (this.#reserve.canRelease) this.#reserve.release(() => {});
  }

  /** Writes the queued data and seals the log. Calls `then` once that is durable, or on a fault. */
  close(then: () => void): void {
    assert(this.#closing === undefined, 'the log is already closing');
    this.#closing = then;
    this.#segments.hurry();
    if (this.fault !== undefined) then();
    else this.#advance();
  }

  /** The size of all batches since the log was opened. */
  get writtenBytes(): number {
    return this.#counts.bytes;
  }

  status(): LogStatus {
    return {
      ...this.#counts,
      segments: this.#segments.count,
      cacheBytes: this.#host.cache.bytes,
      waitingBytes: this.#queue.bytes,
    };
  }

  #hasWork(): boolean {
    return !this.#queue.empty || this.#votes.dirty || this.#assembly.hasOwnWork;
  }

  #writeVotes(): void {
    this.#inFlight = 'votes';
    this.#counts.voteWrites++;
    this.#votes.write(this.#lastNumber, (error) => {
      this.#inFlight = 'nothing';
      if (error !== null) return this.#fail(error);
      this.completedWrites++;
      this.#advance();
    });
  }

  #writeBatch(taken: Taken): void {
    const number = this.#lastNumber + 1;
    const batch = this.#assembly.assemble(taken, { number, voteSequence: this.#votes.sequence });
    if (batch === undefined) {
      // No batch can be written until space is freed, so fail startup rather than wait.
      if (this.#segments.full) this.#started(noSpaceError());
      return;
    }
    if (batch.tookParts) this.#taken = undefined;
    this.#inFlight = 'batch';
    this.#disk.run(batch.task, (error) => {
      this.#inFlight = 'nothing';
      if (error !== null) return this.#fail(error);
      this.#lastNumber = number;
      this.completedWrites++;
      this.#segments.wrote(batch.bytes);
      this.#counts.batches++;
      this.#counts.entries += batch.entries;
      this.#counts.bytes += batch.bytes;
      if (batch.ticket !== undefined) this.durableTicket = batch.ticket;
      this.#host.cache.trim(this.durableTicket);
      this.#host.endMoves();
      this.#segments.retire(batch.oldestSegment);
      this.#started(null);
      if (!this.awaitsFlush || this.#closing !== undefined) this.#advance();
    });
  }

  /**
   * Writes the twin seal: a marker at the end of the segment that proves the last batch durable. It
   * does not delay later batches.
   */
  #proveDurable(sync: boolean): void {
    this.#seals.twin(this.#sealFields(), sync, (error) => {
      if (error !== null) return this.#fail(error);
      if (sync) this.completedWrites++;
      // Another batch may have completed meanwhile, or `close` may be waiting for this write.
      if (this.fault === undefined) this.#advance();
    });
  }

  /**
   * Writes the durability marker (seal) directly after the last batch. The sync of its copy at the
   * end of the segment (the twin) then makes it durable.
   */
  #seal(then: () => void): void {
    this.#inFlight = 'seal';
    this.#counts.seals++;
    this.#seals.behind(this.#sealFields(), (error) => {
      this.#inFlight = 'nothing';
      if (error !== null) this.#fail(error);
      else then();
    });
  }

  #sealFields(): { number: number; voteSequence: number; oldestSegment: number } {
    return {
      number: this.#lastNumber,
      voteSequence: this.#votes.sequence,
      oldestSegment: this.#segments.oldest.sequence,
    };
  }

  #finishClosing(): void {
    if (this.#closing === undefined || this.#segments.busy || this.#seals.busy) return;
    if (this.#seals.unsafe(this.#lastNumber)) return this.#seal(() => this.#proveDurable(true));
    const closing = this.#closing;
    this.#closing = undefined;
    closing();
  }

  #keepReserve(): void {
    if (this.#segments.full) return;
    const { segmentBytes, reserveBytes } = this.#settings;
    // After a full disk, settle for a small ballast file. Proposals resume only once it exists, and
    // the store's file may never free enough space for a full-size one.
    const isRecovering = this.savesSpace && this.#reserve.wasNeeded;
    const wanted = isRecovering
      ? 2 * lowSpaceBytes
      : reservedSegments * this.#segments.current.sizeBytes;
    const bytes = Math.min(reserveBytes, wanted);
    // The space that must stay free besides the ballast file: less if the next segment is already
    // allocated.
    const besidesBytes = this.#segments.nextReady ? bytes / 2 : 2 * segmentBytes;
    this.#reserve.make(bytes, besidesBytes, (error) => {
      if (error !== null) this.#fail(error);
    });
  }

  #checkSizes(entries: readonly Entry[]): void {
    const bytesMax = largestEntryBytes(this.#settings);
    for (const { index, data } of entries) {
      assert(
        data.length <= bytesMax,
        () => `entry ${index} has ${data.length} bytes, which exceeds the batch size limit`,
      );
    }
  }

  #fail(error: QuorateError): void {
    this.#host.fail(error);
    this.#started(error);
    const closing = this.#closing;
    this.#closing = undefined;
    closing?.();
  }

  #started(error: QuorateError | null): void {
    const starting = this.#starting;
    this.#starting = undefined;
    starting?.(error);
  }
}

function noSpaceError(): QuorateError {
  return new QuorateError('disk-full', 'not enough disk space for a new log segment', {
    details: { path: logDirectory },
  });
}

/** Whether the term or vote changed. The commit index is only a hint. */
function isNews(state: HardState, before: HardState): boolean {
  return state.term !== before.term || state.vote !== before.vote;
}
