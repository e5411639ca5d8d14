/**
 * The one checker of options, for callers without a type checker. Every public call passes its options
 * through {@link readOptions} before it changes anything, and uses the result. Keep tables in constants.
 */

import type { CancelSignal } from './cancel-signal.ts';
import { QuorateError } from './errors.ts';
import { nearest } from './nearest.ts';
import { getter, has } from './prototypes.ts';
import { quotable } from './quoting.ts';

/**
 * A table of all options of an interface. Each maps to its kind, its choices, the table of its own
 * fields or a {@link Reader}. `true` leaves a value of several possible types to the code that uses it.
 */
export type NamesOf<Options> = {
  readonly [Name in keyof Options]-?: Reader | KindOf<NonNullable<Options[Name]>>;
};

/** Returns the value to use. It also gets `null`. @throws QuorateError `invalid-config` */
export type Reader = (name: string, value: unknown) => unknown;

type KindOf<Value> = [Value] extends [number]
  ? 'number'
  : [Value] extends [boolean]
    ? 'boolean' | readonly Value[]
    : [Value] extends [string]
      ? 'text' | 'id' | readonly Value[]
      : [Value] extends [(...given: never[]) => unknown]
        ? 'function'
        : [Value] extends [CancelSignal]
          ? 'signal'
          : [Value] extends [{ readonly warn: unknown }]
            ? 'logger'
            : [Value] extends [readonly unknown[]]
              ? 'list'
              : true | ([Value] extends [object] ? 'object' | NamesOf<Value> : never);

export type OptionTable = Readonly<Record<string, unknown>>;
type Given = Record<string, unknown>;

const isObject = (value: unknown): value is Given => typeof value === 'object' && value !== null;
const isFunction = (value: unknown): boolean => typeof value === 'function';

