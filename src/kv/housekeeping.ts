/**
 * Background work: removing compacted revisions, automatic compaction, and the alarm for low space,
 * which ends automatically once there is room again.
 */

import { QuorateError } from '../base/errors.ts';
import type { Member } from '../member/member.ts';
import { onBeat } from '../ports/beats.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Disk } from '../ports/disk.ts';
import type { Logger } from '../ports/logger.ts';
import { sleep } from '../ports/sleep.ts';
import { HistorySweeper } from './history-sweeper.ts';
import type { KvMachine } from './machine.ts';
import type { Proposer } from './proposer.ts';
import type { Fill } from './space/early-compaction.ts';
import { VolumeSpace } from './volume-space.ts';

/** Automatic compaction of history. */
export interface AutoCompaction {
  /** Whether `retention` is a duration in ms (`periodic`) or a number of revisions. */
  readonly mode: 'periodic' | 'revision';
  /** 0 disables automatic compaction. */
  readonly retention: number;
}

const POLL_EVERY_MS = 250;
/** Without writes, only other files can fill the disk. */
const IDLE_POLL_EVERY_MS = 1_000;
/** How often, and at what interval, to poll until freed space shows in the store's size. */
const STORE_TURNS_MAX = 20;
const STORE_TURN_MS = 25;
/** The number of polls while waiting for a flush or a deletion: a few seconds in total. */
const WRITING_TURNS_MAX = 200;
/** Above this fraction of the quota, compacted revisions are removed at full speed. */
const HURRY_FROM = 0.5;
/** The fraction of the quota that must be free for the alarm to clear. */
const FREE_AGAIN = 0.1;
/**
 * How long space must stay free first, so that an operator who disarms the alarm manually, as etcd
 * requires, still finds it active.
 */
const FREE_MS = 5_000;
/** How long removed history may wait for a flush. A busy store flushes sooner by itself. */
const SWEPT_FLUSH_MS = 2_000;
const SHRINK_EVERY_MS = 10_000;
/** As in etcd, revision-based compaction runs every five minutes. */
const REVISION_MODE_EVERY_MS = 300_000;

export class Housekeeping {
  readonly #proposer: Proposer;
  readonly #machine: KvMachine;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #memberId: () => bigint;
  readonly #quotaBytes: number;
  readonly #autoCompaction: AutoCompaction;
  readonly #disk: Pick<Disk, 'space'>;
  #usedBytes = 0;
  readonly #volume: VolumeSpace;
  /** Whether the store's size reflects the last compaction. */
  #isCompactionWritten = (): boolean => true;
  /** When removed history is flushed at the latest. */
  #flushesAtMs = Number.POSITIVE_INFINITY;
  /** When enough space became free during the current alarm. */
  #freeSinceMs: number | undefined;
  /** Whether the store has exceeded this quota, and not fallen well below it since. */
  #wasOverQuota = false;
  readonly #isEmbedded: boolean;
  /** The alarm change in flight. */
  #raising: Promise<void> | undefined;
  /** Whether an operator raised this member's alarm. If so, it is not cleared automatically. */
  #raisedByHand = false;
  #cancel: Cancel = () => {};
  /** Whether the next poll is a long way off. */
  #isIdle = false;
  #closed = false;
  readonly #sweeper: HistorySweeper;
  readonly #stop: () => void;
  /** Past revisions with their times, oldest first, for periodic compaction. */
  #marks: { readonly atMs: number; readonly revision: number }[] = [];
  #compactedMs: number;
  #shrinksAtMs = 0;

