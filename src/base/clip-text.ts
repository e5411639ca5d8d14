/** Shortens a text to `lengthMax` characters. The end stays, because an error's advice is there. */
export function clipText(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text;
  const tail = lengthMax >> 2;
  return `${text.slice(0, lengthMax - tail - 1)}…${text.slice(-tail)}`;
}
