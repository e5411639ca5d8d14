/**
 * A typed machine's snapshot: a sequence of frames (length, kind, content), split into chunks of
 * limited size. The order is header, non-collection fields, collection entries, and a trailer with
 * the state hash.
 */
import { QuorateError } from '../base/errors.ts';
import { joinBytes } from '../base/join-bytes.ts';
import type { MachineRestore, PartFacts } from '../engine/group/machine.ts';
import type { Key } from './key.ts';
import type { FrozenState } from './table.ts';
import { ValueReader } from './value-reader.ts';
import { ValueWriter } from './value-writer.ts';

const HEAD = 1;
const PLAIN = 2;
const ENTRIES = 3;
const END = 4;

/** Since format 2, the header lists the state fields. */
const FORMAT = 2;
const CHUNK_BYTES_MAX = 256 * 2 ** 10;
/** Small enough that producing one frame takes well below a millisecond. */
const FRAME_BYTES = 16 * 2 ** 10;
/** A frame holds at least one entry, and an entry cannot exceed the log's size limit. */
const FRAME_BYTES_MAX = 64 * 2 ** 20;

/** The machine metadata in a snapshot. */
export interface SnapshotHead {
  /** The active machine version, or 0 if no command has been applied yet and there is no state. */
  readonly active: number;
  readonly lastIndex: number;
  /** The version that each member has announced support for. */
  readonly announced: ReadonlyMap<number, number>;
}

/** A decoded snapshot frame. */
export type SnapshotFrame =
  | ({ readonly type: 'head' } & SnapshotHead & {
        /** The state's fields. Undefined in format 1. */
        readonly parts: readonly PartFacts[] | undefined;
      })
  | { readonly type: 'plain'; readonly name: string; readonly bytes: Uint8Array }
  | { readonly type: 'entries'; readonly name: string; readonly entries: [Key, unknown][] }
  | { readonly type: 'end'; readonly hash: number };

/** Produces a snapshot's chunks lazily, and closes the state at the end. */
export function snapshotChunks(
  head: SnapshotHead & { readonly parts: readonly PartFacts[] },
  state: FrozenState | undefined,
  hash: number,
): Iterator<Uint8Array, void> {
  const chunks = cut(frames(head, state, hash));
  let open = true;
  const end = (): void => {
    if (open) state?.close();
    open = false;
  };
  // Wrap the generator: one that is closed before it starts would not run a `finally` block.
  return {
    next() {
      const step = chunks.next();
      if (step.done === true) end();
      return step;
    },
    return() {
      end();
      return { done: true, value: undefined };
    },
  };
}

function* cut(frames: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  for (const frame of frames) {
    for (let at = 0; at < frame.length; at += CHUNK_BYTES_MAX) {
      yield frame.subarray(at, at + CHUNK_BYTES_MAX);
    }
  }
}

function* frames(
  head: SnapshotHead & { readonly parts: readonly PartFacts[] },
  state: FrozenState | undefined,
  hash: number,
): Generator<Uint8Array, void> {
  const writer = new ValueWriter(2 * FRAME_BYTES);
  const begin = () => writer.clear(FRAME_BYTES_MAX);
  begin().byte(HEAD).number(FORMAT).number(head.active).number(head.lastIndex);
  writer.number(head.announced.size);
  for (const [member, version] of head.announced) writer.number(member).number(version);
  writer.number(head.parts.length);
  for (const { name, kind } of head.parts) writer.text(name).text(kind);
  yield framed(writer);
  for (const { name, bytes } of state?.plain ?? []) {
    begin().byte(PLAIN).text(name).number(bytes.length).raw(bytes);
    yield framed(writer);
  }
  for (const { name, table } of state?.tables ?? []) {
    begin();
    for (const [key, value] of table.entries()) {
      if (writer.length === 0) writer.byte(ENTRIES).text(name);
      writer.value(key).value(value);
      if (writer.length < FRAME_BYTES) continue;
      yield framed(writer);
      begin();
    }
    if (writer.length > 0) yield framed(writer);
  }
  yield framed(begin().byte(END).number(hash));
}

