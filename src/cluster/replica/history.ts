/** Lets a process detect that an operator has restored the store since it began to use it. */
import { QuorateError } from '../../base/errors.ts';

/** Identifies the data that an application has seen. The cluster's record is one. */
export interface History {
  /** The Raft cluster that holds the data. It also changes when a sealed store starts again. */
  readonly clusterId: number;
  /** Absent without a bucket, and while an outage has kept the record from being read. */
  readonly storeId?: string | undefined;
  /** The number of restores. Present if `storeId` is. */
  readonly restores?: number | undefined;
  /** How many of them were automatic. The application goes on after those. */
  readonly recoveries?: number | undefined;
}

/** A backend whose store an operator may restore while processes share its directory. */
export interface HasHistory {
  /** Known by the time that the backend has opened. */
  readonly history?: KnownHistory | undefined;
}

/** The latest history of the data that a process uses. */
export class KnownHistory {
  #current: History | undefined;
  readonly #listeners = new Set<(history: History) => void>();

  constructor(initial?: History) {
    this.#current = initial;
  }

  /** Undefined until the process uses the store. */
  get current(): History | undefined {
    return this.#current;
  }

  /**
   * Moves on to `next` unless an operator has restored or replaced the data, and returns whether it has.
   * A Raft cluster never loses one, even if its record is deleted and recreated with a new store id.
   */
  advance({ clusterId, storeId, restores = 0, recoveries = 0 }: History): boolean {
    const seen = this.#current;
    const isSameCluster = clusterId === seen?.clusterId;
    const isSameStore =
      storeId !== undefined &&
      storeId === seen?.storeId &&
      restores - recoveries === (seen.restores ?? 0) - (seen.recoveries ?? 0);
    if (seen !== undefined && !isSameCluster && !isSameStore) return false;
    // A record has no cluster id between a restore and the next start.
    const hasRecovered = isSameStore && recoveries > (seen.recoveries ?? 0);
    const isStale = isSameStore && recoveries < (seen.recoveries ?? 0);
    const addsNothing =
      clusterId === 0 || (isSameCluster && (isSameStore || storeId === undefined));
    if (isStale || (addsNothing && !hasRecovered)) return true;
    const next = { clusterId, storeId, restores, recoveries };
    this.#current = next;
    for (const listener of this.#listeners) listener(next);
    return true;
  }

  /** Calls `listener` with the current history, if any, and each later one. Returns how to stop. */
  follow(listener: (history: History) => void): () => void {
    this.#listeners.add(listener);
    if (this.#current !== undefined) listener(this.#current);
    return () => void this.#listeners.delete(listener);
  }
}

export function restoredError(subject = 'the store'): QuorateError {
  const text = `${subject} was restored or replaced, so what this process has read may no longer be true: restart it`;
  return new QuorateError('cluster-restored', text);
}
