/**
 * Runtime validation of options, for callers without a type checker.
 *
 * Check once, at the public entry point, against all of that call's options: checking the same
 * object again with a smaller table warns about valid options. Keep tables in constants.
 */

import type { CancelSignal } from './cancel-signal.ts';
import { QuorateError } from './errors.ts';
import { nearest } from './nearest.ts';
import { has } from './prototypes.ts';
import { quotable } from './quoting.ts';
import { releasedNames } from './released-options.ts';
import { type WarningLogger, warningsMax, warnOnce } from './warnings.ts';

/**
 * A table of all options of an interface. Each maps to its expected kind, or to `true` if any value
 * is allowed or it is validated elsewhere.
 */
export type NamesOf<Options> = {
  readonly [Name in keyof Options]-?: true | KindOf<NonNullable<Options[Name]>>;
};

type KindOf<Value> = [Value] extends [number]
  ? 'number'
  : [Value] extends [(...given: never[]) => unknown]
    ? 'function'
    : [Value] extends [CancelSignal]
      ? 'signal'
      : [Value] extends [{ readonly warn: unknown }]
        ? 'logger'
        : [Value] extends [readonly unknown[]]
          ? 'list'
          : [Value] extends [object]
            ? 'object'
            : [Value] extends [string]
              ? 'text' | readonly Value[]
              : never;

interface Kind {
  readonly wanted: string;
  is(value: unknown): boolean;
}

const isObject = (value: unknown): boolean => typeof value === 'object' && value !== null;
const isFunction = (value: unknown): boolean => typeof value === 'function';
// Excludes NaN, which usually comes from arithmetic on undefined.
const isNumber = (value: unknown): boolean => typeof value === 'number' && !Number.isNaN(value);

const kinds: Readonly<Record<string, Kind>> = {
  number: { wanted: 'a number', is: isNumber },
  function: { wanted: 'a function', is: isFunction },
  signal: { wanted: 'an AbortSignal', is: (value) => isFunction(Object(value).addEventListener) },
  logger: { wanted: 'a pino-compatible logger', is: (value) => isFunction(Object(value).warn) },
  list: { wanted: 'a list', is: Array.isArray },
  object: { wanted: 'an object', is: isObject },
  text: { wanted: 'text', is: (value) => typeof value === 'string' },
};

/** The options that hold credentials, or take them as text in other libraries. */
const secretSetting = /(^|\.)(secret|user|password|token|tls|credentials|encryptionKey|client)$/;

/** How many option names to list in the error for an argument that is not an options object. */
const shownMax = 4;

/** A {@link NamesOf} table, or an object of defaults, in which a number requires a number. */
export type OptionTable = Readonly<Record<string, unknown>>;

type Given = Readonly<Record<string, unknown>>;

/**
 * Rejects a value of the wrong type and a misspelling of a released option that is not also given
 * (see `released-options.ts`). Warns once about any other unknown option, so adding a name to a
 * table never rejects similar names. Calls that 0.1 released use `readOptions` instead.
 * @param isStrict rejects every unknown option that has a value
 * @throws QuorateError `invalid-config`
 */
export function checkOptions(given: unknown, known: OptionTable, isStrict: boolean): void {
  if (!isObject(given)) throw notOptions(given, known);
  const options = given as Given;
  for (const name of Object.keys(options)) {
    const value = options[name];
    if (value === undefined) continue;
    if (Object.hasOwn(known, name)) {
      const wanted = mismatch(value, known[name]);
      if (wanted !== undefined) throw wrongValue(name, value, wanted);
    } else if (isStrict) throw noSuchOption(name, Object.keys(known));
    else rejectMisspelling(name, options, known);
  }
}

/**
 * For destructive calls, where an ignored filter would delete too much: rejects every unknown
 * option, even one whose value is `undefined`.
 * @throws QuorateError `invalid-config`
 */
export function checkOptionsStrictly(given: unknown, known: OptionTable): void {
  if (
    Array.isArray(given) ||
    given instanceof RegExp ||
    given instanceof Set ||
    given instanceof Map
  ) {
    throw notOptions(given, known);
  }
  checkOptions(given, known, true);
  const unknown = Object.keys(given as Given).find((name) => !Object.hasOwn(known, name));
  if (unknown !== undefined) throw noSuchOption(unknown, Object.keys(known));
}

