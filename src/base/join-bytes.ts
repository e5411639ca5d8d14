/** Concatenates several byte strings into one. */

const nothing = new Uint8Array(0);

/** Concatenates the parts. A single part is returned without copying. */
export function joinBytes(parts: readonly Uint8Array[]): Uint8Array {
  const [first = nothing] = parts;
  if (parts.length < 2) return first;
  const joined = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}
