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
    // This happens, for example, when `keys.map(group.queries.get)` passes the index as options.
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
    // Pass other invalid values on unchanged, because replaying a log may depend on their old
    // effect.
    if (!droppedKinds.includes(known[name]) && !deadlines.includes(name)) result[name] = value;
  }
  return result as Options;
}

/** Option kinds for which a wrong value could only fail later, so it is replaced by the default. */
const droppedKinds: readonly unknown[] = ['function', 'logger', 'list'];

/**
 * Timeouts also fall back to the default if they are not numbers, as with
 * `Number(process.env.UNSET)`.
 */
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
  // A falsy value, as from `condition && list`, means no list. Reject a single item: it would be
  // lost.
  if (kind === 'list') return !value;
  return kind !== 'signal' && kind !== 'text';
}
