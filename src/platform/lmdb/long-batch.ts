/**
 * Writes a large batch incrementally but atomically, so that LMDB does not block the event loop.
 *
 * The batch is first staged as *chunks*: records under reserved keys. Writing their count to the
 * store's format record is the commit point. The records are then written under their keys. After
 * a crash, startup deletes uncommitted chunks and finishes unpacking committed ones. Earlier releases
 * reject a store that has committed chunks.
 */
import { ByteArena } from '../../base/byte-arena.ts';
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import type { StoreWrite } from '../../ports/store.ts';
import { Pacer } from '../process/pacer.ts';
import type { OpenFile } from './open-file.ts';
import { formKey } from './record-form.ts';

/** The maximum size of a chunk, unless a single record is larger. */
const chunkBytes = 128 * 2 ** 10;
/** A chunk is built in one turn of the event loop, so its record count is limited too. */
const chunkRecordsMax = 500;
/** How much is staged per transaction. */
const stagedBytesMax = 2 ** 20;
/** How many records are unpacked per turn of the event loop. */
const spreadAtOnce = 250;
const spreadBytesMax = 2 ** 19;
/** Records unpacked per turn at startup: more, because no requests wait and syncs are slow. */
const spreadAtStart = 20_000;
/** How many writes of unpacked records may be in flight. LMDB syncs pending writes together. */
const slicesInFlight = { min: 8, max: 128 };

/** The record header: the key length, then the value length plus one, or 0 for a deletion. */
const headBytes = 6;

/** The memory for staged chunks, while no batch uses it. */
let idleArena: ByteArena | undefined;

/**
 * Writes a batch, iterating over it incrementally, and twice.
 * @param isClosing if true, unpacking a durable batch may be left to the next startup
 */
export async function writeLongBatch(
  file: OpenFile,
  batch: Iterable<StoreWrite>,
  isClosing: () => boolean,
  pacer = new Pacer(),
): Promise<void> {
  await pacer.next();
  const count = await stage(file, batch, pacer);
  await file.writer.keepForm(count);
  // Reading the chunks back allocates as much again, but an iterator cannot be repeated.
  const records = has(batch, 'next') ? stagedRecords(file, count) : batch;
  await spread(file, records, count, { atOnce: spreadAtOnce, isClosing, pacer });
}

/** Writes the batch's chunks, and returns their count. */
async function stage(file: OpenFile, batch: Iterable<StoreWrite>, pacer: Pacer): Promise<number> {
  const arena = idleArena ?? new ByteArena();
  idleArena = undefined;
  let count = 0;
  let staged: StoreWrite[] = [];
  let stagedBytes = 0;
  for (const records of slicesOf(batch, chunkRecordsMax, chunkBytes)) {
    const chunk = encodeChunk(records, arena);
    staged.push({ key: chunkKey(count++), value: chunk });
    stagedBytes += chunk.length;
    if (stagedBytes < stagedBytesMax) await pacer.next();
    else {
      await file.writer.write(staged);
      arena.reset();
      staged = [];
      stagedBytes = 0;
    }
  }
  if (staged.length > 0) await file.writer.write(staged);
  // After a failure the arena is dropped instead, because LMDB may still read it.
  arena.reset();
  idleArena = arena;
  return count;
}

/** Recovers from a batch that a crash or close interrupted. Call it before using the store. */
export async function endLongBatch(file: OpenFile): Promise<void> {
  const count = file.reader.findChunkCount();
  if (count > 0)
    return spread(file, stagedRecords(file, count), count, {
      atOnce: spreadAtStart,
      isClosing: () => false,
      pacer: new Pacer(),
    });
  const left: StoreWrite[] = [];
  for (const { key } of file.reader.range({ from: chunkKey(0), to: chunkKey(2 ** 32 - 1) })) {
    left.push({ key, value: undefined });
  }
  if (left.length > 0) await file.writer.write(left);
}

interface SpreadOptions {
  readonly atOnce: number;
  readonly isClosing: () => boolean;
  readonly pacer: Pacer;
}

