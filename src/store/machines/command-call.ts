/** One call of a command: it runs the handler in a batch, and turns what that does into an outcome. */
import { QuorateError } from '../../base/errors.ts';
import type { Outcome } from '../../engine/group/machine.ts';
import { Refusal } from '../../machine/refusal.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import type { FenceArgs } from '../../primitives/fence.ts';
import { write } from '../../primitives/keys.ts';
import type { AnyRule } from '../../primitives/view.ts';
import type { Receiver } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import type { Batch } from './batch.ts';
import { CommandRun, type StoreCommandContext } from './context.ts';
import type { IdempotencyKey } from './idempotency.ts';
import { MachineCall } from './machine-call.ts';
import type { MachineLog } from './machine-log.ts';
import type { Scope } from './scope.ts';
import type { State } from './state.ts';

export interface CommandInit extends Pick<MachineCall, 'holding' | 'mayUseMargin'> {
  readonly name: string;
  readonly state: State;
  readonly log: MachineLog;
  /** The command, bound to its caller's async context. */
  readonly handler: (state: unknown, input: unknown, context: StoreCommandContext) => unknown;
  /** The encoded input. It is decoded for each run, because a run may change it. */
  readonly input: [Uint8Array];
  readonly key: IdempotencyKey | undefined;
  /** Whether it is the command of `store.machine()` itself. */
  readonly isOpening: boolean;
}

export class CommandCall extends MachineCall {
  readonly state: State;
  readonly holding: FenceArgs | undefined;
  readonly mayUseMargin: boolean;
  readonly #init: CommandInit;
  /** What its latest run threw, if that was neither a `Refusal` nor an error of the store. */
  #bug: { readonly error: unknown } | undefined;

  constructor(init: CommandInit, receiver: Receiver<unknown>) {
    super(write as AnyRule, [init.key?.resultKey], init.input, receiver);
    this.state = init.state;
    this.holding = init.holding;
    this.mayUseMargin = init.mayUseMargin;
    this.#init = init;
  }

  /** Runs the command in the batch, unless its idempotency key has an outcome. */
  runIn(core: Core, batch: Batch): void {
    const { key } = this.#init;
    this.#bug = undefined;
    this.outcome = key?.replay(batch);
    if (this.outcome !== undefined) return;
    const context = new CommandRun(core);
    const scope = this.state.scopeOn(batch.copy, batch, batch);
    try {
      this.outcome = this.#run(core, scope, context);
      key?.keep(batch, this.outcome);
    } catch (error) {
      if (!(error instanceof QuorateError)) this.#bug = { error };
      this.outcome = { ok: false, error: failureOf(error) };
    }
    const writes = CommandRun.end(context);
    if (!this.outcome.ok) return batch.undoCommand();
    batch.keepCommand(writes);
    // Neither opening a machine that is empty, nor a command that only reads, creates anything.
    const isOpening = this.#init.isOpening && batch.copy.head !== undefined;
    if (batch.hasEffect || isOpening) batch.keepShape(scope.shape);
  }

  /** A run on a stale copy may throw for no fault of the command, so only the one that counts is logged. */
  override finish(): void {
    if (this.#bug !== undefined) this.#init.log.logBug(this.#init.name, this.#bug.error);
    super.finish();
  }

  /** Only a `Refusal` is a decision. After any other error, a retry with the same key runs again. */
  #run({ guard }: Core, scope: Scope, context: CommandRun): Outcome {
    const { state, handler, input } = this.#init;
    guard.command = scope.checks;
    try {
      const value = state.run(scope, () => handler(state.fields, decodeValue(input[0]), context));
      return { ok: true, value };
    } catch (error) {
      const isDecision = error instanceof Refusal && error.code !== 'command-failed';
      if (isDecision) return { ok: false, error };
      throw error;
    } finally {
      guard.command = undefined;
    }
  }
}

/** Applications send a `Refusal` to their clients, so a bug must not become one. */
function failureOf(error: unknown): Error {
  if (error instanceof Error) return error;
  const isObject = typeof error === 'object' && error !== null;
  return new Error(isObject ? 'the command threw an object' : String(error), { cause: error });
}
