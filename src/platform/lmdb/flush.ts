/**
 * Writes a flush. An ordinary one is a single transaction. A huge one is staged and written in slices
 * (long-batch.ts), because LMDB needs memory and free disk space for every page that a transaction changes.
 */
import { has } from '../../base/prototypes.ts';
import {
  type PackedWrites,
  packedEnd,
  packedHeadBytes,
  packedKeyEnd,
} from '../../ports/packed-writes.ts';
import type { LongBatch } from '../../ports/store.ts';
import { scratchBytes } from '../io/io-threads.ts';
import { Pacer } from '../process/pacer.ts';
import { countKeys } from './database.ts';
import { writeLongBatch } from './long-batch.ts';
import type { OpenFile } from './open-file.ts';

/** The existing pages that one transaction may change: 24 MiB if they have the usual size. */
const pagesMax = 6_000;
/** Index entries fill a page with about twice as many, and records of history with half. */
const rowsPerPage = 32;
const samples = 32;
/** Each sample opens a cursor, so this many take about a millisecond. */
const samplesPerStep = 8;
/** Most parts are whole blocks, so this is about 1 MiB. */
const partsPerStep = 4;

type PackableBatch = LongBatch & Required<Pick<LongBatch, 'pack'>>;

/** @param isClosing see {@link writeLongBatch} */
export async function writeFlush(
  file: OpenFile,
  batch: LongBatch,
  isClosing: () => boolean,
  pacer: Pacer,
): Promise<void> {
  const parts = canPack(file, batch) ? await paced(ordinaryParts(file, batch), pacer) : undefined;
  if (parts === undefined) await writeLongBatch(file, batch, isClosing, pacer);
  else await file.writer.writePacked(parts);
}

export function canPack(file: OpenFile, batch: LongBatch): batch is PackableBatch {
  const isPackable = has(batch, 'pack') && batch.pack !== undefined;
  return isPackable && countOf(batch) <= file.writer.packedCountMax;
}

/** Packs a batch into new memory, which stays valid after the batch's own has been reused. */
export function packedCopy(batch: PackableBatch): Promise<PackedWrites> {
  return paced(copiedParts(batch), new Pacer());
}

function* copiedParts(batch: PackableBatch): Generator<void, PackedWrites, void> {
  const copies: Uint8Array[] = [];
  for (const part of yield* batch.pack()) {
    copies.push(new Uint8Array(part));
    if (copies.length % partsPerStep === 0) yield;
  }
  return copies;
}

/** Returns undefined if the batch is huge. */
function* ordinaryParts(
  file: OpenFile,
  batch: PackableBatch,
): Generator<void, PackedWrites | undefined, void> {
  const parts = yield* batch.pack();
  const bytes = parts.reduce((sum, part) => sum + part.length, 0);
  if (bytes > scratchBytes) return undefined;
  const count = countOf(batch);
  const pages = count <= pagesMax ? count : yield* changedPages(file, parts, count);
  return pages <= pagesMax ? parts : undefined;
}

function countOf(batch: LongBatch): number {
  return (has(batch, 'size') ? batch.size : undefined) ?? Number.POSITIVE_INFINITY;
}

async function paced<Result>(steps: Iterator<void, Result>, pacer: Pacer): Promise<Result> {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
    await pacer.next();
  }
}

/**
 * An estimate from the stored rows between consecutive writes. Writes with half a page of rows between
 * them change one page for every two, and those with a page or more change one each.
 */
function* changedPages(
  file: OpenFile,
  parts: PackedWrites,
  count: number,
): Generator<void, number, void> {
  const stride = Math.floor(count / samples);
  let pages = 0;
  let index = 0;
  let taken = 0;
  for (const part of parts) {
    for (let at = 0; at < part.length; at = packedEnd(part, at)) {
      const next = packedEnd(part, at);
      if (++index % stride !== 0 || next === part.length) continue;
      const rows = countKeys(file.database, keyAt(part, at), keyAt(part, next), rowsPerPage);
      pages += (stride * rows) / rowsPerPage;
      if (++taken % samplesPerStep === 0) yield;
    }
  }
  return pages;
}

function keyAt(part: Uint8Array, at: number): Uint8Array {
  return part.subarray(at + packedHeadBytes, packedKeyEnd(part, at));
}