function framed(writer: ValueWriter): Uint8Array {
  const content = writer.written();
  const frame = new Uint8Array(4 + content.length);
  new DataView(frame.buffer).setUint32(0, content.length, true);
  frame.set(content, 4);
  return frame;
}

/** Reassembles frames from chunks with arbitrary boundaries. */
export class FrameReader {
  #rest = new Uint8Array(0);

  /** True if no partial frame is buffered. */
  get isWhole(): boolean {
    return this.#rest.length === 0;
  }

  /** @throws QuorateError `snapshot-damaged`, `malformed-message`, `format-too-new` */
  *chunk(chunk: Uint8Array): Generator<SnapshotFrame, void> {
    const bytes = this.#rest.length > 0 ? joinBytes([this.#rest, chunk]) : chunk;
    let at = 0;
    while (bytes.length - at >= 4) {
      const length = new DataView(bytes.buffer, bytes.byteOffset + at, 4).getUint32(0, true);
      if (length === 0 || length > FRAME_BYTES_MAX) {
        throw new QuorateError('snapshot-damaged', `an invalid frame length of ${length} bytes`);
      }
      if (bytes.length - at - 4 < length) break;
      yield frameOf(bytes.subarray(at + 4, at + 4 + length));
      at += 4 + length;
    }
    this.#rest = bytes.slice(at);
  }
}

/**
 * Creates a `MachineRestore` that decodes chunks into frames.
 * @param take receives each frame, and returns whether it was the last one
 * @param finished called once the entire snapshot has been consumed
 */
export function restoreFrames(
  take: (frame: SnapshotFrame) => boolean,
  finished: () => void,
): MachineRestore {
  const frames = new FrameReader();
  let ended = false;
  return {
    chunk(bytes) {
      for (const frame of frames.chunk(bytes)) {
        if (ended)
          throw new QuorateError(
            'snapshot-damaged',
            'unexpected data after the end of the snapshot',
          );
        ended = take(frame);
      }
    },
    finish() {
      if (!ended || !frames.isWhole) {
        throw new QuorateError('snapshot-damaged', 'the snapshot is truncated');
      }
      finished();
    },
  };
}

function frameOf(bytes: Uint8Array): SnapshotFrame {
  const reader = new ValueReader(bytes);
  switch (reader.byte()) {
    case HEAD:
      return headOf(reader);
    case PLAIN: {
      const name = reader.text();
      const plain = reader.raw(reader.number()).slice();
      reader.end();
      return { type: 'plain', name, bytes: plain };
    }
    case ENTRIES: {
      const name = reader.text();
      const entries: [Key, unknown][] = [];
      while (reader.remaining > 0) entries.push([reader.value() as Key, reader.value()]);
      return { type: 'entries', name, entries };
    }
    case END: {
      const hash = reader.number();
      reader.end();
      return { type: 'end', hash };
    }
    default:
      throw new QuorateError('snapshot-damaged', 'unknown frame kind in the snapshot');
  }
}

function headOf(reader: ValueReader): SnapshotFrame {
  const format = reader.number();
  if (format > FORMAT) {
    throw new QuorateError('format-too-new', `unsupported state machine snapshot format ${format}`);
  }
  const active = reader.number();
  const lastIndex = reader.number();
  const announced = new Map<number, number>();
  for (let left = reader.number(); left > 0; left--) {
    announced.set(reader.number(), reader.number());
  }
  const parts = format < 2 ? undefined : partsIn(reader);
  reader.end();
  return { type: 'head', active, lastIndex, announced, parts };
}

function partsIn(reader: ValueReader): readonly PartFacts[] {
  const parts: PartFacts[] = [];
  for (let left = reader.number(); left > 0; left--) {
    parts.push({ name: reader.text(), kind: reader.text() });
  }
  return parts;
}
