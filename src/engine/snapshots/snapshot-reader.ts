/** Reads a snapshot on demand, to restore or transfer it. Only one frame is in memory at a time. */
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import { SnapshotChain } from './snapshot-chain.ts';
import {
  decodePiece,
  type PieceKind,
  pieceBytesMax,
  pieceHeadBytes,
  type SnapshotFacts,
  snapshotDamaged,
} from './snapshot-format.ts';

export interface ReadPiece {
  readonly kind: PieceKind;
  /** Where the piece begins in the file. */
  readonly offset: number;
  /** As it lies on disk, to be sent. */
  readonly bytes: Uint8Array;
  /** What is in it: for a `chunk`, state. */
  readonly content: Uint8Array;
}

export class SnapshotReader {
  readonly #disk: DiskRequests;
  readonly #path: string;
  /** Undefined where reading began in the midst: then each piece is checked by itself only. */
  readonly #chain: SnapshotChain | undefined;
  #offset: number;
  #reading = false;
  /** The last piece has been read. */
  ended = false;

  /** @param offset where a piece begins: what a receiver has already. */
  constructor(disk: DiskRequests, path: string, offset = 0) {
    this.#disk = disk;
    this.#path = path;
    this.#offset = offset;
    this.#chain = offset === 0 ? new SnapshotChain(path) : undefined;
  }

  /** Known after the first piece, where reading began with it. */
  get facts(): SnapshotFacts | undefined {
    return this.#chain?.facts;
  }

  /**
   * The next piece. One at a time, and none after the end. `snapshot-damaged`, `format-too-new`,
   * or what the disk failed with.
   */
  next(then: (piece: ReadPiece | QuorateError) => void): void {
    assert(!this.#reading && !this.ended, 'the snapshot reader is busy or has ended');
    this.#reading = true;
    const offset = this.#offset;
    const lengthBytes = pieceHeadBytes + pieceBytesMax;
    const read = { type: 'read' as const, path: this.#path, position: offset, lengthBytes };
    this.#disk.bytes(read, (bytes) => {
      this.#reading = false;
      if (bytes instanceof QuorateError) return then(bytes);
      const piece = this.#chain === undefined ? decodePiece(bytes) : this.#chain.take(bytes);
      if (piece === undefined) {
        return then(snapshotDamaged(this.#path, offset, 'a chunk is truncated or corrupt'));
      }
      if (piece instanceof QuorateError) return then(piece);
      this.#offset += piece.totalBytes;
      this.ended = piece.kind === 'end';
      const { kind, content, totalBytes } = piece;
      then({ kind, offset, content, bytes: bytes.subarray(0, totalBytes) });
    });
  }

  /** Lets go of the file. */
  close(): void {
    this.#disk.run({ type: 'close', path: this.#path }, () => {});
  }
}
