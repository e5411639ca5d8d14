/**
 * Keeps what the host program adds to `Object.prototype` out of our data, where an absent optional
 * field would otherwise take the inherited value. While nothing is added, objects are left as they are.
 *
 * The boundaries: the engine's events and the machine's commands and queries run in
 * {@link withoutAdditions}, decoded JSON and records pass {@link isolate}, and a proposal's options {@link ownFields}.
 */

const standardNames: ReadonlySet<string> = new Set([
  ...['constructor', 'hasOwnProperty', 'isPrototypeOf', 'propertyIsEnumerable', 'toLocaleString'],
  ...['toString', 'valueOf', '__proto__', '__defineGetter__', '__defineSetter__'],
  ...['__lookupGetter__', '__lookupSetter__'],
]);

/** Stands in for `Object.prototype`, with only the standard members. */
const standardPrototype: object = Object.create(null);
for (const name of standardNames) {
  const descriptor = Object.getOwnPropertyDescriptor(Object.prototype, name);
  if (descriptor !== undefined)
    Object.defineProperty(standardPrototype, name, Object.setPrototypeOf(descriptor, null));
}

/** The result of the latest {@link checkPrototypes}. */
export let isExtended = false;
/** Set while only our code has run since a check that found no additions. */
let isKnownClean = false;
/** Set permanently in a thread where only our code runs. */
let isOwnThread = false;

/** Ends the checks, which cost a fiftieth of a write. Call it only if none of the host's code can follow. */
export function trustPrototypes(): void {
  isOwnThread = !checkPrototypes();
}

/**
 * Looks for additions to `Object.prototype`, and returns whether there are any. {@link isolate} relies
 * on the latest check, so call this at the start of each synchronous piece of work.
 */
export function checkPrototypes(): boolean {
  if (isKnownClean || isOwnThread) return false;
  const names = Object.getOwnPropertyNames(Object.prototype);
  // Property names are in order of creation, so a name added by the host comes last.
  isExtended = names.length > standardNames.size || !standardNames.has(names[names.length - 1]!);
  return isExtended;
}

/** Makes the plain objects in `value` inherit no additions. It changes them, so they must be ours. */
export function isolate<Value>(value: Value): Value {
  if (isExtended) replacePrototypes(value, Object.prototype, standardPrototype);
  return value;
}

/** Undoes {@link isolate} for a value that goes to the host, which expects ordinary objects. */
export function ordinary<Value>(value: Value): Value {
  replacePrototypes(value, standardPrototype, Object.prototype);
  return value;
}

/** Like {@link isolate}, for one object of any kind and not its contents. */
export function isolateShallow<Value extends object>(value: Value): Value {
  return isExtended ? Object.setPrototypeOf(value, standardPrototype) : value;
}

/** Like {@link isolateShallow}, but copies: for options, which may be shared or frozen. */
export function ownFields<Value extends object>(value: Value): Value {
  // Options arrive between the engine's events, so an addition may be newer than the last check.
  return checkPrototypes() ? isolateShallow({ ...value }) : value;
}

/** Iterative, because JSON can be nested more deeply than the call stack allows. */
function replacePrototypes(root: unknown, from: object, to: object): void {
  const pending = [root];
  while (pending.length > 0) {
    const value = pending.pop();
    if (typeof value !== 'object' || value === null) continue;
    if (!Array.isArray(value)) {
      const prototype = Object.getPrototypeOf(value);
      if (prototype === from) Object.setPrototypeOf(value, to);
      else if (prototype !== to) continue;
    }
    for (const part of Array.isArray(value) ? value : Object.values(value))
      if (typeof part === 'object') pending.push(part);
  }
}

/**
 * Names that assertion libraries add as getters. They are left alone: redefining one would slow the
 * host, and no field of ours has these names.
 */
const harmlessNames: ReadonlySet<string> = new Set(['should', 'must']);

interface Addition {
  readonly name: string;
  readonly descriptor: PropertyDescriptor;
}

const shared = Object.prototype as Record<string, unknown>;
const blank: PropertyDescriptor = Object.setPrototypeOf({ value: undefined, writable: true }, null);
/** Set while {@link withoutAdditions} has something hidden. */
let hidden: readonly Addition[] | undefined;

