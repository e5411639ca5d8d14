/** Finds the values that JSON would empty. Every write of JSON pays for the search, so it allocates nothing until it finds one. */
import { toJsonOf } from '../../base/json.ts';
import { isDate, isError, isMap, isPlainObject, isSet } from '../../base/type-checks.ts';

export interface Loss {
  /** What was found, such as "a Map". */
  readonly what: string;
  readonly remedy: string;
  /** Such as `.items[2]`. Empty for the value itself. */
  path: string;
}

/** `JSON.stringify` can go deeper than the stack allows this search to. */
const depthMax = 1_000;

/** The first loss in a value that has no cycles. What a `toJSON()` returns is its author's choice. */
export function findLoss(value: unknown, depth = 0): Loss | undefined {
  if (typeof value === 'number')
    return Number.isFinite(value) ? undefined : lossOf(String(value), 'null or a string');
  if (typeof value === 'bigint')
    return toJsonOf(value) === undefined ? lossOf('a bigint', 'a string') : undefined;
  if (typeof value !== 'object' || value === null || depth > depthMax) return undefined;
  const isArray = Array.isArray(value);
  const hasToJson = Object(value).toJSON !== undefined && typeof toJsonOf(value) === 'function';
  const own = isArray || isPlainObject(value) ? undefined : lossOfInstance(value, hasToJson);
  if (own !== undefined || hasToJson) return own;
  if (isArray) {
    for (let at = 0; at < value.length; at++) {
      const loss = findLoss(value[at], depth + 1);
      if (loss !== undefined) return within(`[${at}]`, loss);
    }
    return undefined;
  }
  for (const name in value) {
    const loss = Object.hasOwn(value, name) ? findLoss(value[name as never], depth + 1) : undefined;
    if (loss !== undefined) return within(`.${name}`, loss);
  }
  return undefined;
}

/** Whether an instance keeps all its state out of sight, so that its JSON is `{}`. */
export function isOpaque(value: object): boolean {
  if (isPlainObject(value) || Object.keys(value).length > 0) return false;
  const type = typeOf(value);
  return type === 'Object' ? hasGetters(value) : !['String', 'Boolean', 'Number'].includes(type);
}

export const typeOf = (value: object): string =>
  Object.prototype.toString.call(value).slice('[object '.length, -1);

/** The last prototype is left out: it is `Object.prototype`, which has the getter `__proto__`. */
function hasGetters(instance: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(instance);
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return false;
  const descriptors = Object.values(Object.getOwnPropertyDescriptors(prototype));
  return descriptors.some((each) => Object.hasOwn(each, 'get')) || hasGetters(prototype);
}

function lossOfInstance(value: object, hasToJson: boolean): Loss | undefined {
  if (ArrayBuffer.isView(value))
    return lossOf('binary data', 'base64 text, or use the format `bytes`');
  if (isDate(value))
    return Number.isNaN(value.getTime()) ? lossOf('an invalid Date', 'a valid one') : undefined;
  if (hasToJson) return undefined;
  if (isMap(value)) return lossOf('a Map', 'Object.fromEntries(map)');
  if (isSet(value)) return lossOf('a Set', '[...set]');
  if (isError(value)) return lossOf('an Error', 'its message');
  const type = typeOf(value);
  if (type === 'Promise') return lossOf('a Promise', 'its awaited value');
  if (type === 'Number') return findLoss(Number(value));
  if (!isOpaque(value)) return undefined;
  return type === 'Object'
    ? lossOf('an instance with only private fields', 'plain data, or give its class a toJSON()')
    : lossOf(`an object of type ${type}`, 'its contents as plain data');
}

const lossOf = (what: string, remedy: string): Loss => ({ what, remedy, path: '' });

function within(step: string, loss: Loss): Loss {
  loss.path = step + loss.path;
  return loss;
}