const decimal = /^\s*[-+]?((\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?|Infinity)\s*$/;

/** Environment variables are text, so a number may be given as such. */
export function readNumber(name: string, value: unknown): number {
  const number = typeof value === 'string' && decimal.test(value) ? Number(value) : value;
  // NaN usually comes from arithmetic on undefined.
  if (typeof number === 'number' && !Number.isNaN(number)) return number;
  throw wrongValue(name, value, 'a number');
}

function requiring(wanted: string, is: (value: unknown) => boolean): Reader {
  return (name, value) => {
    if (is(value)) return value;
    throw wrongValue(name, value, wanted);
  };
}

const requireText = requiring('text', (value) => typeof value === 'string');
const requireList = requiring('a list', Array.isArray);

const kinds: Readonly<Record<string, Reader>> = {
  number: readNumber,
  boolean: requiring('true or false', (value) => typeof value === 'boolean'),
  text: requireText,
  id: (name, value) =>
    Number.isSafeInteger(value) || typeof value === 'bigint'
      ? String(value)
      : requireText(name, value),
  function: requiring('a function', isFunction),
  signal: requiring('an AbortSignal', (value) => isFunction(Object(value).addEventListener)),
  logger: requiring('a pino-compatible logger', (value) => isFunction(Object(value).warn)),
  list: (name, value) => (value instanceof Set ? [...value] : requireList(name, value)),
  object: requiring('an object', isObject),
};

/** The options that hold credentials or an application's data, or take them as text in other libraries. */
const secretSetting =
  /(^|\.)(secret|user|password|token|tls|credentials|encryptionKey|client|rpcAuthKey|authToken|keys|tags)(\.|$)/;

/** How many option names to list in the error for an argument that is not an options object. */
const shownMax = 4;

/**
 * Returns the options to use: `given` itself, or a copy with converted values and without absent ones.
 * An option with a kind is absent if it is `undefined` or `null`.
 * @param path the name of the option that holds these, if they are nested
 * @throws QuorateError `invalid-config` for an unknown option or a value of the wrong kind
 */
export function readOptions<Options>(given: Options, known: OptionTable, path?: string): Options {
  if (!isOptions(given)) throw notOptions(given, known, path);
  let changes: Given | undefined;
  for (const name in given) {
    if (!Object.hasOwn(given, name) && !has(given, name)) continue;
    const value = given[name];
    const fullName = path === undefined ? name : `${path}.${name}`;
    if (!Object.hasOwn(known, name)) {
      if (value === undefined) continue;
      throw noSuchOption(name, known, fullName);
    }
    if (known[name] === true) continue;
    const read = value === undefined ? value : readValue(fullName, value, known[name]);
    if (read === value && read !== undefined) continue;
    changes ??= {};
    changes[name] = read;
  }
  return changes === undefined ? given : (changed(given, changes, known) as Options);
}

/** @param kind an entry of a table */
export function readValue(name: string, value: unknown, kind: unknown): unknown {
  if (typeof kind === 'function') return kind(name, value);
  if (value === null) return undefined;
  if (typeof kind === 'string') return kinds[kind]!(name, value);
  if (!Array.isArray(kind)) return readOptions(value, kind as OptionTable, name);
  if (kind.includes(value)) return value;
  throw wrongValue(name, value, `one of ${kind.join(', ')}`);
}

/** An absent option leaves no property, so that spreading the result cannot erase a default. */
function changed(given: Given, changes: Given, known: OptionTable): Given {
  const copy: Given = {};
  for (const name of Object.keys(given))
    if (!Object.hasOwn(changes, name)) copy[name] = given[name];
  for (const name of Object.keys(changes))
    if (changes[name] !== undefined) copy[name] = changes[name];
  const prototype = Object.getPrototypeOf(given);
  if (prototype === Object.prototype) return copy;
  // A class's getters may read private fields, which the copy lacks.
  for (const name of Object.keys(known)) {
    if (Object.hasOwn(copy, name) || !has(prototype ?? {}, name)) continue;
    const read = () => (Object.hasOwn(changes, name) ? undefined : given[name]);
    Object.defineProperty(copy, name, getter(read));
  }
  return Object.setPrototypeOf(copy, prototype);
}

/** A list, date, promise or signal in the place of options has no fields to reject, and would be ignored. */
function isOptions(given: unknown): given is Given {
  if (!isObject(given)) return false;
  if (Object.getPrototypeOf(given) === Object.prototype) return true;
  return ['Object', 'Module'].includes(typeOf(given));
}

function typeOf(value: object): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

/**
 * For a call that deletes whatever its options select. A selector that is present but has no value,
 * as from a missing property, would select everything.
 * @param common the options that select nothing
 * @throws QuorateError `invalid-config`
 */
export function readSelection<Options>(
  given: Options,
  selectors: OptionTable,
  common: OptionTable,
): Options {
  const known = { ...selectors, ...common };
  const options = readOptions(given, known);
  const fields = given as Given;
  for (const name of [...Object.keys(fields), ...Object.keys(selectors)]) {
    if (!Object.hasOwn(known, name)) throw noSuchOption(name, known, name);
    if (Object.hasOwn(selectors, name) && has(fields, name) && (fields[name] ?? null) === null)
      throw wrongValue(name, fields[name], 'set, or left out to select everything');
  }
  return options;
}

/** For an option that may be written as `condition && value`. */
export function unlessFalsy(kind: unknown): Reader {
  return (name, value) => (value ? readValue(name, value, kind) : undefined);
}

export function listOf(fields: OptionTable): Reader {
  return (name, value) =>
    (readValue(name, value, 'list') as unknown[] | undefined)?.map((item, at) =>
      readOptions(item, fields, `${name}[${at}]`),
    );
}

/** The table of settings that all have a default. */
export function kindsOf(defaults: object): OptionTable {
  const kindOf = (value: unknown) =>
    isOptions(value)
      ? kindsOf(value)
      : Array.isArray(value)
        ? 'list'
        : typeof value === 'string'
          ? 'text'
          : typeof value;
  return Object.fromEntries(Object.entries(defaults).map(([name, value]) => [name, kindOf(value)]));
}

/** The error for an argument that is not an options object. */
export function notOptions(given: unknown, known: OptionTable, path?: string): QuorateError {
  const wanted = `an object such as { ${Object.keys(known).slice(0, shownMax).join(', ')} }`;
  if (path !== undefined) return wrongValue(path, given, wanted);
  return new QuorateError('invalid-config', `options must be ${wanted}, not ${shown(given)}`);
}

/**
 * Checks that a command or message is a byte array. Accepts a Buffer from any realm.
 * @throws QuorateError `invalid-config`
 */
export function checkBytes(name: string, value: unknown): void {
  if (!ArrayBuffer.isView(value)) throw wrongValue(name, value, 'a Uint8Array');
}

/** Validates a listener when it is added, because a later failure would be hard to trace. */
export function checkListener(value: unknown): void {
  if (!isFunction(value)) throw wrongValue('the listener', value, 'a function');
}

/** Creates the error for an option, with its actual and expected value. */
export function wrongValue(name: string, value: unknown, wanted: string): QuorateError {
  const isHidden = secretSetting.test(name) && isShownInFull(value);
  const text = `${name} is ${isHidden ? `a ${typeof value}` : shown(value)}: it must be ${wanted}`;
  return new QuorateError('invalid-config', text, { details: { setting: name } });
}

function isShownInFull(value: unknown): boolean {
  return ['string', 'number', 'bigint'].includes(typeof value);
}

function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(quotable(value));
  if (Array.isArray(value)) return 'a list';
  if (isObject(value)) return isOptions(value) ? 'an object' : `an object of type ${typeOf(value)}`;
  return isFunction(value) ? 'a function' : quotable(String(value));
}

/** The value is left out: it may be a secret. */
function noSuchOption(name: string, known: OptionTable, setting: string): QuorateError {
  const names = Object.keys(known);
  // A missing unit is the likeliest mistake: `ttl` for `ttlMs`.
  const withUnit = `${name}Ms`.toLowerCase();
  const meant = names.find((each) => each.toLowerCase() === withUnit) ?? nearest(name, names);
  const hint = meant ? `did you mean \`${meant}\`?` : `the options are ${names.join(', ')}`;
  const text = `unknown option \`${quotable(setting)}\`: ${hint}`;
  return new QuorateError('invalid-config', text, { details: { setting } });
}
