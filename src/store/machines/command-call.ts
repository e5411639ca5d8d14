/** One call of a command, from its admission to its outcome. */
import type { Outcome } from '../../engine/group/machine.ts';
import { refusalFrom } from '../../machine/answer.ts';
import { thawValue } from '../../machine/frozen-value.ts';
import { decodeOutcome, encodeOutcome } from '../../machine/outcome-wire.ts';
import { Refusal } from '../../machine/refusal.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import { encodeValue } from '../../machine/value-writer.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { FenceArgs } from '../../primitives/fence.ts';
import { write } from '../../primitives/keys.ts';
import type { AnyRule } from '../../primitives/view.ts';
import { type Receiver, StoreCall } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import type { Batch } from './batch.ts';
import { CommandRun, type StoreCommandContext } from './context.ts';
import type { Scope } from './field-table.ts';
import type { State } from './state.ts';

export interface CommandInit {
  readonly state: State;
  /** The command, bound to its caller's async context. */
  readonly handler: (state: unknown, input: unknown, context: StoreCommandContext) => unknown;
  /** The encoded input. It is decoded for each run, because a run may change it. */
  readonly input: [Uint8Array];
  /** Where the outcome is kept, if the call has an idempotency key. */
  readonly resultKey: ByteString | undefined;
  readonly holding: FenceArgs | undefined;
}

const noBlobs: readonly Uint8Array[] = [];

/** As a `StoreCall`, it has the store's timeouts, signals and limit on pending bytes. */
export class CommandCall extends StoreCall {
  readonly init: CommandInit;
  /** Its position among the machine's calls in this process. */
  number = 0;
  /** The outcome of its latest run. */
  outcome: Outcome | undefined;
  /** Set once that run has taken effect. The call then ends with its outcome, whatever stops the wait. */
  isCommitted = false;

  constructor(init: CommandInit, receiver: Receiver<unknown>) {
    super(write as AnyRule, [init.resultKey], init.input, receiver);
    this.init = init;
  }

  /** Runs the command in the batch, unless its idempotency key has an outcome. */
  runIn(core: Core, batch: Batch): void {
    const { resultKey } = this.init;
    this.outcome = resultKey === undefined ? undefined : keptOutcome(batch, resultKey);
    if (this.outcome !== undefined) return;
    const context = new CommandRun(core);
    try {
      this.outcome = this.#run(core, batch, context);
      if (resultKey !== undefined) batch.keepResult(resultKey, encodeKept(this.outcome));
    } catch (error) {
      this.outcome = { ok: false, error: failureOf(error) };
    }
    const writes = CommandRun.end(context);
    if (this.outcome.ok) batch.keepCommand(writes);
    else batch.undoCommand();
  }

  /** Ends the call with the outcome of its latest run. */
  finish(): void {
    const outcome = this.outcome!;
    this.maybeApplied = false;
    if (outcome.ok) this.resolve({ value: outcome.value, revision: 0, blobs: noBlobs, nowMs: 0 });
    else super.reject(outcome.error);
  }

  override reject(error: unknown): void {
    if (this.isCommitted) this.finish();
    else super.reject(error);
  }

  /** Only a `Refusal` is a decision. After any other error, a retry with the same key runs again. */
  #run({ guard }: Core, batch: Batch, context: CommandRun): Outcome {
    const { state, handler, input } = this.init;
    const scope: Scope = { copy: batch.copy, batch, fault: undefined };
    guard.command = scope;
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

const encodeKept = (outcome: Outcome): Uint8Array => encodeValue(encodeOutcome(outcome));

/** A kept outcome never changes, so only its absence is a condition of the commit. */
function keptOutcome(batch: Batch, key: ByteString): Outcome | undefined {
  const pending = batch.results.get(key);
  const kept = pending ? decodeValue(pending) : thawValue(batch.copy.results.get(key)?.value);
  if (kept instanceof Uint8Array) return decodeOutcome(kept);
  batch.read(key, 0);
  return undefined;
}

function failureOf(error: unknown): Error {
  try {
    return refusalFrom(error);
  } catch {
    // A stack overflow, which stops a replica of a group, or a value that cannot be printed.
    const text = error instanceof Error ? error.message : 'the command threw an object';
    return new Refusal('command-failed', text, { cause: error });
  }
}
