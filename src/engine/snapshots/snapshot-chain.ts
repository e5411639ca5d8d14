/** Validates the integrity, order and checksum chain of a snapshot's frames, from any source. */
import { QuorateError } from '../../base/errors.ts';
import {
  corruptSnapshotError,
  decodeEnd,
  decodeFrame,
  decodeMetadata,
  type SnapshotFrame,
  type SnapshotMetadata,
} from './snapshot-format.ts';

export class SnapshotChain {
  readonly #path: string;
  #checksum = 0;
  #frames = 0;
  #stateBytes = 0;
  /** The offset of the next frame. */
  offset = 0;
  /** Set by the first frame. */
  metadata: SnapshotMetadata | undefined;
  /** Whether the end frame was read. */
  complete = false;

  /** @param path the file name to use in errors. */
  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Validates the frame at the start of `bytes`. An error (`snapshot-damaged`) changes no state.
   */
  take(bytes: Uint8Array): SnapshotFrame | QuorateError {
    const frame = decodeFrame(bytes);
    if (frame === undefined) return this.#corruptError('a chunk is truncated or corrupt');
    if (this.complete) return this.#corruptError('unexpected data after the end marker');
    if (frame.checksumBefore !== this.#checksum)
      return this.#corruptError('a chunk is out of order');
    if ((frame.kind === 'header') !== (this.#frames === 0))
      return this.#corruptError('chunks are out of order');
    try {
      if (frame.kind === 'header') this.metadata = decodeMetadata(frame, this.#path);
      if (frame.kind === 'end' && !this.#ends(frame))
        return this.#corruptError('chunks are missing');
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      return error.code === 'malformed-message' ? this.#corruptError(error.message) : error;
    }
    this.#checksum = frame.checksum;
    this.#frames++;
    if (frame.kind === 'chunk') this.#stateBytes += frame.content.length;
    this.complete = frame.kind === 'end';
    this.offset += frame.totalBytes;
    return frame;
  }

  #ends(frame: SnapshotFrame): boolean {
    const { frames, stateBytes } = decodeEnd(frame);
    return frames === this.#frames && stateBytes === this.#stateBytes;
  }

  #corruptError(what: string): QuorateError {
    return corruptSnapshotError(this.#path, this.offset, what);
  }
}
