/**
 * The record format: the value followed by a four-byte checksum of key and value, which every read
 * verifies.
 *
 * Records from earlier releases have no checksum and are upgraded online in key order
 * (record-writer.ts). A reserved record, the *format record*, tracks the progress. It is updated in
 * the same transactions, so it is accurate after a crash.
 */
import type { ByteArena } from '../../base/byte-arena.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { compareBytes } from '../../base/compare-bytes.ts';
import { QuorateError } from '../../base/errors.ts';
import { recordSum, sumBytes } from '../../base/record-sum.ts';

/** The reserved key of the format record. Few other keys sort before it. */
export const formKey = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 1);

const formVersion = 1;
/** The format version while a long batch is in progress. The record then holds the chunk count. */
const chunksVersion = 2;

/** Which records have checksums: all, or those before a key. */
export type RecordForm = 'all' | { readonly before: Uint8Array };

/** The state of a store in which no record has a checksum. */
export const withoutSums: RecordForm = { before: new Uint8Array(0) };

/** The records of a batch share a buffer, so they can also share one DataView. */
const slab = new ByteSlab();
let slabView = new DataView(new ArrayBuffer(0) as ArrayBufferLike);

/** Returns the stored record for a value: the value followed by its checksum. */
export function withSum(key: Uint8Array, value: Uint8Array, arena?: ByteArena): Uint8Array {
  const record = arena?.take(value.length + sumBytes) ?? slab.take(value.length + sumBytes);
  record.set(value);
  if (slabView.buffer !== record.buffer) slabView = new DataView(record.buffer);
  const from = record.byteOffset;
  const end = from + value.length;
  const span = { bytes: key, from: 0, end: key.length };
  slabView.setUint32(end, recordSum(span, slabView, from, end), true);
  return record;
}

export function isFormKey(key: Uint8Array): boolean {
  return key.length === formKey.length && key[0] === 0 && compareBytes(key, formKey) === 0;
}

/** Whether a record with this key has its checksum. */
export function hasSum(form: RecordForm, key: Uint8Array): boolean {
  return form === 'all' || isFormKey(key) || compareBytes(key, form.before) < 0;
}

/**
 * Encodes the value of the format record, which always has a checksum.
 * @param chunks the chunk count of a long batch in progress (see long-batch.ts), or 0
 */
export function encodeForm(form: RecordForm, chunks = 0): Uint8Array {
  const before = form === 'all' ? new Uint8Array(0) : form.before;
  const headBytes = chunks === 0 ? 2 : 6;
  const bytes = new Uint8Array(headBytes + before.length);
  bytes[0] = chunks === 0 ? formVersion : chunksVersion;
  bytes[1] = form === 'all' ? 1 : 0;
  if (chunks > 0) new DataView(bytes.buffer).setUint32(2, chunks);
  bytes.set(before, headBytes);
  return bytes;
}

/** Returns the chunk count of a long batch in progress, or 0. */
export function decodeChunkCount(bytes: Uint8Array): number {
  if (bytes[0] !== chunksVersion) return 0;
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(2);
}

/** @throws QuorateError `format-too-new` */
export function decodeForm(bytes: Uint8Array): RecordForm {
  if (bytes[0] !== formVersion && bytes[0] !== chunksVersion) {
    throw new QuorateError('format-too-new', `unsupported store record format ${bytes[0]}`);
  }
  return bytes[1] === 1 ? 'all' : { before: bytes.slice(bytes[0] === formVersion ? 2 : 6) };
}
