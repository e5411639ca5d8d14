/**
 * Converts Buffers to plain Uint8Arrays at the platform boundary. `Buffer.slice` shares memory
 * while `Uint8Array.slice` copies, so Buffers must not reach other layers.
 */
export function plainBytes(buffer: Uint8Array): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.length);
}
