/** What durable steps need from the attempt that holds their item. */

import type { RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import type { suspendItem } from '../../primitives/workflow/steps.ts';
import type { HeldItem } from '../items/held-item.ts';
import type { OutputHost } from '../output/output-writer.ts';
import type { HandlerSignal } from '../runtime/handler-signal.ts';
import type { Work } from '../runtime/work.ts';

/** What a suspended run waits for. */
export type Suspension = Pick<Parameters<typeof suspendItem.run>[1], 'pending' | 'until'>;

export interface StepHost extends HeldItem, OutputHost {
  /** The queue's policy, with the item's own options. */
  readonly policy: RetryPolicy;
  readonly work: Work;
  readonly signal: HandlerSignal;
  readonly attempt: number;
  /** The number of the last lock scope opened before the handler started. Later ones are the handler's. */
  readonly scopesBefore: number;
  /** Whether the worker has used half of its `drainMs`. */
  readonly isDrainEnding: boolean;
  /** The item's encoded value, once its handler has started. */
  readonly payload: Uint8Array | undefined;
  /** Fails the attempt, although the handler has not settled. */
  fail(error: unknown): void;
  /** Ends the attempt, and starts the item again with this payload and no steps. */
  continueAsNew(body: Uint8Array): void;
  stepStarted(): void;
  /** The run is working, so the claim must not time out. */
  keepClaim(): void;
  /** Makes the claim outlast a step's own timeout. Await the promise, if any, before the step starts. */
  extendClaim(timeoutMs: number): Promise<void> | undefined;
  /** The handler can do nothing more until the store wakes the item. */
  suspend(suspension: Suspension): void;
  /** The handler was interrupted, and the item should run again after the delay. */
  interrupted(delayMs: number): void;
  /** The handler continued after it was suspended. */
  resume(lingerMs: number): void;
}

/** The current attempt of a run. It changes when a run that stayed in memory is claimed again. */
export interface HostLink {
  host: StepHost;
}