async function spread(
  file: OpenFile,
  records: Iterable<StoreWrite>,
  count: number,
  { atOnce, isClosing, pacer }: SpreadOptions,
): Promise<void> {
  const inFlightMax = Math.min(Math.max(count / 2, slicesInFlight.min), slicesInFlight.max);
  const inFlight: Promise<Failure | undefined>[] = [];
  try {
    for (const slice of slicesOf(records, atOnce, spreadBytesMax)) {
      inFlight.push(file.writer.write(slice).then(() => undefined, failureOf));
      if (inFlight.length < inFlightMax) await pacer.next();
      else {
        await committed(inFlight.splice(0));
        if (isClosing()) return;
      }
    }
  } finally {
    // The chunks may be removed only once all their unpacked records are durable.
    await committed(inFlight);
  }
  const chunks = Array.from({ length: count }, (_, number) => chunkKey(number));
  await file.writer.keepForm(0, chunks);
}

interface Failure {
  readonly error: unknown;
}

function failureOf(error: unknown): Failure {
  // `commitError` rejects with the cause. Only the first failure's is awaited, so mark all handled.
  (error as { commitError?: Promise<never> }).commitError?.catch(() => {});
  return { error };
}

/** Waits for all writes, and throws the first failure. */
async function committed(writes: readonly Promise<Failure | undefined>[]): Promise<void> {
  const failure = (await Promise.all(writes)).find((each) => each !== undefined);
  if (failure !== undefined) throw failure.error;
}

function* stagedRecords(file: OpenFile, count: number): Generator<StoreWrite, void> {
  for (let number = 0; number < count; number++) {
    file.database.resetReadTxn();
    const chunk = file.reader.get(chunkKey(number));
    if (chunk === undefined) {
      throw new QuorateError('store-damaged', 'part of the last write is missing');
    }
    yield* recordsOf(chunk);
  }
}

/** Groups records by count and size. One that exceeds `bytesMax` is alone in its slice. */
function* slicesOf(
  records: Iterable<StoreWrite>,
  countMax: number,
  bytesMax: number,
): Generator<StoreWrite[], void> {
  const slice: StoreWrite[] = [];
  let bytes = 0;
  for (const record of records) {
    if (slice.length === countMax || (bytes > 0 && bytes + sizeOf(record) > bytesMax)) {
      yield slice.splice(0);
      bytes = 0;
    }
    slice.push(record);
    bytes += sizeOf(record);
  }
  if (slice.length > 0) yield slice;
}

function sizeOf({ key, value }: StoreWrite): number {
  return headBytes + key.length + (value?.length ?? 0);
}

/** Chunk keys sort after the format record and before all other keys. */
function chunkKey(number: number): Uint8Array {
  const key = new Uint8Array(formKey.length + 4);
  key.set(formKey);
  key[formKey.length - 1] = 2;
  new DataView(key.buffer).setUint32(formKey.length, number);
  return key;
}

function encodeChunk(records: readonly StoreWrite[], arena: ByteArena): Uint8Array {
  const bytes = records.reduce((sum, record) => sum + sizeOf(record), 0);
  const chunk = arena.take(bytes) ?? new Uint8Array(bytes);
  const head = new DataView(chunk.buffer, chunk.byteOffset, bytes);
  let used = 0;
  for (const record of records) {
    const { key, value } = record;
    head.setUint16(used, key.length);
    head.setUint32(used + 2, value === undefined ? 0 : value.length + 1);
    chunk.set(key, used + headBytes);
    if (value !== undefined) chunk.set(value, used + headBytes + key.length);
    used += sizeOf(record);
  }
  return chunk;
}

function* recordsOf(chunk: Uint8Array): Generator<StoreWrite, void> {
  const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.length);
  for (let at = 0; at < chunk.length;) {
    const from = at + headBytes;
    const valueFrom = from + view.getUint16(at);
    const length = view.getUint32(at + 2);
    at = valueFrom + Math.max(0, length - 1);
    const value = length === 0 ? undefined : chunk.subarray(valueFrom, at);
    yield { key: chunk.subarray(from, valueFrom), value };
  }
}
