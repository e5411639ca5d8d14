/**
 * The exact form of a step's result, which keeps what JSON would empty: maps, sets, errors, bytes and numbers.
 * It is JSON in which every array starts with a type tag. The form is stored, so tags may only be added.
 * All else is as in JSON: a `Date` is a string, and an instance is a plain object.
 */
import { stringifyJson, toJsonOf } from '../../base/json.ts';
import { isError, isMap, isSet } from '../../base/type-checks.ts';
import type { Step } from '../../primitives/workflow/step-record.ts';
import { hasCode } from '../backends/calls/failures.ts';
import {
  failureMessage,
  recordFailure,
  reviveFailure,
  wasThrown,
} from '../items/recorded-failure.ts';
import { jsonText } from '../values/formats.ts';
import { findLoss, isOpaque, typeOf } from '../values/json-losses.ts';
import { unreadable } from '../values/unreadable.ts';

/** `Buffer` is missing in browsers. */
const globals: Record<string, { from(items: unknown): unknown } | undefined> = Object(globalThis);

/**
 * The JSON that is stored beside the exact form. A bigint is a string in it.
 * @throws for a cycle, a function or a symbol
 */
export function plainText(result: unknown): string {
  try {
    return jsonText(result);
  } catch (error) {
    // Only now, because a replacer makes every result slower.
    const text = JSON.stringify(result, (_, item) => (typeof item === 'bigint' ? `${item}` : item));
    if (text === undefined) throw error;
    return text;
  }
}

/**
 * Undefined if JSON keeps as much. If the form is too long, as that of a cycle is, the maps, sets and
 * raw bytes in it become unreadable instead of empty.
 * @throws if it is still longer than `lengthMax`
 */
export function exactText(result: unknown, lengthMax: number, step: string): string | undefined {
  if (findLoss(result) === undefined) return undefined;
  try {
    return encode(result, lengthMax, step);
  } catch {
    const text = `a map, set or ArrayBuffer in the result of step "${step}" is too large or has a cycle: return less`;
    return encode(result, lengthMax, step, text);
  }
}

/** @param standIn the message of the error that replaces each value whose JSON is `{}` */
function encode(
  result: unknown,
  lengthMax: number,
  step: string,
  standIn?: string,
): string | undefined {
  let left = lengthMax;
  let isNeeded = false;
  // Each value takes at least a character, which bounds the work.
  const spend = (length: number): void => {
    left -= length;
    if (left < 0) throw new RangeError(`it takes over ${lengthMax} characters`);
  };
  const tagged = (tag: string, items: Iterable<unknown>): unknown[] => {
    isNeeded ||= tag !== 'Array';
    return [tag, ...Array.from(items, (item, at) => convert(item, String(at)))];
  };
  const convert = (given: unknown, key: string): unknown => {
    spend(typeof given === 'string' ? given.length : 1);
    const toJson = ArrayBuffer.isView(given) ? undefined : toJsonOf(given);
    const value: unknown = typeof toJson === 'function' ? toJson.call(given, key) : given;
    if (typeof value === 'bigint') return tagged('BigInt', [String(value)]);
    if (typeof value === 'number' && !Number.isFinite(value))
      return tagged('Number', [String(value)]);
    if (typeof value === 'function') return undefined;
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return tagged('Array', value);
    const type = typeOf(value);
    const isHidden = isMap(value) || isSet(value) || type === 'ArrayBuffer' || type === 'DataView';
    if (standIn !== undefined && isHidden) return tagged('Unstorable', [standIn]);
    if (isMap(value)) return tagged('Map', value);
    if (isSet(value)) return tagged('Set', value);
    if (['Number', 'String', 'Boolean'].includes(type)) return convert(value.valueOf(), key);
    const bytes = bytesOf(value, type);
    if (bytes !== undefined) {
      if (bytes.length > left) spend(bytes.length);
      return tagged(Object(globals.Buffer).isBuffer?.(value) ? 'Buffer' : type, [bytes.toBase64()]);
    }
    if (ArrayBuffer.isView(value)) return tagged(type, value as Float64Array);
    // Release 0.9 reads only the message of this tag, so an error is unreadable there, and not empty.
    if (isError(value))
      return tagged('Unstorable', [emptiedText(value, step), recordFailure(value), { ...value }]);
    if (isOpaque(value)) return tagged('Unstorable', [emptiedText(value, step)]);
    return Object.fromEntries(
      Object.entries(value).map(([name, item]) => [name, convert(item, name)]),
    );
  };
  const text = stringifyJson(convert(result, ''));
  left = lengthMax;
  spend(isNeeded ? text.length : 0);
  return isNeeded ? text : undefined;
}