/**
 * Runs synchronous code of ours while the additions read as undefined, so that it also covers the
 * objects that the code builds. The host must not notice: call its code through {@link withAdditions}.
 * An addition that is neither writable nor configurable stays, and only {@link isolate} helps.
 */
export function withoutAdditions<Result>(run: () => Result): Result {
  if (hidden !== undefined || isKnownClean) return run();
  const hides = checkPrototypes();
  if (hides) hide();
  else isKnownClean = true;
  try {
    return run();
  } finally {
    isKnownClean = false;
    if (hides) reveal();
  }
}

/** Runs code that may be the host's with its additions in place. */
export function withAdditions<Result>(run: () => Result): Result {
  const wasHidden = hidden !== undefined;
  isKnownClean = false;
  if (wasHidden) reveal();
  try {
    return run();
  } finally {
    if (wasHidden) hide();
  }
}

/**
 * Hides the host's additions to `Object.prototype`. It assigns where it can, because deleting or
 * redefining a property makes V8 discard optimized code.
 */
function hide(): void {
  const additions: Addition[] = [];
  hidden = additions;
  for (const name of Object.getOwnPropertyNames(shared)) {
    if (standardNames.has(name) || harmlessNames.has(name)) continue;
    const descriptor = Object.setPrototypeOf(Object.getOwnPropertyDescriptor(shared, name), null);
    if (!descriptor.writable && !descriptor.configurable) continue;
    additions.push({ name, descriptor });
    if (descriptor.writable) shared[name] = undefined;
    else Object.defineProperty(shared, name, blank);
  }
}

function reveal(): void {
  const additions = hidden ?? [];
  hidden = undefined;
  for (const { name, descriptor } of additions) {
    if (descriptor.writable) shared[name] = descriptor.value;
    else Object.defineProperty(shared, name, descriptor);
  }
}

/** Like `object[name] = value`, but bypasses inherited setters, such as `__proto__`, and read-only names. */
export function addProperty(object: Record<string, unknown>, name: string, value: unknown): void {
  if (name in object) {
    const descriptor = { value, writable: true, enumerable: true, configurable: true };
    Object.defineProperty(object, name, Object.setPrototypeOf(descriptor, null));
  } else object[name] = value;
}

/** The descriptor of a getter. With an inherited `value` or `writable`, it would be invalid. */
export function getter(get: (this: never) => unknown): PropertyDescriptor {
  return Object.setPrototypeOf({ get, enumerable: true, configurable: true }, null);
}

const isOwn = Object.prototype.hasOwnProperty;

/** Like `Object.values` without undefined ones. V8 compiles this loop, instead of calling its runtime. */
export function definedValues(object: object): unknown[] {
  const values: unknown[] = [];
  for (const name in object) {
    if (!isOwn.call(object, name)) continue;
    const value = (object as Record<string, unknown>)[name];
    if (value !== undefined) values.push(value);
  }
  return values;
}

/** The length of {@link definedValues}, without the array. */
export function definedCount(object: object): number {
  let count = 0;
  for (const name in object)
    if (isOwn.call(object, name) && (object as Record<string, unknown>)[name] !== undefined)
      count++;
  return count;
}

/** Like `name in value`, but ignores what the host program added to built-in prototypes. */
export function has<Value extends object, Name extends PropertyKey>(
  value: Value,
  name: Name,
): value is Having<Value, Name> {
  if (!(name in value)) return false;
  for (let at: object | null = value; at !== null; at = Object.getPrototypeOf(at))
    if (Object.hasOwn(at, name)) return !builtInPrototypes.has(at);
  // No object in the prototype chain owns the name, so a Proxy supplies it.
  return true;
}

type Declaring<Value, Name> = Value extends unknown
  ? Name extends keyof Value
    ? Value
    : never
  : never;
type Having<Value, Name extends PropertyKey> = [Declaring<Value, Name>] extends [never]
  ? Value & Record<Name, unknown>
  : Declaring<Value, Name>;

const builtInPrototypes: ReadonlySet<object> = new Set(
  [Object, Array, Function, Error, Map, Set, Uint8Array].map(({ prototype }) => prototype),
);
