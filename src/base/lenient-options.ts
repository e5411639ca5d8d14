/**
 * Options of the calls that 0.1 released without validation: members, groups, machines, clients,
 * gossip, the server and the simulator. Whatever worked then still works, with a warning.
 */
import {
  loggerOf,
  mismatch,
  notOptions,
  type OptionTable,
  warnUnknown,
  wrongValue,
} from './known-options.ts';
import { warnOnce } from './warnings.ts';

const none: readonly string[] = [];

/**
 * Returns the options to use: `given` itself, or a copy if a value had to be converted.
 * @param strict options for which a value of the wrong type never worked
 * @throws QuorateError `invalid-config`
 */
export function readOptions<Options extends object>(
  given: Options,
  known: OptionTable,
  strict: readonly string[] = none,
): Options {
  if (given === undefined || given === null) throw notOptions(given, known);
  if (typeof given !== 'object') {
    // For example the index that `keys.map(group.queries.get)` passes.
    warnOnce(`options must be an object: the ${typeof given} passed instead is ignored`);
    return {} as Options;
  }
  const options = given as Record<string, unknown>;
  let result = options;
  for (const name of Object.keys(options)) {
    const value = options[name];
    if (value === undefined) continue;
    if (!Object.hasOwn(known, name)) {
      warnUnknown(name, options, known);
      continue;
    }
    const wanted = mismatch(value, known[name]);
    if (wanted === undefined) continue;
    if (result === options)
      result = Object.setPrototypeOf({ ...options }, Object.getPrototypeOf(options));
    result[name] = converted(value, known[name]);
    if (result[name] !== undefined) continue;
    if (strict.includes(name) || !isTolerated(value, known[name]))
      throw wrongValue(name, value, wanted);
    warnOnce(wrongValue(name, value, wanted).message, loggerOf(options, known));
    // Other values keep the effect they always had, which replaying a log may depend on.
    if (!droppedKinds.includes(known[name]) && !deadlines.includes(name)) result[name] = value;
  }
  return result as Options;
}

/** A wrong value of these kinds could only fail later, so the default is used. */
const droppedKinds: readonly unknown[] = ['function', 'logger', 'list'];

/** So would a timeout that is not a number, such as `Number(process.env.UNSET)`. */
const deadlines = ['timeoutMs', 'requestTimeoutMs'];

/** The value in the right type, if its meaning is unambiguous. */
function converted(value: unknown, kind: unknown): unknown {
  if (kind === 'list') return value instanceof Set ? [...value] : undefined;
  if (kind === 'text') return Number.isFinite(value) ? String(value) : undefined;
  if (kind !== 'number' && typeof kind !== 'number') return undefined;
  const isNumeric =
    typeof value === 'string' && value.trim() !== '' && !Number.isNaN(Number(value));
  return isNumeric ? Number(value) : undefined;
}

function isTolerated(value: unknown, kind: unknown): boolean {
  // `condition && list` is an absent list, but ignoring a single item would lose it.
  if (kind === 'list') return !value;
  return kind !== 'signal' && kind !== 'text';
}
