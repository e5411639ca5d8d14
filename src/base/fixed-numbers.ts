/**
 * Fixed-width little-endian integers (32 bits, or 64 bits for values below 2^53), for block headers
 * that are read in place.
 */

export function writeUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value & 0xff;
  bytes[at + 1] = (value >>> 8) & 0xff;
  bytes[at + 2] = (value >>> 16) & 0xff;
  bytes[at + 3] = value >>> 24;
}

export function readUint32(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
  );
}

/** Writes an integer in 0 … 2^53 − 1 as 64 bits. */
export function writeWide(bytes: Uint8Array, at: number, value: number): void {
  writeUint32(bytes, at, value % 2 ** 32);
  writeUint32(bytes, at + 4, Math.floor(value / 2 ** 32));
}

/** The result may exceed 2^53 − 1 if the bytes are corrupt, so verify their checksum first. */
export function readWide(bytes: Uint8Array, at: number): number {
  const low = readUint32(bytes, at);
  const high = readUint32(bytes, at + 4);
  // Skip the addition for small values: V8 would make the sum a double, which changes the layout of
  // objects that store it.
  return high === 0 ? low : low + high * 2 ** 32;
}
