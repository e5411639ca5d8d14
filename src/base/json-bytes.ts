/** Encodes JSON as bytes for disk and network. */

export function encodeJson(value: unknown): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value));
}
