/** Writes a state from a backup as a snapshot, from which the group then starts. */

import { restoredOrigin } from '../../engine/cluster/restored-cluster.ts';
import type { SnapshotMetadata } from '../../engine/snapshots/snapshot-format.ts';
import { SnapshotWriter } from '../../engine/snapshots/snapshot-writer.ts';
import type { Position } from '../../raft/entry.ts';
import type { DiskSession } from '../drivers/disk-session.ts';

/**
 * Where a restored group's log starts: at its original position, but always after an empty group's.
 */
export function restoredPosition({ index, term }: Position, bumpTerm = 0): Position {
  return {
    index: Math.max(index, restoredOrigin.index),
    term: Math.max(term, restoredOrigin.term) + bumpTerm,
  };
}

export class SnapshotPlacing {
  readonly #session: DiskSession;
  readonly #writer: SnapshotWriter;

  constructor(session: DiskSession, metadata: SnapshotMetadata) {
    this.#session = session;
    this.#writer = new SnapshotWriter(session.requests, metadata);
    session.pump();
  }

  /** @throws QuorateError a disk error */
  async write(kind: 'engine' | 'chunk', bytes: Uint8Array): Promise<void> {
    const writer = this.#writer;
    while (!writer.ready && writer.failed === undefined) await this.#session.progress();
    if (writer.failed !== undefined) throw writer.failed;
    if (kind === 'engine') writer.writeEngine(bytes);
    else writer.write(bytes);
    this.#session.pump();
  }

  /**
   * Resolves once the snapshot is durable under its final name.
   * @throws QuorateError a disk error
   */
  async finish(): Promise<void> {
    await this.#session.run<null>((then) => this.#writer.finish(then as (e: unknown) => void));
  }

  /** Discards the partial snapshot. */
  abandon(): Promise<void> {
    return new Promise((resolve) => {
      this.#writer.abandon(resolve);
      this.#session.pump();
    });
  }
}