  constructor(init: {
    readonly member: Pick<Member, 'engine'>;
    readonly proposer: Proposer;
    readonly machine: KvMachine;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly disk: Pick<Disk, 'space'>;
    readonly memberId: () => bigint;
    /** Infinity for no quota. */
    readonly quotaBytes: number;
    readonly autoCompaction: AutoCompaction;
    /** Whether no operator disarms an alarm that a full disk or an earlier quota has caused. */
    readonly isEmbedded?: boolean;
  }) {
    // `member.engine` throws once the member has stopped, which is before this closes.
    const { log } = init.member.engine;
    this.#volume = new VolumeSpace(log);
    this.#proposer = init.proposer;
    this.#machine = init.machine;
    this.#clock = init.clock;
    this.#logger = init.logger;
    this.#disk = init.disk;
    this.#isEmbedded = init.isEmbedded === true;
    this.#memberId = init.memberId;
    this.#quotaBytes = init.quotaBytes;
    this.#autoCompaction = init.autoCompaction;
    this.#compactedMs = init.clock.monotonicMs();
    const needsSpace = () => log.savesSpace || this.#usedBytes > HURRY_FROM * init.quotaBytes;
    this.#sweeper = new HistorySweeper({
      machine: init.machine,
      clock: init.clock,
      needsSpace,
      onSwept: () => this.#swept(needsSpace()),
    });
    const stopHearing = init.machine.onApplied(({ command, byMember }) => {
      if (this.#isIdle) this.#schedule(false);
      if (this.#volume.needsMeasurement) this.#measure(() => this.#alarmIfFull());
      if (command.type === 'compact') this.#sweeper.start();
      else if (command.type === 'alarm' && command.memberId === this.#memberId()) {
        // Derive this from the log entry, not from memory: after a restart, the member replays its
        // own alarms.
        this.#raisedByHand = command.action === 'activate' && !byMember;
      }
    });
    const stopWaiting = init.machine.onReplaced(() => this.#sweeper.start());
    this.#stop = () => {
      stopHearing();
      stopWaiting();
    };
    this.#schedule(false);
    this.#sweeper.start();
  }

  get quotaBytes(): number {
    return this.#quotaBytes;
  }

  /** The size of the volume, or `diskBytesMax`. */
  get volumeBytes(): number {
    return this.#volume.totalBytes;
  }

  get fill(): Fill {
    const { usedBytes } = this.#machine.model.size();
    return { usedBytes, limitBytes: this.#awaitsDiskSpace ? usedBytes : this.#quotaBytes };
  }

  /** An alarm outlasts a full disk until there is a margin, and may be about another member's disk. */
  get #awaitsDiskSpace(): boolean {
    if (this.hasAlarm) return !this.#volume.hasRecovered;
    return this.#volume.isFull || this.#machine.model.isFull;
  }

  /** Whether the last compaction shows in the store's size. */
  get isSettled(): boolean {
    return !this.#machine.model.compacting && this.#isCompactionWritten();
  }

  /** Whether this member's own NOSPACE alarm is active. */
  get hasAlarm(): boolean {
    const own = this.#memberId();
    return this.#machine.model.alarms.some(
      ({ memberId, alarm }) => memberId === own && alarm === 'no-space',
    );
  }

  /** As last measured. */
  get space(): { readonly usedBytes: number; readonly isDiskFull: boolean } {
    return { usedBytes: this.#usedBytes, isDiskFull: this.#volume.isFull };
  }

  close(): void {
    this.#closed = true;
    this.#stop();
    this.#cancel();
    this.#sweeper.close();
  }

  /**
   * Resolves once this member has removed all compacted revisions. If space is low, it also waits
   * briefly for the freed space to be counted, so that the caller can write at once.
   */
  async compacted(): Promise<void> {
    await this.#sweeper.finish();
    this.#flushSwept();
    // Wait for the store to flush the removals, which happens shortly after.
    for (let turn = 0; turn < STORE_TURNS_MAX && !this.#closed; turn++) {
      this.#usedBytes = this.#machine.model.size().usedBytes;
      if (this.#usedBytes <= this.#quotaBytes * (1 - FREE_AGAIN)) return;
      await this.#turn();
    }
  }

  /**
   * Returns the store's unused space to the file system, including space that was just freed.
   * @throws QuorateError `disk-full` if the disk cannot hold the temporary copy
   */
  async defragment(): Promise<void> {
    await this.compacted();
    const isWritten = this.#machine.writeSoon();
    // Bound the wait for a flush. Without a leader the store cannot flush, but space that was freed
    // earlier is still reclaimed.
    for (let turn = 0; turn < WRITING_TURNS_MAX && !this.#closed && !isWritten(); turn++) {
      if (this.#proposer.leadership.leader === 0) break;
      await this.#turn();
    }
    let error = await this.#shrink();
    if (
      error?.code === 'disk-full' &&
      !this.#closed &&
      this.#volume.releaseReserveFor(this.#machine.model.size().usedBytes)
    ) {
      // Retry, because the log's ballast file, released to make space, is deleted in the
      // background.
      for (let turn = 0; turn < WRITING_TURNS_MAX && error?.code === 'disk-full'; turn++) {
        await this.#turn();
        error = await this.#shrink();
      }
    }
    if (error !== null) throw error;
    // Measure now, so that a put that follows at once does not raise the alarm again.
    if (!this.#closed) await new Promise<void>((resolve) => this.#measure(resolve));
  }

  async #shrink(): Promise<QuorateError | null> {
    if (this.#closed)
      return new QuorateError('closing', 'the member closed during defragmentation');
    return new Promise((resolve) => this.#machine.shrink(resolve));
  }

  /** Makes the Raft group run, which flushes its store, and gives the flush time to finish. */
  async #turn(): Promise<void> {
    await this.#proposer.readIndex().catch(() => {});
    await sleep(this.#clock, STORE_TURN_MS);
  }

  /** Whether writes that need more space are allowed. */
  get hasSpace(): boolean {
    return this.#usedBytes <= this.#quotaBytes && this.#hasDiskSpace;
  }

  get #hasDiskSpace(): boolean {
    return this.#volume.hasRoomAfter(this.#proposer.pendingBytes);
  }

  /** Whether enough space is free to clear the alarm. */
  get #hasSpaceAgain(): boolean {
    const margin = this.#isEmbedded && !this.#wasOverQuota ? 0 : FREE_AGAIN;
    return this.#usedBytes <= this.#quotaBytes * (1 - margin) && this.#volume.mayClearAlarm;
  }

  /** Raises the NOSPACE alarm without waiting for it. */
  raiseAlarm(): void {
    void this.#alarm('activate');
  }

  /** Raises the alarm and then rejects with `no-space`, so that the caller can see the alarm. */
  async refuse(): Promise<never> {
    const shortage = this.#shortage;
    await this.#alarm('activate');
    throw new QuorateError('no-space', shortage);
  }

  get #shortage(): string {
    if (this.#hasDiskSpace) return `the storage quota of ${this.#quotaBytes} bytes is exceeded`;
    const { freeBytes, flushBytes, isFull } = this.#volume;
    const pending = isFull
      ? ''
      : `, and ${this.#proposer.pendingBytes + flushBytes} are being written`;
    return `the disk is full: ${freeBytes} bytes are free${pending}`;
  }

  #schedule(isIdle: boolean): void {
    this.#isIdle = isIdle;
    this.#cancel();
    this.#cancel = onBeat(this.#clock, isIdle ? IDLE_POLL_EVERY_MS : POLL_EVERY_MS, () => {
      this.#poll();
      if (!this.#closed) this.#schedule(this.hasSpace && !this.hasAlarm);
    });
  }

  #measure(done?: () => void): void {
    const { usedBytes, fileBytes } = this.#machine.model.size();
    this.#usedBytes = usedBytes;
    this.#wasOverQuota = usedBytes > this.#quotaBytes * (this.#wasOverQuota ? 1 - FREE_AGAIN : 1);
    this.#volume.measurementStarted();
    this.#disk.space((space) => {
      // Read only now, or a flush that has ended meanwhile would count twice.
      const { unflushedBytes } = this.#machine;
      if (space instanceof QuorateError)
        this.#logger.debug({ err: space }, 'could not determine the free disk space');
      else this.#volume.update(space, { unusedBytes: fileBytes - usedBytes, unflushedBytes });
      done?.();
    });
  }

  #poll(): void {
    this.#measure();
    if (this.hasAlarm && !this.#raisedByHand) this.#checkSpace();
    else this.#freeSinceMs = undefined;
    this.#alarmIfFull();
    if (this.#clock.monotonicMs() >= this.#flushesAtMs) this.#flushSwept();
    this.#compactByItself();
    this.#shrinkByItself();
  }

  /** The store's file may have taken the space that the log needs, and no operator defragments it. */
  #shrinkByItself(): void {
    if (!this.#isEmbedded || !this.#volume.needsShrinking(this.#usedBytes)) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#shrinksAtMs || !this.#machine.isComplete) return;
    this.#shrinksAtMs = nowMs + SHRINK_EVERY_MS;
    this.#machine.shrink((err) => {
      if (err !== null && !this.#closed)
        this.#logger.warn({ err }, 'could not defragment the store on a full disk; retrying');
    });
  }

  /** Does not wait for a local write: other members' writes are replicated to this disk too. */
  #alarmIfFull(): void {
    if (!this.#closed && !this.hasAlarm && this.#volume.isFull) this.raiseAlarm();
  }

  #checkSpace(): void {
    if (!this.#hasSpaceAgain) {
      this.#freeSinceMs = undefined;
      // A read makes the Raft group run, which flushes its store.
      void this.#proposer.readIndex().catch(() => {});
      return;
    }
    const nowMs = this.#clock.monotonicMs();
    this.#freeSinceMs ??= nowMs;
    if (nowMs - this.#freeSinceMs >= FREE_MS) void this.#alarm('deactivate');
  }

  /** Proposes an alarm change, or waits for the one already in flight. Never rejects. */
  #alarm(action: 'activate' | 'deactivate'): Promise<void> {
    this.#raising ??= this.#propose(action).finally(() => {
      this.#raising = undefined;
    });
    return this.#raising;
  }

  async #propose(action: 'activate' | 'deactivate'): Promise<void> {
    const command = {
      type: 'alarm',
      action,
      memberId: this.#memberId(),
      alarm: 'no-space',
    } as const;
    const fields = {
      usedBytes: this.#usedBytes,
      quotaBytes: this.#quotaBytes,
      freeBytes: this.#volume.freeBytes,
    };
    const message =
      action === 'activate'
        ? `rejecting new writes: ${this.#shortage}`
        : 'space is available again; accepting writes';
    try {
      await this.#proposer.propose(command, { asMember: true });
      this.#logger.warn({ alarm: 'NOSPACE', action, ...fields }, message);
    } catch (error) {
      this.#logger.debug({ err: error }, 'could not raise an alarm');
    }
  }

  #swept(needsSpace: boolean): void {
    this.#isCompactionWritten = this.#machine.watchWrite();
    this.#flushesAtMs = Math.min(this.#flushesAtMs, this.#clock.monotonicMs() + SWEPT_FLUSH_MS);
    if (needsSpace) this.#flushSwept();
  }

  /** Removed records count as used until they are flushed, and an idle store flushes rarely. */
  #flushSwept(): void {
    this.#flushesAtMs = Number.POSITIVE_INFINITY;
    if (this.#closed || this.#isCompactionWritten()) return;
    this.#machine.writeSoon();
    void this.#proposer.readIndex().catch(() => {});
  }

  #compactByItself(): void {
    const { mode, retention } = this.#autoCompaction;
    if (retention <= 0) return;
    const nowMs = this.#clock.monotonicMs();
    const everyMs =
      mode === 'revision' ? REVISION_MODE_EVERY_MS : Math.min(retention / 10, 360_000);
    const { revision } = this.#machine.model;
    if (nowMs - this.#compactedMs < everyMs) return;
    this.#compactedMs = nowMs;
    if (mode === 'revision') return this.#compactTo(revision - retention);
    this.#marks.push({ atMs: nowMs, revision });
    let target = 0;
    while (this.#marks[0] !== undefined && this.#marks[0].atMs <= nowMs - retention) {
      target = this.#marks.shift()!.revision;
    }
    this.#compactTo(target);
  }

  /** Proposes a compaction for the whole cluster. Does nothing on a follower. */
  #compactTo(revision: number): void {
    const { compactRevision } = this.#machine.model;
    if (revision <= 0 || revision <= compactRevision) return;
    if (!this.#proposer.leadership.isLeader) return;
    this.#proposer
      .propose({ type: 'compact', revision }, { asMember: true })
      .then(() => this.#logger.info({ revision }, 'history was compacted'))
      .catch((error: unknown) => this.#logger.debug({ err: error }, 'automatic compaction failed'));
  }
}
