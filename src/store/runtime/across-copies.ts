/** A process can load the package more than once: from two installs, two bundles, or as ESM and CommonJS. */

/** Returns the one value that all copies have under `name`. */
export function acrossCopies<Value>(name: string, create: () => Value): Value {
  const key = Symbol.for(`quorate.${name}`);
  if (!Object.hasOwn(globalThis, key)) Object.defineProperty(globalThis, key, { value: create() });
  return Reflect.get(globalThis, key);
}
