/**
 * A step's failure as JSON. The handler always gets an error that was rebuilt from that JSON, also on the
 * first run, so a `catch` block takes the same branch on every run. Like the log, it holds no credentials.
 */
import { clipText } from '../../base/clip-text.ts';
import { type ErrorCode, errorCodes, QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { parseWithoutCredentials, withoutCredentials } from '../../base/quoting.ts';
import { failureSizeMax } from '../../primitives/workflow/journal.ts';
import { describeError } from '../backends/calls/failures.ts';
import { describeFailure } from './failure-text.ts';
import { PermanentError } from './item-run.ts';

/** If `name` is absent, the thrown value was not an error, and `value` holds it. */
interface Recorded {
  readonly name?: string;
  readonly message?: string;
  readonly stack?: string | undefined;
  /** `code`, and other own properties with primitive values, such as `status`. */
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly cause?: Recorded | undefined;
  readonly errors?: readonly Recorded[] | undefined;
  readonly value?: unknown;
  /** The run's own handler could not catch it, so its parents cannot either. */
  readonly isFatal?: boolean;
}

interface Limits {
  /** The maximum length of one string. */
  readonly length: number;
  /** How many more errors may be recorded. */
  left: number;
}

const fieldsMax = 16;
const ownNames = new Set(['name', 'message', 'stack', 'cause', 'errors', '__proto__']);
const classes = new Map<string, new (message: string) => Error>(
  Object.entries({
    EvalError,
    PermanentError,
    RangeError,
    ReferenceError,
    SyntaxError,
    TypeError,
    URIError,
  }),
);

/** Never throws. Strings and nested errors are truncated until the record fits. */
export function recordFailure(thrown: unknown, isFatal = false): string {
  for (let length = 4_000, left = 32; ; length >>= 1, left = Math.max(1, left - 4)) {
    const recorded = recordOf(thrown, { length, left }, []);
    const json = stringifyJson(isFatal ? { ...recorded, isFatal } : recorded);
    if (json.length <= failureSizeMax) return json;
  }
}

export function reviveFailure(json: string): unknown {
  return revive(JSON.parse(json) as Recorded);
}

export function wasFatal(json: string): boolean {
  return (JSON.parse(json) as Recorded).isFatal === true;
}

/** Whether a handler threw it. The failures that the store itself records have no stack. */
export function wasThrown(json: string): boolean {
  return (JSON.parse(json) as Recorded).stack !== undefined;
}

export const describeRecorded = (json: string) => describeFailure(reviveFailure(json));
export const failureMessage = (json: string): string => describeRecorded(json).error;

function recordOf(thrown: unknown, limits: Limits, outer: readonly unknown[]): Recorded {
  const clip = (text: string): string =>
    clipText(withoutCredentials(text), Math.max(limits.length, 16));
  limits.left--;
  const { error: message, stack } = describeError(thrown);
  try {
    if (typeof thrown === 'string') return { value: clip(thrown) };
    if (thrown === undefined) return {};
    const given = Object(thrown) as Record<string, unknown>;
    if (!(thrown instanceof Error) && stack === undefined) {
      const json = stringifyJson(thrown);
      if (json.length <= limits.length) return { value: parseWithoutCredentials(json) };
    }
    const path = [...outer, thrown];
    const inner = (each: unknown): Recorded[] =>
      limits.left > 0 && !path.includes(each) ? [recordOf(each, limits, path)] : [];
    const { name, cause, errors } = given;
    const fields = [...new Set(['code', ...Object.keys(given)])]
      .filter((key) => !ownNames.has(key) && key.length <= 64 && isPrimitive(given[key]))
      .slice(0, fieldsMax)
      .map((key) => [key, typeof given[key] === 'string' ? clip(given[key]) : given[key]]);
    return {
      name: typeof name === 'string' ? clipText(name, 100) : 'Error',
      message: clip(message),
      stack: outer.length === 0 && stack !== undefined ? clip(stack) : undefined,
      fields: Object.fromEntries(fields),
      cause: cause === undefined ? undefined : inner(cause)[0],
      errors: Array.isArray(errors) ? errors.slice(0, 32).flatMap(inner) : undefined,
    };
  } catch {
    // A getter threw, or the value is not JSON. The failure must still be recorded.
    return { name: 'Error', message: clip(message) };
  }
}

function isPrimitive(value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);
}

function revive(recorded: Recorded): unknown {
  const { name, message = '', stack, fields = {}, cause, errors, value } = recorded;
  if (name === undefined) return value;
  const error = create(name, message, fields.code);
  const define = (key: string, value: unknown, enumerable = false): void =>
    void Object.defineProperty(error, key, {
      value,
      enumerable,
      writable: true,
      configurable: true,
    });
  if (error.name !== name) define('name', name);
  define('stack', stack ?? `${name}: ${message}`);
  for (const [key, field] of Object.entries(fields)) define(key, field, true);
  if (cause !== undefined) define('cause', revive(cause));
  if (errors !== undefined) define('errors', errors.map(revive));
  return error;
}

function create(name: string, message: string, code: unknown): Error {
  if (name === 'QuorateError' && typeof code === 'string' && Object.hasOwn(errorCodes, code))
    return new QuorateError(code as ErrorCode, message);
  if (name === 'AggregateError') return new AggregateError([], message);
  return new (classes.get(name) ?? Error)(message);
}
