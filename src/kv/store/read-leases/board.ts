/**
 * Versions in shared memory, which a member raises as it applies a cache's writes. The application's thread
 * adds up those that a value depends on. Versions only rise, so an unchanged sum means that none was written.
 */
import { textHash } from '../../../base/text-hash.ts';
import type { ByteString } from '../../../primitives/byte-string.ts';

/** Over a `SharedArrayBuffer`. TypeScript 5.4 cannot say so. */
export type BoardMemory = Uint32Array;

const versionCount = 2 ** 18;
/** Every value depends on it. */
export const epochPlace = versionCount;

export const placeOf = (key: ByteString): number => textHash(key) % versionCount;

export function newBoard(): BoardMemory {
  return new Uint32Array(new SharedArrayBuffer(4 * (epochPlace + 1)));
}

export function raise(board: BoardMemory, place: number): void {
  Atomics.add(board, place, 1);
}

export function sumOf(board: BoardMemory, places: readonly number[]): number {
  let sum = 0;
  for (let at = 0; at < places.length; at++) sum += Atomics.load(board, places[at]!);
  return sum;
}
