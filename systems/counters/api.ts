/** The HTTP API: four paths, with JSON that preserves 64-bit integers. */
import type { IncomingHttpHeaders } from 'node:http';
import type { TypedGroup } from 'quorate';
import { HttpError, type HttpRequest, type Reply } from '../http-service/http-service.ts';
import { type counters, largest, smallest } from './counters.ts';

type Group = TypedGroup<typeof counters>;

/** Reads each number as its digits, and writes a `bigint` as a number. */
export const exactJson = {
  parse: (text: string): unknown =>
    JSON.parse(text, (_key, value, { source }) => (typeof value === 'number' ? source : value)),
  stringify: (body: unknown): string =>
    JSON.stringify(body, (_key, value) =>
      typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value,
    ),
};

/** @param opened resolves to the group once it is open, or rejects after a timeout */
export function apiOf(opened: () => Promise<Group>): (request: HttpRequest) => Promise<Reply> {
  return async (request) => {
    const { method, path, headers } = request;
    if (!['put', 'get', 'inc', 'delete'].includes(path)) {
      throw new HttpError(404, 'POST to /put, /get, /inc or /delete');
    }
    if (method !== 'POST') throw new HttpError(405, `/${path} takes a POST`);
    const body = await request.json();
    const key = integer(body, 'key');
    const value = path === 'put' || path === 'inc' ? integer(body, 'value') : 0n;
    const options = optionsOf(headers);
    const { commands, queries } = await opened();
    if (path === 'put') return valueReply(await commands.put({ key, value }, options));
    if (path === 'inc') return valueReply(await commands.inc({ key, value }, options));
    if (path === 'get') return valueReply(await queries.get(key));
    await commands.delete(key, options);
    return { status: 200, body: {} };
  };
}

function valueReply(value: bigint | undefined): Reply {
  if (value === undefined) throw new HttpError(404, 'key not found');
  return { status: 200, body: { value } };
}

/** A request that is retried with the same `Idempotency-Key` takes effect only once. */
function optionsOf(headers: IncomingHttpHeaders): { readonly idempotencyKey?: string } {
  const idempotencyKey = headers['idempotency-key'];
  if (idempotencyKey === undefined) return {};
  const [key] = [idempotencyKey].flat();
  if (key !== undefined && key !== '' && key.length <= 250) return { idempotencyKey: key };
  throw new HttpError(400, 'an Idempotency-Key has 1 to 250 characters');
}

/** Reads a 64-bit integer field, given as a JSON number or a string. */
function integer(body: Readonly<Record<string, unknown>>, name: 'key' | 'value'): bigint {
  const text = body[name];
  if (typeof text === 'string' && /^-?\d{1,19}$/.test(text)) {
    const value = BigInt(text);
    if (value >= smallest && value <= largest) return value;
  }
  throw new HttpError(400, `"${name}" must be an integer of 64 bits`);
}
