/**
 * The shared state of one-value: a 64-bit value and its generation. States are totally ordered by
 * (generation, value), so members that received the same notifications hold the same state.
 */

/** The value with its generation. */
export interface State {
  readonly value: bigint;
  readonly generation: bigint;
}

export const firstState: State = { value: 42n, generation: 0n };

/** Whether `a` wins over `b`. */
export function isGreater(a: State, b: State): boolean {
  return a.generation === b.generation ? a.value > b.value : a.generation > b.generation;
}

/** Parses a signed 64-bit integer. Throws a descriptive error for any other text. */
export function parseInteger(text: string): bigint {
  if (!/^[+-]?\d{1,20}$/.test(text)) throw new Error(`"${text}" is not an integer`);
  const integer = BigInt(text.replace('+', ''));
  if (BigInt.asIntN(64, integer) !== integer) throw new Error(`${text} does not fit into 64 bits`);
  return integer;
}
