/**
 * Receives a snapshot in its on-disk format. Each frame is verified before it is written, so a
 * broken connection loses only the frame in flight. The transfer resumes at
 * {@link SnapshotReceiver.goodBytes}.
 */
import { QuorateError } from '../../base/errors.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import { SnapshotChain } from './snapshot-chain.ts';
import { SnapshotFileWriter } from './snapshot-file-writer.ts';
import { corruptSnapshotError, type SnapshotMetadata, snapshotPath } from './snapshot-format.ts';

/** Which snapshot is expected. */
export type ExpectedSnapshot = Pick<SnapshotMetadata, 'clusterId' | 'group' | 'index' | 'term'>;

export class SnapshotReceiver {
  readonly expected: ExpectedSnapshot;
  readonly #path: string;
  readonly #file: SnapshotFileWriter;
  readonly #chain: SnapshotChain;

  constructor(disk: DiskRequests, expected: ExpectedSnapshot) {
    this.expected = expected;
    this.#path = snapshotPath(expected.group, expected.index);
    const temporary = `${this.#path}.part`;
    this.#file = new SnapshotFileWriter(disk, { temporary, path: this.#path });
    this.#chain = new SnapshotChain(temporary);
  }

  /** The number of bytes accepted, which is the required offset of the next frame. */
  get goodBytes(): number {
    return this.#chain.offset;
  }

  /** Whether {@link take} may be called, because the write queue is not full. */
  get ready(): boolean {
    return this.#file.ready;
  }

  /** Whether all frames have arrived, so that {@link finish} can be called. */
  get complete(): boolean {
    return this.#chain.complete;
  }

  /** Available after the first frame. */
  get metadata(): SnapshotMetadata | undefined {
    return this.#chain.metadata;
  }

  get failed(): QuorateError | undefined {
    return this.#file.failed;
  }

  /**
   * Accepts the frame at `offset`. A duplicate (resent after a broken
   * connection) is ignored. Returns `snapshot-damaged` if it is not the expected frame, which may
   * then be resent.
   */
  take(offset: number, frame: Uint8Array): QuorateError | null {
    if (offset < this.goodBytes) return null;
    if (offset > this.goodBytes) {
      return corruptSnapshotError(
        this.#path,
        this.goodBytes,
        `received a chunk for offset ${offset} instead`,
      );
    }
    // Another snapshot's header has a valid checksum too, so compare it before accepting it.
    if (offset === 0) {
      const wrong = this.#wrongHeader(frame);
      if (wrong !== null) return wrong;
    }
    const taken = this.#chain.take(frame);
    if (taken instanceof QuorateError) return taken;
    this.#file.append(
      frame.length === taken.totalBytes ? frame : frame.subarray(0, taken.totalBytes),
    );
    return null;
  }

  /** Makes the snapshot durable under its final name; see `SnapshotWriter.finish`. */
  finish(then: (error: QuorateError | null) => void): void {
    this.#file.finish(then);
  }

  /** Aborts the transfer and removes its file. */
  abandon(then?: () => void): void {
    this.#file.abandon(then);
  }

  #wrongHeader(frame: Uint8Array): QuorateError | null {
    const trial = new SnapshotChain(this.#path);
    const taken = trial.take(frame);
    if (taken instanceof QuorateError) return taken;
    const { clusterId, group, index, term } = trial.metadata!;
    const { expected } = this;
    const same =
      clusterId === expected.clusterId &&
      group === expected.group &&
      index === expected.index &&
      term === expected.term;
    return same
      ? null
      : corruptSnapshotError(this.#path, 0, 'its header belongs to a different snapshot');
  }
}
