/** Text that a bounded table retains. */

/** Copies a string. A slice, such as part of a header, would keep the whole original in memory. */
export function ownText(text: string): string {
  return JSON.parse(JSON.stringify(text));
}
