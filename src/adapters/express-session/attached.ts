/**
 * A `WeakMap` for short-lived keys whose values refer back to them. V8 frees such entries of a real one only
 * in a full garbage collection, and with a session they would retain its whole request.
 */

/** A subclass adds its private fields to the object that this constructor returns. */
class Extending {
  constructor(target: object) {
    // biome-ignore lint/correctness/noConstructorReturn: only this gives an existing object a private field
    return target;
  }
}

export function newAttachments<Value>(): Pick<WeakMap<object, Value>, 'get'> & {
  set(key: object, value: Value): void;
} {
  return class Attached extends Extending {
    #value: Value | undefined;

    static get(key: object): Value | undefined {
      return #value in key ? key.#value : undefined;
    }

    static set(key: object, value: Value): void {
      (#value in key ? key : new Attached(key)).#value = value;
    }
  };
}