/** The error for an argument that is not an options object. */
export function notOptions(given: unknown, known: OptionTable): QuorateError {
  const some = Object.keys(known).slice(0, shownMax).join(', ');
  const text = `options must be an object such as { ${some} }, not ${shown(given)}`;
  return new QuorateError('invalid-config', text);
}

/** Describes the expected kind if the value does not match it. `null` selects the default. */
export function mismatch(value: unknown, kind: unknown): string | undefined {
  if (kind === true || value === undefined || value === null) return undefined;
  if (kind === 'number' && isNumber(value)) return undefined;
  if (Array.isArray(kind)) return kind.includes(value) ? undefined : `one of ${kind.join(', ')}`;
  const name = typeof kind === 'number' ? 'number' : kind;
  const rule = typeof name === 'string' ? kinds[name] : undefined;
  return rule === undefined || rule.is(value) ? undefined : rule.wanted;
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
  if (isObject(value)) return 'an object';
  return isFunction(value) ? 'a function' : quotable(String(value));
}

interface UnknownName {
  readonly warning: string;
  /** The released option names that the unknown name could be a misspelling of. */
  readonly resembles: readonly string[];
}

/**
 * Caches the analysis of unknown names, because edit distances are too slow to compute on every
 * call.
 */
const unknownNames = new WeakMap<OptionTable, Map<string, UnknownName>>();

function describeUnknown(name: string, known: OptionTable): UnknownName {
  let cache = unknownNames.get(known);
  if (cache === undefined) {
    cache = new Map();
    unknownNames.set(known, cache);
  }
  let found = cache.get(name);
  if (found === undefined) {
    found = {
      warning: `unknown option \`${name}\` is ignored: ${hint(name, Object.keys(known))}`,
      resembles: releasedNames(known).filter((each) => meantBy(name, [each]) !== undefined),
    };
    if (cache.size < warningsMax) cache.set(name, found);
  }
  return found;
}

function hint(name: string, names: readonly string[]): string {
  const meant = meantBy(name, names);
  return meant === undefined ? `the options are ${names.join(', ')}` : `did you mean \`${meant}\`?`;
}

/** Warns once that `options[name]` has no effect. The value is not logged: it may be a secret. */
export function warnUnknown(name: string, options: Given, known: OptionTable): void {
  warnOnce(describeUnknown(name, known).warning, loggerOf(options, known));
}

/** For an object whose fields a release left unchecked: an unknown one only warns, even with `strict`. */
export function warnUnknownFields(owner: string, given: unknown, names: readonly string[]): void {
  if (!isObject(given)) return;
  for (const name of Object.keys(given as Given)) {
    if (names.includes(name) || (given as Given)[name] === undefined) continue;
    warnOnce(`unknown field \`${name}\` of ${owner} is ignored: ${hint(name, names)}`);
  }
}

/** The `logger` option, if the call has one. */
export function loggerOf({ logger }: Given, known: OptionTable): WarningLogger | undefined {
  return has(known, 'logger') && kinds.logger!.is(logger) ? (logger as WarningLogger) : undefined;
}

function rejectMisspelling(name: string, options: Given, known: OptionTable): void {
  const absent = describeUnknown(name, known).resembles.filter(
    (each) => options[each] === undefined,
  );
  if (absent.length > 0) throw noSuchOption(name, absent);
  warnUnknown(name, options, known);
}

function noSuchOption(name: string, names: readonly string[]): QuorateError {
  const text = `unknown option \`${quotable(name)}\`: ${hint(name, names)}`;
  return new QuorateError('invalid-config', text, { details: { setting: name } });
}

/** Suggests the closest known name, if any. Also matches a missing unit: `ttl` for `ttlMs`. */
export function meantBy(name: string, known: readonly string[]): string | undefined {
  const withUnit = `${name}Ms`.toLowerCase();
  return known.find((each) => each.toLowerCase() === withUnit) ?? nearest(name, known);
}
