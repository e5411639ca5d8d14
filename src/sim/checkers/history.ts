/**
 * Records client operations, and exports them for external checkers as JSON lines:
 * `{"client":n,"call":t0,"return":t1,"input":…,"output":…}`. Times are positions in the global
 * sequence of calls and returns. `return` is null if the outcome is unknown.
 */
import type { Observed } from './linearizability.ts';

/** A pending or completed operation. */
export interface Operation<Input, Output> {
  readonly client: number;
  readonly call: number;
  /** Infinity until there is a response. */
  return: number;
  readonly input: Input;
  output: Output | undefined;
  /** `void` means that the operation definitely had no effect. */
  outcome: 'under way' | 'done' | 'void' | 'unknown';
}

/** All operations of a run. */
export class History<Input, Output> {
  readonly operations: Operation<Input, Output>[] = [];
  #time = 0;

  call(client: number, input: Input): Operation<Input, Output> {
    const operation: Operation<Input, Output> = {
      client,
      call: ++this.#time,
      return: Number.POSITIVE_INFINITY,
      input,
      output: undefined,
      outcome: 'under way',
    };
    this.operations.push(operation);
    return operation;
  }

  done(operation: Operation<Input, Output>, output: Output): void {
    operation.return = ++this.#time;
    operation.output = output;
    operation.outcome = 'done';
  }

  /** Records that an operation failed, and whether it may still have taken effect. */
  failed(operation: Operation<Input, Output>, maybeApplied: boolean): void {
    operation.outcome = maybeApplied ? 'unknown' : 'void';
    if (!maybeApplied) operation.return = ++this.#time;
  }

  /** Returns the operations to check, omitting definite failures and reads with unknown results. */
  observed(changes: (input: Input) => boolean): Observed<Input, Output>[] {
    return this.operations.filter(
      ({ outcome, input }) => outcome === 'done' || (outcome !== 'void' && changes(input)),
    );
  }
}

/** A history as JSON lines. */
export function toJsonLines(history: readonly Observed<unknown, unknown>[]): string {
  return history
    .map(({ client, call, return: end, input, output }) => {
      const known = end === Number.POSITIVE_INFINITY ? null : end;
      return `${JSON.stringify({ client, call, return: known, input, output: output ?? null })}\n`;
    })
    .join('');
}

/** Parses the output of {@link toJsonLines}. Throws `SyntaxError` for other text. */
export function fromJsonLines(text: string): Observed<unknown, unknown>[] {
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const {
        client,
        call,
        return: end,
        input,
        output,
      } = JSON.parse(line) as {
        client: number;
        call: number;
        return: number | null;
        input: unknown;
        output: unknown;
      };
      const known = end ?? Number.POSITIVE_INFINITY;
      return { client, call, return: known, input, output: end === null ? undefined : output };
    });
}
