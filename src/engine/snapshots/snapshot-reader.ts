/** Reads a snapshot on demand, to restore or transfer it. Only one frame is in memory at a time. */
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import { SnapshotChain } from './snapshot-chain.ts';
import {
  corruptSnapshotError,
  declaredFrameBytes,
  decodeFrame,
  type FrameKind,
  frameBytesMax,
  frameHeaderBytes,
} from './snapshot-format.ts';

export interface ReadFrame {
  readonly kind: FrameKind;
  /** The frame's offset in the file. */
  readonly offset: number;
  /** The raw frame as stored on disk, for sending. */
  readonly bytes: Uint8Array;
  /** The payload, which for a `chunk` is machine state. */
  readonly content: Uint8Array;
}

/** The most that one read needs: the largest frame, and the header of the next. */
export const readBytesMax = frameBytesMax + 2 * frameHeaderBytes;

export class SnapshotReader {
  readonly #disk: DiskRequests;
  readonly #path: string;
  /** Undefined if reading started mid-file, in which case each frame is verified on its own. */
  readonly #chain: SnapshotChain | undefined;
  #offset: number;
  /** An upper bound for the size of the frame at `#offset`. */
  #frameBytes = frameHeaderBytes + frameBytesMax;
  #reading = false;
  /** Whether the end frame was read. */
  ended = false;

  /** @param offset the frame boundary to start at: the number of bytes a receiver already has. */
  constructor(disk: DiskRequests, path: string, offset = 0) {
    this.#disk = disk;
    this.#path = path;
    this.#offset = offset;
    this.#chain = offset === 0 ? new SnapshotChain(path) : undefined;
  }

  /**
   * Reads the next frame. Must not be called concurrently or after the end. Fails with
   * `snapshot-damaged`, `format-too-new` or a disk error.
   * @param into a buffer of {@link readBytesMax} bytes to read into, instead of a new one
   */
  next(then: (frame: ReadFrame | QuorateError) => void, into?: Uint8Array): void {
    assert(!this.#reading && !this.ended, 'the snapshot reader is busy or has ended');
    this.#reading = true;
    const offset = this.#offset;
    // Read the following header too. Most frames are far smaller than the maximum.
    const lengthBytes = this.#frameBytes + frameHeaderBytes;
    const read = { type: 'read' as const, path: this.#path, position: offset, lengthBytes, into };
    this.#disk.bytes(read, (bytes) => {
      this.#reading = false;
      if (bytes instanceof QuorateError) return then(bytes);
      const frame = this.#chain === undefined ? decodeFrame(bytes) : this.#chain.take(bytes);
      if (frame === undefined) {
        return then(corruptSnapshotError(this.#path, offset, 'a chunk is truncated or corrupt'));
      }
      if (frame instanceof QuorateError) return then(frame);
      this.#offset += frame.totalBytes;
      this.#frameBytes = declaredFrameBytes(bytes, frame.totalBytes);
      this.ended = frame.kind === 'end';
      const { kind, content, totalBytes } = frame;
      then({ kind, offset, content, bytes: bytes.subarray(0, totalBytes) });
    });
  }

  /** Closes the file. */
  close(): void {
    this.#disk.run({ type: 'close', path: this.#path }, () => {});
  }
}
