/** Reads the record for a replica without a member, and checks that the application may go on with it. */

import type { ReplicaDirectory } from '../replica/directory.ts';
import type { Finder, FinderInit } from '../replica/finder.ts';
import { type History, type KnownHistory, restoredError } from '../replica/history.ts';
import { applyEveryMs } from '../roles/applicants.ts';
import type { ClusterRecord, RecordRepository } from './record.ts';
import { readEveryMs } from './record-keeper.ts';

export interface FollowerInit extends FinderInit {
  /** Undefined for a replica that stays a client. */
  readonly directory: ReplicaDirectory | undefined;
  /** What the application has seen, also through the previous owner of a shared directory. */
  readonly history: KnownHistory;
}

export class RecordFollower {
  hasRead = false;
  readonly #init: FollowerInit;
  readonly #finder: Finder;
  #readMs = Number.NEGATIVE_INFINITY;

  constructor(init: FollowerInit, finder: Finder) {
    this.#init = init;
    this.#finder = finder;
  }

  async read(records: RecordRepository): Promise<ClusterRecord | undefined> {
    const { ports, stop, directory, logger } = this.#init;
    const { connection, isConnected } = this.#finder;
    const nowMs = ports.clock.monotonicMs();
    const read = async (): Promise<ClusterRecord | undefined> => {
      this.#readMs = nowMs;
      const record = await records.read(stop);
      this.hasRead = true;
      if (directory !== undefined) await records.access.probe(stop);
      return record;
    };
    // A replica that knows the cluster must not depend on the bucket to reach it.
    const knowsCluster =
      connection !== undefined || (this.hasServed && records.latest !== undefined);
    const inBackground = knowsCluster && (isConnected || !records.access.isHealthy);
    if (inBackground && nowMs - this.#readMs >= (isConnected ? readEveryMs : applyEveryMs))
      read().catch((err: unknown) => logger.debug({ err }, "could not read the cluster's record"));
    const record = inBackground ? records.latest : await read();
    if (record === undefined || this.continuesWith(record)) return record;
    throw restoredError(`the store in ${records.access.opened.location}`);
  }

  get hasServed(): boolean {
    return this.#init.history.current !== undefined;
  }

  /** Whether the application may go on with this data. If so, it counts as seen from now on. */
  continuesWith(next: History): boolean {
    const { history, logger, records } = this.#init;
    const seen = history.current;
    if (seen === undefined) return true;
    if (!history.advance(next)) return false;
    const { loss } = records?.latest ?? {};
    if (
      loss !== undefined &&
      seen.storeId !== undefined &&
      history.current!.recoveries !== (seen.recoveries ?? 0)
    ) {
      const text = `the store was recovered automatically, and writes after ${new Date(loss.keptUntilMs).toISOString()} may be lost`;
      logger.error({}, text);
    }
    return true;
  }
}
