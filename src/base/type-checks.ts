/**
 * Type checks that hold across realms. Jest runs tests in a `vm` context, where errors from `node:fs` and
 * values from `structuredClone` or `response.json()` are not instances of the global constructors.
 */

function hasTag(value: unknown, tag: string): boolean {
  return typeof value === 'object' && Object.prototype.toString.call(value) === tag;
}

export function isError(value: unknown): value is Error {
  return (
    value instanceof Error ||
    hasTag(value, '[object Error]') ||
    hasTag(value, '[object DOMException]')
  );
}

export function isDate(value: unknown): value is { getTime(): number; toISOString(): string } {
  return hasTag(value, '[object Date]');
}

export function isMap(value: unknown): value is Map<unknown, unknown> {
  return value instanceof Map || hasTag(value, '[object Map]');
}

export function isSet(value: unknown): value is Set<unknown> {
  return value instanceof Set || hasTag(value, '[object Set]');
}

/** Whether an object has no prototype, or the `Object.prototype` of any realm. */
export function isPlainObject(value: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) return true;
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf');
}
