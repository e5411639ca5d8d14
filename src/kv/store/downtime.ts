/**
 * Counts the downtime of a whole cluster. A leader that has just started does not know how long the
 * cluster was stopped, so it collects the voters' estimates before it puts a time on a command. It
 * takes the smallest of a majority: one wrong clock can then delay a timer, but never make it fire
 * early.
 *
 * Followers report to each new leader and once a minute, and record their wall clock's offset from
 * the time in its response.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { CancelController } from '../../base/cancel-signal.ts';
import { withAdditions } from '../../base/prototypes.ts';
import type { ClockAnchor } from '../../member/backup/clock-anchor.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { sleep } from '../../ports/sleep.ts';
import { majority } from '../../raft/quorum.ts';

export interface DowntimeHost {
  readonly anchor: ClockAnchor;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly self: number;
  /** How long a leader waits for reports before it counts no downtime. */
  readonly waitMs: number;
  voters(): readonly number[];
  isLeader(): boolean;
  /** Whether the store runs native commands. */
  isEnabled(): boolean;
  /** Cluster time, without downtime that has not been counted yet. */
  nowMs(): number;
  /** Resolves when this leader has applied all earlier entries. */
  catchUp(): Promise<void>;
  /** Appends the cluster time, with the downtime added, to the log. */
  resume(nowMs: number): Promise<void>;
  callLeader(report: Uint8Array): Promise<Uint8Array>;
}

const reportEveryMs = 60_000;
const retryMs = 250;
/**
 * A shorter gap is within the error of the recorded clock offsets, and does not count as downtime.
 */
const downtimeMsMin = 500;

export class Downtime {
  /**
   * Whether this process has learned the cluster time since it started, so no downtime is
   * uncounted.
   */
  isCurrent = false;
  readonly #host: DowntimeHost;
  /**
   * On the leader, by voter: its estimate of cluster time minus our monotonic time, if it has one.
   */
  readonly #reports = new Map<number, number | undefined>();
  #reported = new CancelController();
  #counting: Promise<void> | undefined;
  #cancelTimer: Cancel | undefined;
  #isSyncing = false;
  #syncsAgain = false;
  #isClosed = false;

  constructor(host: DowntimeHost) {
    this.#host = host;
    void host.anchor.settled.then(() => this.start());
  }

  /** Call it when the state or the features may have changed. It is cheap. */
  start(): void {
    if (this.#cancelTimer === undefined && !this.#isSyncing) withAdditions(() => this.#sync());
  }

  leaderChanged(): void {
    this.#reports.clear();
    this.#reported.fire(undefined);
    this.#sync();
  }

  /**
   * Resolves once any downtime is counted, so that this leader may put a time on commands. Rejects
   * if it has lost its leadership.
   */
  counted(): Promise<void> {
    if (this.isCurrent) return Promise.resolve();
    this.#counting ??= this.#count().finally(() => {
      this.#counting = undefined;
    });
    return this.#counting;
  }

  /** Takes a follower's report, and responds with cluster time. */
  async answer(payload: Uint8Array): Promise<Uint8Array> {
    const reader = new ByteReader(payload);
    this.#note(reader.number(), reader.flag() ? reader.number() : undefined);
    await this.#host.catchUp();
    await this.counted();
    return new ByteWriter(16).number(this.#host.nowMs()).finish();
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelTimer?.();
    this.#reported.fire(undefined);
    return this.#host.anchor.settled;
  }

  #note(member: number, estimateMs: number | undefined): void {
    if (this.isCurrent) return;
    const monotonicMs = this.#host.clock.monotonicMs();
    this.#reports.set(member, estimateMs === undefined ? undefined : estimateMs - monotonicMs);
    this.#reported.fire(undefined);
  }

  async #count(): Promise<void> {
    const host = this.#host;
    await host.catchUp();
    await host.anchor.settled;
    if (host.isEnabled()) {
      const offsetMs = await this.#majorityOffset();
      const nowMs = Math.floor(host.clock.monotonicMs() + (offsetMs ?? Number.NEGATIVE_INFINITY));
      const downtimeMs = nowMs - host.nowMs();
      if (downtimeMs >= downtimeMsMin) {
        await host.resume(nowMs);
        host.logger.info({ downtimeMs }, 'counted the time during which the store was stopped');
      } else await host.catchUp();
    }
    this.isCurrent = true;
  }

  async #majorityOffset(): Promise<number | undefined> {
    const { anchor, clock, self, waitMs } = this.#host;
    const untilMs = clock.monotonicMs() + waitMs;
    for (;;) {
      this.#note(self, anchor.nowMs);
      const voters = this.#host.voters();
      const reported = voters.filter((voter) => this.#reports.has(voter));
      const offsets = reported.flatMap((voter) => this.#reports.get(voter) ?? []);
      const missing = majority(voters.length) - offsets.length;
      if (missing <= 0) return Math.min(...offsets);
      const isHopeless = missing > voters.length - reported.length;
      const leftMs = untilMs - clock.monotonicMs();
      if (isHopeless || leftMs <= 0 || this.#isClosed || !this.#host.isLeader()) return undefined;
      this.#reported = new CancelController();
      await sleep(clock, leftMs, [this.#reported]);
    }
  }

  #sync(): void {
    if (this.#isClosed || !this.#host.isEnabled()) return;
    this.#syncsAgain = this.#isSyncing;
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    this.#cancelTimer?.();
    const next = (delayMs: number): void => {
      this.#isSyncing = false;
      this.#cancelTimer = undefined;
      if (this.#syncsAgain) this.#sync();
      else if (!this.#isClosed)
        this.#cancelTimer = this.#host.clock.after(delayMs, () => {
          this.#cancelTimer = undefined;
          this.#sync();
        });
    };
    this.#anchor().then(
      () => next(reportEveryMs),
      (err: unknown) => {
        this.#host.logger.debug({ err }, 'could not compare clocks with the leader; retrying');
        next(retryMs);
      },
    );
  }

  async #anchor(): Promise<void> {
    const host = this.#host;
    const { anchor } = host;
    await anchor.settled;
    let nowMs: number;
    if (host.isLeader()) {
      await host.catchUp();
      await this.counted();
      nowMs = host.nowMs();
    } else {
      const report = new ByteWriter(24).number(host.self).flag(anchor.nowMs !== undefined);
      if (anchor.nowMs !== undefined) report.number(anchor.nowMs);
      nowMs = new ByteReader(await host.callLeader(report.finish())).number();
      this.isCurrent = true;
    }
    if (!this.#isClosed) anchor.set(nowMs);
  }
}
