/** A snapshot's frames straight from a store, for one transfer by a leader that has no room for the file. */
import { QuorateError } from '../../base/errors.ts';
import {
  encodeEnd,
  encodeFrame,
  encodeMetadata,
  frameBytesMax,
  frameChecksum,
  type SnapshotMetadata,
} from './snapshot-format.ts';
import type { ReadFrame } from './snapshot-reader.ts';

type Parts = Iterator<Uint8Array, void>;
export type SentFrame = Pick<ReadFrame, 'offset' | 'bytes' | 'kind'>;

/** A group's state at one position, which is read lazily. */
export interface CapturedState {
  readonly metadata: SnapshotMetadata;
  readonly engine: Parts;
  readonly chunks: Parts;
}

export class SnapshotStream {
  readonly metadata: SnapshotMetadata;
  isClosed = false;
  readonly #chunks: Parts;
  readonly #frames: Iterator<SentFrame, void>;

  constructor(state: CapturedState) {
    this.metadata = state.metadata;
    this.#chunks = state.chunks;
    this.#frames = framesOf(state);
  }

  /** It cannot seek. A follower ignores the frames that it has. */
  next(then: (frame: SentFrame | QuorateError) => void): void {
    const frame = this.isClosed ? undefined : this.#frames.next().value;
    then(frame ?? new QuorateError('unknown-transfer', 'the snapshot was abandoned'));
  }

  close(): void {
    if (!this.isClosed) this.#chunks.return?.();
    this.isClosed = true;
  }
}

function* framesOf({ metadata, engine, chunks }: CapturedState): Generator<SentFrame, void> {
  const totals = { frames: 1, stateBytes: 0 };
  let bytes = encodeMetadata(metadata);
  let offset = bytes.length;
  yield { kind: 'header', offset: 0, bytes };
  for (const kind of ['engine', 'chunk'] as const) {
    const parts = kind === 'engine' ? engine : chunks;
    for (let part = parts.next(); part.done !== true; part = parts.next()) {
      if (kind === 'chunk') totals.stateBytes += part.value.length;
      for (let at = 0; at < part.value.length; at += frameBytesMax) {
        bytes = encodeFrame(
          kind,
          part.value.subarray(at, at + frameBytesMax),
          frameChecksum(bytes),
        );
        yield { kind, offset, bytes };
        offset += bytes.length;
        totals.frames++;
      }
    }
  }
  yield { kind: 'end', offset, bytes: encodeEnd(totals, frameChecksum(bytes)) };
}
