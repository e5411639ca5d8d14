/**
 * Reads a request from its header fields. If they break the rules of RFC 9113, section 8, the request
 * is malformed and its stream is reset.
 */

import { addProperty } from '../base/prototypes.ts';
import type { HttpRequest } from '../ports/http.ts';
import { connectionFields } from './field-encoder.ts';
import type { Field } from './static-table.ts';

/** A request's headers and declared body length, which is −1 if absent. */
export interface RequestHead {
  readonly request: HttpRequest;
  readonly bodyBytes: number;
}

const pseudoFields: ReadonlySet<string> = new Set([':method', ':scheme', ':authority', ':path']);
/** A lower-case token (RFC 9110, section 5.6.2). */
const nameRule = /^:?[!#$%&'*+\-.^_`|~0-9a-z]+$/;
const valueRule = /[\0\r\n]|^[ \t]|[ \t]$/;

/** Parses request headers. Returns undefined if they are malformed. */
export function requestHead(fields: readonly Field[]): RequestHead | undefined {
  const headers: Record<string, string> = {};
  let pseudo = true;
  for (const { name, value } of fields) {
    if (!isSound(name, value)) return undefined;
    if (name.startsWith(':')) {
      // Pseudo-headers must come first and must not repeat.
      if (!pseudo || !pseudoFields.has(name) || headers[name] !== undefined) return undefined;
    } else pseudo = false;
    if (Object.hasOwn(headers, name)) headers[name] += (name === 'cookie' ? '; ' : ', ') + value;
    else addProperty(headers, name, value);
  }
  const {
    ':method': method,
    ':scheme': scheme,
    ':path': path = '',
    ':authority': authority,
  } = headers;
  if (method === undefined || scheme === undefined || !path.startsWith('/')) return undefined;
  const length = headers['content-length'];
  if (length !== undefined && !/^\d{1,15}$/.test(length)) return undefined;
  return {
    request: { version: 2, method, path, authority: authority ?? headers.host ?? '', headers },
    bodyBytes: length === undefined ? -1 : Number(length),
  };
}

/** Whether the fields are valid trailers. Their values are never used. */
export function areTrailers(fields: readonly Field[]): boolean {
  return fields.every(({ name, value }) => !name.startsWith(':') && isSound(name, value));
}

/** Whether a field is valid in a request. */
export function isSound(name: string, value: string): boolean {
  if (!nameRule.test(name) || valueRule.test(value) || connectionFields.has(name)) return false;
  return name !== 'te' || value === 'trailers';
}
