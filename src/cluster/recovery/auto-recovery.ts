/**
 * Restores a cluster that has let its lease expire, without an operator. lease.ts has the safety
 * argument. The steps may be repeated or run by several replicas, and the first to finish wins:
 * 1. Revoke the lease, so that the cluster never serves again.
 * 2. Fence its backup, so that every completed `flush()` is in what is read next.
 * 3. Choose a survivor or the backup, and seal the record with it, as an operator's restore does.
 */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { fenceArchive } from '../../member/archive/read-archive.ts';
import type { Logger } from '../../ports/logger.ts';
import { sleep } from '../../ports/sleep.ts';
import { hasExpired, type LeaseWatch, renewalsPerLease, watched } from '../lease/lease.ts';
import type { ClusterRecord } from '../record/record.ts';
import { hasSameLease, recordState, revoked } from '../record/record-changes.ts';
import { messageOf, Notices, restoreAdvice } from '../replica/notices.ts';
import { findBackup } from './bucket-backup.ts';
import { planRestore, type RestoreInit } from './operator-restore.ts';
import { bestSurvivor, findSurvivors } from './survivors.ts';

export interface RecoveryInit extends Pick<RestoreInit, 'ports' | 'records' | 'keys' | 'access'> {
  readonly logger: Logger;
  /** Whether this replica may begin a recovery. Any replica may finish one. */
  readonly recovers: boolean;
  readonly stop: CancelSignal;
  /** Whether this replica is in touch with a quorum of its cluster. */
  hasQuorum(): boolean;
}

/** A failed read restarts the watch, so an unreliable bucket must get only a few per lease. */
const readsPerLease = 20;
const readEveryMs = { min: 500, max: 1_500 };
/** A member that has a quorum says so at once. */
const quorumMsMax = 500;

export class AutoRecovery {
  readonly #init: RecoveryInit;
  readonly #notices: Notices;
  #watch: LeaseWatch | undefined;
  /** The record with this replica's revocation. */
  #revoked: ClusterRecord | undefined;

  constructor(init: RecoveryInit) {
    this.#init = init;
    this.#notices = new Notices(init.ports.clock, init.logger, 0);
  }

  /** Runs until the replica stops. Never rejects. */
  async run(): Promise<void> {
    const { ports, records, stop } = this.#init;
    while (!stop.aborted) {
      try {
        await this.#step();
      } catch (error) {
        const advice = restoreAdvice(records.access.opened);
        if (!stop.aborted)
          this.#notices.waiting(`cannot recover the store yet: ${messageOf(error)}. ${advice}`);
      }
      const leaseMs = records.latest?.lease?.durationMs ?? Number.POSITIVE_INFINITY;
      const { min, max } = readEveryMs;
      const pauseMs = this.#watch ? Math.min(max, Math.max(min, leaseMs / readsPerLease)) : min;
      await sleep(ports.clock, Math.min(pauseMs, leaseMs / renewalsPerLease), [stop]);
    }
  }

  get #isStranded(): boolean {
    const { records, recovers, hasQuorum } = this.#init;
    if (recordState(records.latest) === 'recovering') return true;
    return recovers && records.latest?.lease !== undefined && !hasQuorum();
  }

  async #step(): Promise<void> {
    const { ports, records, logger, stop } = this.#init;
    const record = this.#isStranded
      ? await records.read(stop).catch((err: unknown) => {
          const level = this.#watch === undefined || stop.aborted ? 'debug' : 'warn';
          logger[level]({ err }, "could not read the cluster's lease; watching it from the start");
          return undefined;
        })
      : undefined;
    const nowMs = ports.clock.monotonicMs();
    const before = this.#watch;
    const watch = watched(before, record, nowMs);
    this.#watch = watch;
    if (watch === undefined) return this.#notices.reset();
    if (before && watch.sinceMs > before.sinceMs && hasSameLease(record, before.record)) {
      const text = `the cluster's lease went unread for ${Math.round(nowMs - before.seenMs)} ms; watching it from the start. If this repeats, check the bucket's latency`;
      logger.warn({}, text);
    }
    if (!hasSameLease(this.#revoked, watch.record)) {
      if (!hasExpired(watch)) return;
      // If this write fails, so may the cluster's, so watch the lease from the start again.
      this.#watch = undefined;
      if (!(await this.#revoke(watch.record))) return;
    }
    await this.#restore(this.#revoked!);
  }

  /** Resolves to whether this replica has revoked the lease. */
  async #revoke(record: ClusterRecord): Promise<boolean> {
    const { records, stop } = this.#init;
    // A revocation cannot be undone, so first make sure that it is needed, and that it can succeed.
    const { survivors } = await findSurvivors(this.#init, record, { timeoutMs: quorumMsMax });
    const isRevoked = recordState(record) === 'recovering';
    if (!isRevoked && survivors.some(({ position }) => position.hasQuorum)) return false;
    const source =
      (await findBackup(this.#init, record)) ??
      bestSurvivor((await findSurvivors(this.#init, record)).survivors, undefined);
    if (source === undefined) throw new Error('the bucket has no backup');
    let isWritten = false;
    const result = await records.update((found) => {
      const next = this.#isStranded ? revoked(found, record) : undefined;
      isWritten = next !== undefined;
      return next;
    }, stop);
    if (isWritten) this.#revoked = result;
    return isWritten;
  }

  async #restore(record: ClusterRecord): Promise<void> {
    const { records, keys, logger, stop } = this.#init;
    await fenceArchive(records.access.archive(record.archive, keys), record.clusterId, stop);
    const { apply, source, from, loss } = await planRestore({
      ...this.#init,
      force: true,
      revoked: record,
    });
    if (stop.aborted) return;
    await apply();
    const text = `the cluster of epoch ${record.epoch} lost its quorum, and was recovered automatically. ${loss}`;
    logger.error({ source, from }, text);
  }
}
