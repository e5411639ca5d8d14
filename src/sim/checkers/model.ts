/**
 * The inputs of the linearizability checker: a sequential specification, and the operations that
 * clients observed. A model's `distance`, `reads` and `partOf` are optional and only speed up the
 * search.
 */

/** The sequential specification that a history is checked against. States must be immutable. */
export interface Model<State, Input, Output> {
  readonly initial: State;
  /**
   * Returns the state after an operation, or `undefined` if the output is impossible in this state.
   * An undefined `output` is unknown and matches any result.
   */
  step(state: State, input: Input, output: Output | undefined): State | undefined;
  /** Returns a string that uniquely identifies the state. */
  key(state: State): string;
  /**
   * Returns a lower bound on the operations needed to reach a state that allows this one, or
   * Infinity if there is no such state. It speeds up the search, especially with unknown outcomes;
   * 0 is always safe.
   */
  distance?(state: State, input: Input, output: Output): number;
  /**
   * Whether the operation is read-only in every state. A write of the current value is not. This is
   * only an optimization; false is always safe.
   */
  reads?(input: Input): boolean;
  /** Returns the operation's partition. Partitions are checked independently. */
  partOf?(input: Input): string;
}

/** One operation as its client saw it. */
export interface Observed<Input, Output> {
  readonly client: number;
  readonly call: number;
  /** The response time, or Infinity if there was no response. */
  readonly return: number;
  readonly input: Input;
  /** Undefined where the outcome is unknown. */
  readonly output: Output | undefined;
}
