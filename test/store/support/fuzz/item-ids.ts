/** The forms of generated item ids. */

export function packedId(number: number): string {
  const serial = Math.max(0, number);
  return `000000000000001-${(serial >> 4).toString(36)}.${(serial & 15).toString(16)}`;
}

export const derivedLike = (id: string): string => id.replace('-', `-${'a'.repeat(24)}`);
