/**
 * Stores collection values so that only commands can change them. Primitives are stored as they
 * are, and plain objects and arrays as frozen copies. Values that cannot be frozen (Map, Set, Date,
 * bytes) are encoded, and decoded again on every read.
 */

import { equalBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { addProperty } from '../base/prototypes.ts';
import { isPlainObject } from '../base/type-checks.ts';
import { notingExhaustion } from './local-failure.ts';
import { decodeValue } from './value-reader.ts';
import { encodeValue, valueDepthMax } from './value-writer.ts';

/** The encoded form of a value that cannot be frozen. */
class Packed {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/** @throws QuorateError `unsupported-value`, `value-too-large` */
export function freezeValue(value: unknown): unknown {
  if (typeof value !== 'object') {
    if (typeof value === 'function' || typeof value === 'symbol') encodeValue(value);
    return value;
  }
  if (value === null) return null;
  if (value instanceof Uint8Array) return copyOf(value);
  const frozen = frozenCopy(value, 0);
  return frozen === unfrozen ? new Packed(encodeValue(value)) : frozen;
}

/** Prepares a frozen value for a reader, copying anything mutable. */
export function thawValue(frozen: unknown): unknown {
  if (typeof frozen !== 'object' || frozen === null) return frozen;
  if (frozen instanceof Packed) return decodeValue(frozen.bytes);
  return frozen instanceof Uint8Array ? copyOf(frozen) : frozen;
}

/** Unpacks a frozen value for the codec and the hash, which never modify it. */
export function peekValue(frozen: unknown): unknown {
  return frozen instanceof Packed ? decodeValue(frozen.bytes) : frozen;
}

/** A deep copy of a frozen object or array. */
export function mutableCopy(frozen: object): object {
  if (Array.isArray(frozen)) {
    const copy = [...frozen];
    for (let at = 0; at < copy.length; at++)
      if (isObject(copy[at])) copy[at] = mutableCopy(copy[at]);
    return copy;
  }
  const copy: Record<string, unknown> = { ...frozen };
  for (const name of Object.keys(copy)) {
    const inner = copy[name];
    if (isObject(inner)) copy[name] = mutableCopy(inner);
  }
  return copy;
}

/** Whether a value still has the content that `freezeValue` has kept. */
export function isFrozenAs(value: unknown, frozen: unknown): boolean {
  if (frozen instanceof Uint8Array) return equalBytes(value as Uint8Array, frozen);
  if (!(frozen instanceof Packed)) return hasContent(value, frozen);
  try {
    return equalBytes(encodeValue(value), frozen.bytes);
  } catch {
    // It could be encoded before, so it has changed.
    return false;
  }
}

function hasContent(value: unknown, frozen: unknown): boolean {
  if (!isObject(frozen) || !isObject(value)) return Object.is(value, frozen);
  if (Array.isArray(frozen)) {
    if (!Array.isArray(value) || value.length !== frozen.length) return false;
    for (let at = 0; at < frozen.length; at++) if (!hasContent(value[at], frozen[at])) return false;
    return true;
  }
  const [names, kept] = [Object.keys(value), Object.keys(frozen)];
  if (names.length !== kept.length || !isPlainObject(value)) return false;
  for (let at = 0; at < kept.length; at++) {
    const name = kept[at]!;
    const isOwn = names[at] === name || Object.hasOwn(value, name);
    if (!isOwn || !hasContent(value[name], frozen[name])) return false;
  }
  return true;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}

function copyOf(bytes: Uint8Array): Uint8Array {
  try {
    return new Uint8Array(bytes);
  } catch (error) {
    throw notingExhaustion(error);
  }
}

const unfrozen = Symbol('unfrozen');

function frozenCopy(value: unknown, depth: number): unknown {
  if (typeof value !== 'object' || value === null) {
    if (typeof value === 'function' || typeof value === 'symbol') encodeValue(value);
    return value;
  }
  if (depth >= valueDepthMax) {
    throw new QuorateError(
      'unsupported-value',
      `a value nests deeper than ${valueDepthMax}, or in a circle`,
    );
  }
  if (Array.isArray(value)) {
    const copy: unknown[] = [];
    for (const item of value) {
      const kept = frozenCopy(item, depth + 1);
      if (kept === unfrozen) return unfrozen;
      copy.push(kept);
    }
    return Object.freeze(copy);
  }
  if (!isPlainObject(value)) return unfrozen;
  if (Object.hasOwn(value, '__proto__')) return unfrozen;
  const copy: Record<string, unknown> = {};
  for (const name of Object.keys(value)) {
    const kept = frozenCopy((value as Record<string, unknown>)[name], depth + 1);
    if (kept === unfrozen) return unfrozen;
    addProperty(copy, name, kept);
  }
  return Object.freeze(copy);
}
