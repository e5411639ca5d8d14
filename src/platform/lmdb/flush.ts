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
import type { Pacer } from '../process/pacer.ts';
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

/** @param isClosing see {@link writeLongBatch} */
export async function writeFlush(
  file: OpenFile,
  batch: LongBatch,
  isClosing: () => boolean,
  pacer: Pacer,
): Promise<void> {
  const steps = packingOf(file, batch);
  const parts = steps && (await paced(steps, pacer));
  if (parts === undefined || (await isHuge(file, parts, countOf(batch), pacer)))
    await writeLongBatch(file, batch, isClosing, pacer);
  else await file.writer.writePacked(parts);
}

/** Packs a batch in one turn, if the file can take it in that form. */
export function packedAtOnce(file: OpenFile, batch: LongBatch): PackedWrites | undefined {
  const steps = packingOf(file, batch);
  if (steps === undefined) return undefined;
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}

function packingOf(file: OpenFile, batch: LongBatch): Iterator<void, PackedWrites> | undefined {
  const mayPack = has(batch, 'pack') && countOf(batch) <= file.writer.packedCountMax;
  return mayPack ? batch.pack?.() : undefined;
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

async function isHuge(
  file: OpenFile,
  parts: PackedWrites,
  count: number,
  pacer: Pacer,
): Promise<boolean> {
  const bytes = parts.reduce((sum, part) => sum + part.length, 0);
  if (bytes > scratchBytes) return true;
  return count > pagesMax && (await paced(changedPages(file, parts, count), pacer)) > pagesMax;
}

/**
 * An estimate from the stored rows between consecutive writes. Writes with half a page of rows between
 * them change one page for every two, and those with a page or more change one each.
 */
function* changedPages(
  file: OpenFile,
  parts: PackedWrites,
  count: number,
): Generator<void, number> {
  const stride = Math.floor(count / samples);
  let pages = 0;
  let index = 0;
  for (const part of parts) {
    for (let at = 0; at < part.length; at = packedEnd(part, at)) {
      const next = packedEnd(part, at);
      if (++index % stride !== 0 || next === part.length) continue;
      const rows = countKeys(file.database, keyAt(part, at), keyAt(part, next), rowsPerPage);
      pages += (stride * rows) / rowsPerPage;
      if (index % (stride * samplesPerStep) === 0) yield;
    }
  }
  return pages;
}

function keyAt(part: Uint8Array, at: number): Uint8Array {
  return part.subarray(at + packedHeadBytes, packedKeyEnd(part, at));
}
