/** Recognizes the input of a call with an idempotency key. Digests are stored, so they must never change. */
import { QuorateError } from '../base/errors.ts';
import { isPlainObject } from '../base/type-checks.ts';
import { addHash, entryHash } from './value-hash.ts';
import { valueDepthMax } from './value-writer.ts';

const seeds = { call: 1, leaf: 2, array: 3, object: 4, map: 5, set: 6 } as const;

/**
 * Ignores the order of properties and those that are undefined, which a client may change in a retry.
 * @returns undefined if the input cannot be stored
 */
export function inputDigest(salt: string, input: unknown): number | undefined {
  try {
    return entryHash(seeds.call, salt, digestOf(input, 0));
  } catch {
    // Either a schema converts this input, or encoding it reports the error.
    return undefined;
  }
}

export function reusedKey(command: string, details: Record<string, unknown> = {}): QuorateError {
  const text = `an idempotencyKey of the command ${command} was reused with another input, so the command did not run: give each request its own key`;
  return new QuorateError('invalid-input', text, { details });
}

function digestOf(value: unknown, depth: number): number {
  if (typeof value !== 'object' || value === null) return entryHash(seeds.leaf, 0, value);
  if (depth > valueDepthMax) throw new RangeError('the input nests too deeply');
  let sum = kindSeed(value);
  const add = (seed: number, place: unknown, part: unknown): void => {
    sum = addHash(sum, entryHash(seed, place, digestOf(part, depth + 1)));
  };
  if (Array.isArray(value)) for (const [at, item] of value.entries()) add(seeds.array, at, item);
  else if (value instanceof Map) for (const [key, item] of value) add(seeds.map, key, item);
  else if (value instanceof Set) for (const item of value) add(seeds.set, 0, item);
  else if (!isPlainObject(value)) return entryHash(seeds.leaf, 0, value);
  else
    for (const [name, item] of Object.entries(value))
      if (item !== undefined) add(seeds.object, name, item);
  return sum;
}

/** Tells empty containers apart. */
function kindSeed(value: object): number {
  if (Array.isArray(value)) return seeds.array;
  if (value instanceof Map) return seeds.map;
  return value instanceof Set ? seeds.set : seeds.object;
}
