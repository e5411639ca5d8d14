/** Makes untrusted text safe to print in logs and terminals. */

/** Control characters, line separators and bidirectional formatting marks. */
const unprintable = /[\p{Cc}\u2028\u2029\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu;

/** Escapes characters that could break or disguise a line as `\u{…}`. */
export function printable(text: string): string {
  return text.replace(unprintable, (char) => `\\u{${char.codePointAt(0)!.toString(16)}}`);
}
