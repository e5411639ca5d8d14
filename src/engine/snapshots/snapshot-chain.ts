/** Validates the integrity, order and checksum chain of a snapshot's frames, from any source. */
import { QuorateError } from '../../base/errors.ts';
import {
  decodeEnd,
  decodeFacts,
  decodePiece,
  type Piece,
  type SnapshotFacts,
  snapshotDamaged,
} from './snapshot-format.ts';

export class SnapshotChain {
  readonly #path: string;
  #checksum = 0;
  #pieces = 0;
  #stateBytes = 0;
  /** The offset of the next frame. */
  offset = 0;
  /** Set by the first frame. */
  facts: SnapshotFacts | undefined;
  /** Whether the end frame was read. */
  complete = false;

  /** @param path the file name to use in errors. */
  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Validates the frame at the start of `bytes`. An error (`snapshot-damaged`) changes no state.
   */
  take(bytes: Uint8Array): Piece | QuorateError {
    const piece = decodePiece(bytes);
    if (piece === undefined) return this.#damaged('a chunk is truncated or corrupt');
    if (this.complete) return this.#damaged('unexpected data after the end marker');
    if (piece.checksumBefore !== this.#checksum) return this.#damaged('a chunk is out of order');
    if ((piece.kind === 'header') !== (this.#pieces === 0))
      return this.#damaged('chunks are out of order');
    try {
      if (piece.kind === 'header') this.facts = decodeFacts(piece, this.#path);
      if (piece.kind === 'end' && !this.#ends(piece)) return this.#damaged('chunks are missing');
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      return error.code === 'malformed-message' ? this.#damaged(error.message) : error;
    }
    this.#checksum = piece.checksum;
    this.#pieces++;
    if (piece.kind === 'chunk') this.#stateBytes += piece.content.length;
    this.complete = piece.kind === 'end';
    this.offset += piece.totalBytes;
    return piece;
  }

  #ends(piece: Piece): boolean {
    const { pieces, stateBytes } = decodeEnd(piece);
    return pieces === this.#pieces && stateBytes === this.#stateBytes;
  }

  #damaged(what: string): QuorateError {
    return snapshotDamaged(this.#path, this.offset, what);
  }
}
