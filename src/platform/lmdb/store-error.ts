/** Converts LMDB errors to `QuorateError`s. */

import fs from 'node:fs';
import path from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { isError } from '../../base/type-checks.ts';
import { spaceOf } from '../files/disk-space.ts';
import { diskError } from '../system-errors.ts';

/** The LMDB error numbers that map to specific error codes. */
const damaged = new Set([-30796, -30793, -30797, -30779]);
const full = new Set([-30792, 28, 122]);

/**
 * With less free space, a failed write counts as a full disk: LMDB reports a short write as `EIO`.
 * By the time that is checked, the log may have deleted its ballast file and a segment.
 */
const freeBytesMin = 128 * 2 ** 20;
const inputOutputError = 5;

/** @param file the store's file, if a full disk may have caused the error */
export function storeError(error: unknown, doing: string, file?: string): QuorateError {
  if (error instanceof QuorateError) return error;
  const system = isError(error) ? error.message : String(error);
  const number = (error as { code?: unknown }).code;
  // Node's errors have string codes.
  if (typeof number === 'string') return diskError(error, { doing, path: file ?? '' });
  const code =
    typeof number === 'number' && damaged.has(number)
      ? 'store-damaged'
      : full.has(number as number) || (number === inputOutputError && isFull(file))
        ? 'disk-full'
        : 'disk-failed';
  return new QuorateError(code, `${doing}: ${system}`, { cause: error, details: { system } });
}

function isFull(file: string | undefined): boolean {
  if (file === undefined) return false;
  try {
    return spaceOf(fs.statfsSync(path.dirname(file))).freeBytes < freeBytesMin;
  } catch {
    return false;
  }
}
