/**
 * Regular expressions in RE2 syntax, as exchanged by Serf members. They are untrusted, so matching
 * must take linear time and bounded memory. JavaScript's engine would take years for `(a*)*b` on a
 * long input.
 */

/** A compiled expression. */
export interface Pattern {
  /** Whether it matches anywhere in the text. */
  matches(text: string): boolean;
}

export interface Patterns {
  /** Returns undefined if the expression is not valid RE2, or is too large. */
  compile(expression: string): Pattern | undefined;
}
