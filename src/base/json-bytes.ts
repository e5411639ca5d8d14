/** Encodes JSON as bytes for disk and network. */
import { stringifyJson } from './json.ts';

export function encodeJson(value: unknown): Uint8Array {
  return new TextEncoder().encode(stringifyJson(value));
}
