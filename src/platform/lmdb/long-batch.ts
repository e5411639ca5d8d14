/**
 * Writes a very large batch incrementally but atomically, so that LMDB does not block the event
 * loop.
 *
 * The batch is first staged as *pieces*: records under reserved keys. Writing their count to the
 * store's format record is the commit point. After an earlier crash the pieces are deleted; after a
 * later one, startup resumes. Finally the pieces are unpacked into their records. Earlier releases
 * do not understand pieces and reject a store in this state.
 */
import { QuorateError } from '../../base/errors.ts';
import type { StoreWrite } from '../../ports/store.ts';
import type { OpenFile } from './open-file.ts';
import { formKey } from './record-form.ts';

/** What one piece holds, but for a record that is longer by itself. */
const pieceBytes = 128 * 2 ** 10;
/** Records that are put in their places at a time. */
const spreadAtOnce = 1_000;
/** The same at a start, when nobody has to be let through and each sync costs time. */
const spreadAtStart = 20_000;

/** Before key and value: the length of the key, and that of the value plus one; 0 for a removal. */
const headBytes = 6;

/**
 * Writes a batch, which is walked a little at a time.
 * @param isClosing the rest may be left to the next start once the batch is durable
 */
export async function writeLongBatch(
  file: OpenFile,
  batch: Iterable<StoreWrite>,
  isClosing: () => boolean,
): Promise<void> {
  let count = 0;
  for (const piece of piecesOf(batch)) {
    await file.writer.write([{ key: pieceKey(count++), value: piece }]);
  }
  await file.writer.keepForm(count);
  await spread(file, count, { atOnce: spreadAtOnce, isClosing });
}

/** Ends what a crash has interrupted, or a close; nobody may use the store before. */
export async function endLongBatch(file: OpenFile): Promise<void> {
  const count = file.reader.findPieces();
  if (count > 0) return spread(file, count, { atOnce: spreadAtStart, isClosing: () => false });
  const left: StoreWrite[] = [];
  for (const { key } of file.reader.range({ from: pieceKey(0), to: pieceKey(2 ** 32 - 1) })) {
    left.push({ key, value: undefined });
  }
  if (left.length > 0) await file.writer.write(left);
}

async function spread(
  file: OpenFile,
  count: number,
  { atOnce, isClosing }: { readonly atOnce: number; readonly isClosing: () => boolean },
): Promise<void> {
  let records: StoreWrite[] = [];
  for (let number = 0; number < count; number++) {
    file.database.resetReadTxn();
    const piece = file.reader.get(pieceKey(number));
    if (piece === undefined) {
      throw new QuorateError('store-damaged', 'part of the last write is missing');
    }
    for (const record of recordsOf(piece)) {
      records.push(record);
      if (records.length < atOnce) continue;
      await file.writer.write(records);
      records = [];
      if (isClosing()) return;
    }
  }
  await file.writer.write(records);
  const pieces = Array.from({ length: count }, (_, number) => pieceKey(number));
  await file.writer.keepForm(0, pieces);
}

/** Behind the form, and before all that anybody else may write. */
function pieceKey(number: number): Uint8Array {
  const key = new Uint8Array(formKey.length + 4);
  key.set(formKey);
  key[formKey.length - 1] = 2;
  new DataView(key.buffer).setUint32(formKey.length, number);
  return key;
}

function* piecesOf(batch: Iterable<StoreWrite>): Generator<Uint8Array, void> {
  let piece = new Uint8Array(pieceBytes);
  let used = 0;
  for (const { key, value } of batch) {
    const bytes = headBytes + key.length + (value?.length ?? 0);
    if (used + bytes > piece.length) {
      if (used > 0) yield piece.subarray(0, used);
      piece = new Uint8Array(Math.max(pieceBytes, bytes));
      used = 0;
    }
    const head = new DataView(piece.buffer, used);
    head.setUint16(0, key.length);
    head.setUint32(2, value === undefined ? 0 : value.length + 1);
    piece.set(key, used + headBytes);
    if (value !== undefined) piece.set(value, used + headBytes + key.length);
    used += bytes;
  }
  if (used > 0) yield piece.subarray(0, used);
}

function* recordsOf(piece: Uint8Array): Generator<StoreWrite, void> {
  const view = new DataView(piece.buffer, piece.byteOffset, piece.length);
  for (let at = 0; at < piece.length; ) {
    const from = at + headBytes;
    const valueFrom = from + view.getUint16(at);
    const length = view.getUint32(at + 2);
    at = valueFrom + Math.max(0, length - 1);
    const value = length === 0 ? undefined : piece.subarray(valueFrom, at);
    yield { key: piece.subarray(from, valueFrom), value };
  }
}
