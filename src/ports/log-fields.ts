/**
 * What a logger may see. An HTTP client's error holds its request, with headers and body, so a logger gets a
 * copy with only the name, message, code, stack and causes.
 */
import { withoutCredentials, withoutSchemaWords } from '../base/quoting.ts';
import { isError } from '../base/type-checks.ts';
import type { LogFacts } from './logger.ts';

const textCharactersMax = 4_000;
const stackCharactersMax = 8_000;
/** For one error with all its causes, which may form a cycle. */
const errorsMax = 10;

/** `err` may be anything that was thrown. */
export function loggable(fields: LogFacts): LogFacts {
  const copy = { ...fields };
  for (const [name, value] of Object.entries(copy)) {
    try {
      if (name === 'err' || isError(value)) copy[name] = errorOf(value, { left: errorsMax });
      else copy[name] = Array.isArray(value) ? value.map((each) => cleaned(each)) : cleaned(value);
    } catch {
      // A getter or a proxy threw.
      copy[name] = '(not serializable)';
    }
  }
  return copy;
}

function cleaned<Value>(value: Value, charactersMax = textCharactersMax): Value | string {
  return typeof value === 'string'
    ? withoutCredentials(withoutSchemaWords(value), charactersMax)
    : value;
}

function errorOf(thrown: unknown, budget: { left: number }): unknown {
  if (Object(thrown) !== thrown) return cleaned(thrown);
  budget.left--;
  const { name, message, code, stack, cause, errors } = Object(thrown);
  const error = new Error(typeof message === 'string' ? cleaned(message) : 'an object was thrown');
  // Loggers print the enumerable fields besides those that every error has.
  const set = (field: string, value: unknown, enumerable = false): void => {
    Object.defineProperty(error, field, { value, enumerable, writable: true, configurable: true });
  };
  set('stack', typeof stack === 'string' ? cleaned(stack, stackCharactersMax) : undefined);
  if (typeof name === 'string' && name !== error.name) set('name', cleaned(name), true);
  if (typeof code === 'string' || typeof code === 'number') set('code', cleaned(code), true);
  if (cause !== undefined && budget.left > 0) set('cause', errorOf(cause, budget));
  if (name === 'AggregateError' && Array.isArray(errors)) {
    const copies: unknown[] = [];
    for (const each of errors.slice(0, errorsMax))
      if (budget.left > 0) copies.push(errorOf(each, budget));
    set('errors', copies);
  }
  return error;
}
