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

/** The type of a step's result: like {@link Jsonified}, but maps, sets, bytes and bigints stay. */
export type StepResult<Value> = unknown extends Value
  ? Value
  : Value extends Json | undefined | bigint | ArrayBufferView | ArrayBuffer
    ? Value
    : Value extends { toJSON(): infer Converted }
      ? StepResult<Converted>
      : Value extends NotJson
        ? undefined
        : Value extends ReadonlyMap<infer Key, infer Item>
          ? Map<StepElement<Key>, StepElement<Item>>
          : Value extends ReadonlySet<infer Item>
            ? Set<StepElement<Item>>
            : Value extends readonly unknown[]
              ? { [Index in keyof Value]: StepElement<Value[Index]> }
              : Value extends object
                ? {
                    [Name in keyof Value as Value[Name] extends NotJson ? never : Name]: StepResult<
                      Value[Name]
                    >;
                  }
                : Jsonified<Value>;

type StepElement<Value> = Value extends NotJson ? null : StepResult<Value>;
