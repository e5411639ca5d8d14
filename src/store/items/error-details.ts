/** The parts of an error that an item keeps as values: its name, `code`, `cause` and `errors`. */
import { clipText } from '../../base/clip-text.ts';
import { stringifyJson } from '../../base/json.ts';
import { parseWithoutCredentials } from '../../base/quoting.ts';
import { diagnosticLengthMax } from '../../primitives/queue/item-texts.ts';
import { describeError } from '../backends/calls/failures.ts';
import { codeOf, fieldOf, listOf } from './failure-text.ts';

/** What an item keeps of its last error besides the message. Plain etcd keeps none of it. */
export interface ErrorDetails {
  /** The error's `code`. It is `timeout` if the attempt passed its visibility timeout. */
  readonly code?: string | number | undefined;
  /** An error becomes `{ name, message, code, cause, errors }`, and any other value is kept as JSON. */
  readonly cause?: unknown;
  /** The errors of an `AggregateError`, in the form of `cause`. */
  readonly errors?: readonly unknown[] | undefined;
}

interface Stored extends ErrorDetails {
  readonly name?: string | undefined;
  readonly message?: string;
}

const innerErrorsMax = 20;
const textLengthMax = 2_000;

/** JSON that an item can store, or undefined if the message says everything. */
export function encodeDetails(thrown: unknown): string | undefined {
  for (let lengthMax = textLengthMax; ; lengthMax >>= 1) {
    const details = detailsOf(thrown, new Set([thrown]), { left: innerErrorsMax, lengthMax });
    const json = stringifyJson(details);
    if (json === '{}' || json === '{"name":"Error"}') return undefined;
    if (json.length <= diagnosticLengthMax) return json;
    if (lengthMax < 32) return undefined;
  }
}

export function decodeDetails(json: string | undefined): ErrorDetails {
  if (json === undefined) return {};
  const { name: _, ...details } = JSON.parse(json) as Stored;
  return details;
}

/** Rebuilds what a handler threw, with errors in place of the objects that stand for them. */
export function reviveError(
  message: string,
  stack: string | undefined,
  json: string | undefined,
): Error {
  return errorOf({ ...(JSON.parse(json ?? '{}') as Stored), message }, stack);
}

interface Budget {
  left: number;
  readonly lengthMax: number;
}

function detailsOf(error: unknown, path: Set<unknown>, budget: Budget): Stored {
  const clip = <Value>(value: Value) =>
    typeof value === 'string' ? clipText(value, budget.lengthMax) : value;
  const name = fieldOf(error, 'name');
  const cause = innerOf(fieldOf(error, 'cause'), path, budget);
  const errors = listOf(fieldOf(error, 'errors'))
    .map((each) => innerOf(each, path, budget))
    .filter((each) => each !== undefined);
  return {
    name: typeof name === 'string' ? clip(name) : undefined,
    code: clip(codeOf(error)),
    cause,
    errors: errors.length === 0 ? undefined : errors,
  };
}

function innerOf(value: unknown, path: Set<unknown>, budget: Budget): unknown {
  if (value === undefined || path.has(value) || budget.left-- <= 0) return undefined;
  // Detect errors by their `stack`, because those of other realms fail `instanceof`.
  const json = typeof fieldOf(value, 'stack') === 'string' ? undefined : jsonOf(value);
  if (json !== undefined && json.length <= budget.lengthMax) return parseWithoutCredentials(json);
  const message = clipText(describeError(value).error, budget.lengthMax);
  const { name = 'Error', ...details } = detailsOf(value, new Set(path).add(value), budget);
  return { name, message, ...details };
}

function jsonOf(value: unknown): string | undefined {
  try {
    return stringifyJson(value);
  } catch {
    // The value is not JSON, so the caller stores it as an error's name and message instead.
    return undefined;
  }
}

function errorOf({ name, message, code, cause, errors }: Stored, stack?: string): Error {
  const error = new Error(message, cause === undefined ? undefined : { cause: revive(cause) });
  if (name !== undefined)
    Object.defineProperty(error, 'name', { value: name, writable: true, configurable: true });
  error.stack = stack ?? `${error.name}: ${message}`;
  if (code !== undefined) Object.assign(error, { code });
  if (Array.isArray(errors)) Object.assign(error, { errors: errors.map(revive) });
  return error;
}

function revive(value: unknown): unknown {
  const { name, message } = Object(value) as Stored;
  return typeof name === 'string' && typeof message === 'string' ? errorOf(value as Stored) : value;
}
