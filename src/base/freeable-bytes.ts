/// <reference lib="es2024.arraybuffer" />
/**
 * Large buffers that go back to the system as soon as they are done. An ordinary one waits for a full
 * garbage collection, and glibc then keeps its memory.
 *
 * Keep them out of hot code: V8 compiles a function that has read a resizable buffer less well from then on.
 */

export function freeableBytes(length: number): Uint8Array {
  return new Uint8Array(new ArrayBuffer(length, { maxByteLength: length }), 0, length);
}

export function isFreeable({ buffer }: Uint8Array): boolean {
  return buffer instanceof ArrayBuffer && buffer.resizable;
}

/** Empties every view of the buffer, if it is freeable. */
export function freeBytes(bytes: Uint8Array): void {
  if (isFreeable(bytes)) (bytes.buffer as ArrayBuffer).resize(0);
}
