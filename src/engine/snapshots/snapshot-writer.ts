/** Writes a snapshot file of the local state, at the pace at which the caller supplies it. */
import type { QuorateError } from '../../base/errors.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import { SnapshotFileWriter } from './snapshot-file-writer.ts';
import {
  encodeEnd,
  encodeFrame,
  encodeMetadata,
  frameBytesMax,
  frameChecksum,
  frameHeaderBytes,
  type SnapshotMetadata,
  snapshotPath,
} from './snapshot-format.ts';

export class SnapshotWriter {
  readonly metadata: SnapshotMetadata;
  readonly #file: SnapshotFileWriter;
  /** Reused for every chunk. */
  #frame = new Uint8Array(0);
  #checksum = 0;
  #frames = 0;
  #stateBytes = 0;

  constructor(disk: DiskRequests, metadata: SnapshotMetadata) {
    this.metadata = metadata;
    const path = snapshotPath(metadata.group, metadata.index);
    this.#file = new SnapshotFileWriter(disk, { temporary: `${path}.tmp`, path });
    this.#add(encodeMetadata(metadata));
  }

  /** Whether {@link write} may be called, because the write queue is not full. */
  get ready(): boolean {
    return this.#file.ready;
  }

  get failed(): QuorateError | undefined {
    return this.#file.failed;
  }

  /** Writes the next chunk of engine state, of any length. It is copied. */
  writeEngine(part: Uint8Array): void {
    for (let at = 0; at < part.length; at += frameBytesMax) {
      this.#add(encodeFrame('engine', part.subarray(at, at + frameBytesMax), this.#checksum));
    }
  }

  /** Writes the next chunk of machine state, of any length. It is copied. */
  write(state: Uint8Array): void {
    for (let at = 0; at < state.length; at += frameBytesMax) {
      const part = state.subarray(at, at + frameBytesMax);
      this.#stateBytes += part.length;
      const bytes = frameHeaderBytes + part.length;
      if (this.#frame.length < bytes) this.#frame = new Uint8Array(2 * bytes);
      this.#add(encodeFrame('chunk', part, this.#checksum, this.#frame.subarray(0, bytes)));
    }
  }

  /**
   * Completes the snapshot. `then` is called once it is durable under its final name, or with an
   * error: `disk-full`, `short-write` (the file is removed), `disk-failed` or `disk-sync-failed`
   * (the member must stop).
   */
  finish(then: (error: QuorateError | null) => void): void {
    const totals = { frames: this.#frames, stateBytes: this.#stateBytes };
    this.#add(encodeEnd(totals, this.#checksum));
    this.#file.finish(then);
  }

  /** Aborts the snapshot and removes its file. */
  abandon(then?: () => void): void {
    this.#file.abandon(then);
  }

  #add(frame: Uint8Array): void {
    this.#checksum = frameChecksum(frame);
    this.#frames++;
    this.#file.append(frame);
  }
}
