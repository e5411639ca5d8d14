/** The equality of `compareAndSet()`, for whatever a format or schema decodes. */
import { isDate, isMap, isPlainObject, isSet } from '../../base/type-checks.ts';

/** Whether two values are deeply equal, ignoring the order of fields and of a set's or map's entries. */
export function sameValue(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (isDate(a) && isDate(b)) return a.getTime() === b.getTime();
  const isSameKind =
    Object.getPrototypeOf(a) === Object.getPrototypeOf(b) ||
    (Array.isArray(a) && Array.isArray(b)) ||
    (isPlainObject(a) && isPlainObject(b));
  if (!isSameKind) return false;
  if ((isSet(a) || isMap(a)) && !sameEntries(a, b as typeof a)) return false;
  if (!sameValue(hiddenStateOf(a), hiddenStateOf(b))) return false;
  const fieldsOf = (of: object): string[] =>
    Object.keys(of).filter((name) => (of as Record<string, unknown>)[name] !== undefined);
  const names = fieldsOf(a);
  return (
    names.length === fieldsOf(b).length &&
    names.every((name) =>
      sameValue((a as Record<string, unknown>)[name], (b as Record<string, unknown>)[name]),
    )
  );
}

type Collection = Set<unknown> | Map<unknown, unknown>;

function sameEntries(a: Collection, b: Collection): boolean {
  if (a.size !== b.size) return false;
  // Reversed, so that entries in the same order each match at the first comparison.
  const unmatched = [...b.entries()].filter(([key]) => !a.has(key)).reverse();
  return [...a.entries()].every(([key, value]) => {
    if (b.has(key)) return !isMap(b) || sameValue(value, b.get(key));
    const at = unmatched.findLastIndex((entry) => sameValue([key, value], entry));
    if (at >= 0) unmatched.splice(at, 1);
    return at >= 0;
  });
}

/** A URL, a RegExp or a class with private fields shows its state only as JSON or text. */
function hiddenStateOf(value: object): unknown {
  if (isPlainObject(value) || Array.isArray(value) || ArrayBuffer.isView(value)) return undefined;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  if (Object.keys(value).length > 0) return undefined;
  const { toJSON } = value as { toJSON?: unknown };
  const json: unknown = typeof toJSON === 'function' ? toJSON.call(value) : value;
  return json === value ? value.toString?.() : json;
}
