/** An item that a worker has claimed, and the ids that derive from it. */

import { incarnationOf } from '../../primitives/queue/incarnation.ts';
import { dueMsOf } from '../../primitives/queue/key-layout.ts';
import type { ClaimRef, GrantDetails } from '../../primitives/queue/lifecycle.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import type { Session } from '../runtime/session.ts';
import type { Origin } from '../writes/derived-ids.ts';
import type { QueueContext } from './queue-context.ts';

export interface HeldItem {
  readonly context: QueueContext;
  readonly id: string;
  readonly claim: ClaimRef;
  readonly details: GrantDetails;
  readonly session: Session;
  readonly logFields: Record<string, unknown>;
  /** Called when the store has restarted the item's visibility timeout. */
  renewed(): void;
}

/** The id that the handler sees, and that its step keys contain. */
export function runIdOf({ id, details: { formerId } }: HeldItem): string {
  return formerId === undefined ? id : nameOfWire(formerId);
}

/** What the pushes at one place in an item's handler derive their ids from, if they can. */
export function originOf(
  { context, claim, details }: HeldItem,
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
