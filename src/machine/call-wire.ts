/**
 * Encodes calls to a typed machine. This needs only the definition and no replica, so a stateless
 * client validates and encodes its calls exactly as a member does.
 */

import { QuorateError } from '../base/errors.ts';
import { encodeEntry, type RetryFacts } from './command-wire.ts';
import { inputDigest } from './input-digest.ts';
import type { DefinitionFacts } from './shape.ts';
import { checked } from './standard-schema.ts';
import { encodeValue } from './value-writer.ts';

/**
 * Validates and encodes a command. Returns a promise only if its schema is asynchronous.
 * @throws QuorateError `unknown-command`, `invalid-input`, `unsupported-value`, `value-too-large`
 */
export function encodeCommand(
  { commands, version }: Pick<DefinitionFacts, 'commands' | 'version'>,
  name: string,
  input: unknown,
): Uint8Array | Promise<Uint8Array> {
  const command = commands.get(name);
  if (command === undefined) throw unknown('command', name);
  const needs = command.since;
  const encoded = (value: unknown): Uint8Array =>
    encodeEntry({ type: 'command', version, needs, name, input: value });
  const value = checked(command.schema, input);
  return value instanceof Promise ? value.then(encoded) : encoded(value);
}

/** What a command's entry needs if the caller may repeat it. */
export function retryFactsOf(
  { commands }: Pick<DefinitionFacts, 'commands'>,
  name: string,
  input: unknown,
  options: { readonly idempotencyKey?: unknown; readonly session?: unknown } | undefined,
): RetryFacts | undefined {
  if ((options?.idempotencyKey ?? options?.session) === undefined) return undefined;
  const isKey = (options?.session ?? undefined) === undefined;
  const givenDigest = (commands.get(name)?.schema && inputDigest('', input)) ?? 0;
  return isKey || givenDigest !== 0 ? { isKey, givenDigest } : undefined;
}

/**
 * Encodes a query for `TypedMachine.query`.
 * @throws QuorateError `unknown-command`, `unsupported-value`, `value-too-large`
 */
export function encodeQuery(
  { queries }: Pick<DefinitionFacts, 'queries'>,
  name: string,
  input: unknown,
): Uint8Array {
  if (!queries.has(name)) throw unknown('query', name);
  return encodeValue([name, input]);
}

export function unknown(what: 'command' | 'query', name: string): QuorateError {
  return new QuorateError('unknown-command', `the machine has no ${what} ${name}`);
}

type AnyCall = (input?: unknown, options?: unknown, list?: unknown) => unknown;

/** Creates one function per name. `__proto__` is treated as an ordinary name. */
export function callsFor(
  names: Iterable<string>,
  call: (name: string, input: unknown, options: unknown) => unknown,
): object {
  const calls: Record<string, AnyCall> = Object.create(null);
  // `keys.map(query)` passes an index and the array, which are no options.
  for (const name of names)
    calls[name] = (input, options, list) =>
      call(name, input, typeof options === 'number' && Array.isArray(list) ? undefined : options);
  return Object.freeze(calls);
}
