/** The types of JSON values, and of other values after a JSON round trip. */

/** Any JSON value. */
export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [name: string]: Json | undefined };

type NotJson = undefined | symbol | ((...args: never[]) => unknown);
type Element<Value> = Value extends NotJson ? null : Jsonified<Value>;

/** The type of a value after a round trip through JSON: a `Date` becomes a string, and methods are gone. */
export type Jsonified<Value> = unknown extends Value
  ? Value
  : Value extends Json | undefined
    ? Value
    : Value extends { toJSON(): infer Converted }
      ? Jsonified<Converted>
      : Value extends bigint
        ? never
        : Value extends NotJson
          ? undefined
          : Value extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
            ? Record<string, never>
            : Value extends readonly unknown[]
              ? { [Index in keyof Value]: Element<Value[Index]> }
              : Value extends object
                ? {
                    [Name in keyof Value as Value[Name] extends NotJson ? never : Name]: Jsonified<
                      Value[Name]
                    >;
                  }
                : undefined;
