/**
 * Regular expressions in RE2 syntax, as exchanged by Serf members. They are untrusted, so matching
 * must take linear time and bounded memory. JavaScript's engine would take years for `(a*)*b` on a
 * long input.
 */

/** An expression that was understood. */
export interface Pattern {
  /** Whether it matches anywhere in the text. */
  matches(text: string): boolean;
}

export interface Patterns {
  /** Undefined for what is no expression of RE2's, or would be too large. */
  compile(expression: string): Pattern | undefined;
}
