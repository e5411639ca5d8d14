/** A call that the committer runs in a batch, from its admission to its outcome. */
import type { Outcome } from '../../engine/group/machine.ts';
import type { FenceArgs } from '../../primitives/fence.ts';
import { StoreCall } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import type { Batch } from './batch.ts';
import type { State } from './state.ts';

const noBlobs: readonly Uint8Array[] = [];

/** As a `StoreCall`, it has the store's timeouts, signals and limit on pending bytes. */
export abstract class MachineCall extends StoreCall {
  /** Undefined if it uses no field. */
  abstract readonly state: State | undefined;
  abstract readonly holding: FenceArgs | undefined;
  /** Whether it is part of finishing work, which a full store accepts. */
  abstract readonly mayUseMargin: boolean;
  /** Its position among the machine's calls in this process. */
  number = 0;
  /** The outcome of its latest run. */
  outcome: Outcome | undefined;
  /** Set once that run has taken effect. The call then ends with its outcome, whatever stops the wait. */
  isCommitted = false;

  /** Sets `outcome`. */
  abstract runIn(core: Core, batch: Batch): void;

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
}
