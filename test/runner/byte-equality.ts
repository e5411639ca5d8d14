/**
 * `toEqual` compares byte arrays property by property, which takes seconds per megabyte. This finds
 * equal ones quickly, and leaves all other pairs to vitest.
 */
import { expect } from 'vitest';

function sameBytes(left: unknown, right: unknown): true | undefined {
  if (!(left instanceof Uint8Array && right instanceof Uint8Array)) return undefined;
  return (left.constructor === right.constructor && Buffer.compare(left, right) === 0) || undefined;
}

// Setup files run again for each test file that shares the process, and testers accumulate.
const installed = Symbol.for('quorate.test.sameBytes');
if (!Reflect.has(expect, installed)) expect.addEqualityTesters([sameBytes]);
Reflect.set(expect, installed, true);