function emptiedText(value: object, step: string): string {
  const { what, remedy } = findLoss(value)!;
  return `the result of step "${step}" contains ${what}, which could not be stored: return ${remedy}`;
}

/** The field that marks an emptied value in plain JSON. It holds the message of the error. */
const emptiedField = 'quorate/unstorable';

/** For a cluster that stores no exact form yet: the JSON, with a mark in each value that it empties. */
export function markedText(result: unknown, step: string): string {
  const mark = (_: string, value: unknown): unknown => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
    const isBytes = ArrayBuffer.isView(value) && typeOf(value) !== 'DataView';
    const isEmptied = isError(value) || isMap(value) || isSet(value) || isOpaque(value);
    return isEmptied && !isBytes ? { ...value, [emptiedField]: emptiedText(value, step) } : value;
  };
  return JSON.stringify(result, mark);
}

function bytesOf(value: object, type: string): Uint8Array | undefined {
  if (type === 'ArrayBuffer') return new Uint8Array(value as ArrayBuffer);
  if (!ArrayBuffer.isView(value) || (type !== 'Uint8Array' && type !== 'DataView'))
    return undefined;
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
}

/** Whether the call has returned. For a child whose result is gone, the store may have recorded a failure instead. */
export function hasResult({ failure, child }: Step): boolean {
  if (failure === undefined) return true;
  if (child === undefined || wasThrown(failure)) return false;
  return hasCode(reviveFailure(failure), 'answer-not-kept');
}

/**
 * What a step, wait or child returns to the handler, if it {@link hasResult}.
 * @param onRead called with the error that a read of an unstorable value is about to throw
 */
export function recordedResult(step: Step, onRead?: (error: Error) => void): unknown {
  const { result, exact, failure, child, kind } = step;
  const code = child === undefined ? 'step-limit' : 'answer-not-kept';
  if (failure !== undefined) return unreadable(code, failureMessage(failure), onRead);
  if (exact !== undefined)
    return JSON.parse(exact, (_, value: unknown) => {
      if (!Array.isArray(value)) return value;
      if (value[0] !== 'Unstorable') return revive(value);
      const [, message, error, fields] = value;
      if (error === undefined) return unreadable(code, message, onRead);
      return Object.defineProperties(
        Object(reviveFailure(error)),
        Object.getOwnPropertyDescriptors(fields),
      );
    });
  if (result === undefined) return undefined;
  if (kind !== 'step' || !result.includes(emptiedField)) return JSON.parse(result);
  return JSON.parse(result, (_, value: unknown) => {
    const message: unknown = Object(value)[emptiedField];
    return typeof message === 'string' ? unreadable(code, message, onRead) : value;
  });
}

function revive([tag, ...items]: unknown[]): unknown {
  const bytes = () => Uint8Array.fromBase64(items[0] as string);
  switch (tag) {
    case 'Array':
      return items;
    case 'Map':
      return new Map(items as [unknown, unknown][]);
    case 'Set':
      return new Set(items);
    case 'Number':
      return Number(items[0]);
    case 'BigInt':
      return BigInt(items[0] as string);
    case 'ArrayBuffer':
      return bytes().buffer;
    case 'DataView':
      return new DataView(bytes().buffer);
    case 'Uint8Array':
    case 'Buffer':
      return (globals[tag] ?? Uint8Array).from(bytes());
    default:
      return globals[tag as string]!.from(items);
  }
}
