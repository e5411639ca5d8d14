/** The byte order mark, which editors on Windows put at the start of a file. */

/** A number, because this character in a bundle would double the memory that its source takes. */
const byteOrderMark = 0xfeff;

export function withoutByteOrderMark(text: string): string {
  return text.charCodeAt(0) === byteOrderMark ? text.slice(1) : text;
}
