/**
 * Checks for the arguments of commands. They run while the log is applied, so what they accept is
 * part of the log format and must not depend on the version of a validation library.
 */
import { durationMsMax } from '../base/check-number.ts';
import { isolateShallow } from '../base/prototypes.ts';

/**
 * A runtime type check. The intersection makes TypeScript infer a shape before the store operation
 * that uses it, which it would not do for a plain function.
 */
export type Shape<Value> = ((value: unknown) => value is Value) & { readonly type?: Value };
export type Infer<Check> = Check extends (value: unknown) => value is infer Value ? Value : never;

type Fields = Record<string, Shape<unknown>>;
type OptionalNames<Of extends Fields> = {
  [Name in keyof Of]: undefined extends Infer<Of[Name]> ? Name : never;
}[keyof Of];
type ObjectOf<Of extends Fields> = {
  readonly [Name in Exclude<keyof Of, OptionalNames<Of>>]: Infer<Of[Name]>;
} & { readonly [Name in OptionalNames<Of>]?: Infer<Of[Name]> };

export const text = (value: unknown): value is string => typeof value === 'string';
export const flag = (value: unknown): value is boolean => typeof value === 'boolean';
export const finite = (value: unknown): value is number => Number.isFinite(value);
export const integer = (value: unknown): value is number => Number.isSafeInteger(value);

export function between(min: number, max: number): Shape<number> {
  return (value): value is number =>
    Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max;
}

export const count: Shape<number> = between(0, Number.MAX_SAFE_INTEGER);
export const duration: Shape<number> = between(0, durationMsMax);

export function matching(pattern: RegExp): Shape<string> {
  return (value): value is string => typeof value === 'string' && pattern.test(value);
}

export const byteString: Shape<string> = matching(/^[^\u0100-\uffff]*$/);
/** A byte string that is not empty. */
export const key: Shape<string> = matching(/^[^\u0100-\uffff]+$/);
/** An escaped name: one segment of a key. */
export const name: Shape<string> = matching(/^[^/\u0100-\uffff]{1,3072}$/);
/**
 * A key that consists of `prefix` and one escaped name. Commands carry the whole key, because a
 * string joined from two parts is slower to look up.
 */
export function keyUnder(prefix: string): Shape<string> {
  return matching(new RegExp(`^${prefix}[^/\\u0100-\\uffff]{1,3072}$`));
}
/** A positive lease id in hexadecimal. */
export const lease: Shape<string> = matching(/^(?:[1-9a-f][0-9a-f]{0,14}|[1-7][0-9a-f]{15})$/);

export function oneOf<const Value>(values: readonly Value[]): Shape<Value> {
  return (value): value is Value => values.includes(value as Value);
}

export function optional<Value>(shape: Shape<Value>): Shape<Value | undefined> {
  return (value): value is Value | undefined => value === undefined || shape(value);
}

export function nullable<Value>(shape: Shape<Value>): Shape<Value | null> {
  return (value): value is Value | null => value === null || shape(value);
}

export function list<Value>(shape: Shape<Value>): Shape<readonly Value[]> {
  return (value): value is Value[] => Array.isArray(value) && value.every(shape);
}

/** Positional arguments, for the busiest commands: they parse several times faster than an object. */
export function tuple<const Of extends readonly Shape<unknown>[]>(
  ...shapes: Of
): Shape<{ readonly [At in keyof Of]: Infer<Of[At]> }> {
  return (value): value is never => {
    if (!Array.isArray(value) || value.length !== shapes.length) return false;
    for (let at = 0; at < shapes.length; at++) if (!shapes[at]!(value[at])) return false;
    return true;
  };
}

export function object<Of extends Fields>(fields: Of): Shape<ObjectOf<Of>> {
  const shapes = new Map(Object.entries(fields));
  const required = [...shapes.keys()].filter((field) => !fields[field]!(undefined));
  return (value): value is ObjectOf<Of> => {
    if (typeof value !== 'object' || value === null) return false;
    const given = isolateShallow(value) as Record<string, unknown>;
    // An unknown field comes from a newer client. Ignoring it would silently drop an option.
    for (const field of Object.keys(given))
      if (shapes.get(field)?.(given[field]) !== true) return false;
    for (const field of required) if (given[field] === undefined) return false;
    return true;
  };
}
