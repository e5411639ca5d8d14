/** What durable steps need from the attempt that holds their item. */

import { incarnationOf } from '../../primitives/queue/incarnation.ts';
import { dueMsOf } from '../../primitives/queue/key-layout.ts';
import type { GrantDetails, RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import type { suspendItem } from '../../primitives/workflow/steps.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import type { OutputHost } from '../output/output-writer.ts';
import type { Session } from '../runtime/session.ts';
import type { Work } from '../runtime/work.ts';
import type { Origin } from '../writes/derived-ids.ts';

/** What a suspended run waits for. */
export type Suspension = Pick<Parameters<typeof suspendItem.run>[1], 'pending' | 'until'>;

export interface StepHost extends OutputHost {
  /** The queue's policy, with the item's own options. */
  readonly policy: RetryPolicy;
  readonly id: string;
  readonly session: Session;
  readonly work: Work;
  readonly attempt: number;
  /** The number of the last lock scope opened before the handler started. Later ones are the handler's. */
  readonly scopesBefore: number;
  /** Whether the worker has used half of its `drainMs`. */
  readonly isDrainEnding: boolean;
  readonly details: GrantDetails;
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

/** The id that the handler sees, and that its step keys contain. */
export function runIdOf({ id, details: { formerId } }: StepHost): string {
  return formerId === undefined ? id : nameOfWire(formerId);
}

/** What the pushes at one place in an item's handler derive their ids from, if they can. */
export function originOf(
  { context, claim, details }: StepHost,
  place: string,
  cuts = details.cuts ?? 0,
): Origin | undefined {
  const incarnation = incarnationOf(claim.id, details);
  if (incarnation === undefined || !context.core.executor.cluster.isNative) return undefined;
  return {
    timeMs: dueMsOf(incarnation),
    path: ['item', context.queue, incarnation, cuts, place],
    pushIds: context.pushIds,
  };
}
