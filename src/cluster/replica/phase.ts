/**
 * The lifecycle of a replica. Pure: store-replica.ts and the manager do the work of each stage and report
 * events, and test/cluster/lifecycle searches their interleavings.
 *
 *     searching → catching-up → preparing → settling ⇄ confirming → backing-up → serving
 *       ↓   ↑                     (from any stage with a member)
 *     closed└──────────────────── withdrawing → leaving → sealing
 *
 * A member can stop in any stage, after which its replica searches again.
 */
import { assert } from '../../base/assert.ts';

export type Stage =
  /** It has no member. It looks for the cluster, and works as its client. */
  | 'searching'
  | 'catching-up'
  /** It makes the changes and checks that must precede the application's first call. */
  | 'preparing'
  /** It waits until the cluster could survive the loss of a replica. */
  | 'settling'
  /** It starts its epoch in the record. From then on a crash strands the store, so this comes late. */
  | 'confirming'
  /** It waits for the epoch's first backup, and for its share of the lease. */
  | 'backing-up'
  | 'serving'
  /** It gives up a claim, whose confirmation may be in flight. */
  | 'withdrawing'
  | 'leaving'
  | 'sealing'
  | 'closed';

export interface Phase {
  readonly stage: Stage;
  /** Its member must start an epoch before it serves. */
  readonly hasClaim: boolean;
  /** It has been ready, so the application may be using it. */
  readonly isOpen: boolean;
  /** The application drains its work, so this member and any later one give their votes away. */
  readonly isRetiring: boolean;
}

export type PhaseEvent =
  | 'client-ready'
  | 'member-opened'
  | 'claimant-opened'
  | 'caught-up'
  /** A member without a store has reached its cluster, and confirmed any claim. */
  | 'contacted'
  | 'prepared'
  | 'prepared-without-backup'
  | 'settled'
  | 'claim-won'
  | 'claim-unanswered'
  | 'backed-up'
  | 'retire'
  | 'stay'
  | 'leave'
  | 'left-alone'
  | 'member-stopped'
  | 'close';

export const firstPhase: Phase = {
  stage: 'searching',
  hasClaim: false,
  isOpen: false,
  isRetiring: false,
};

export function hasMember({ stage }: Phase): boolean {
  return stage !== 'searching' && stage !== 'closed';
}

export function isLeaving({ stage }: Phase): boolean {
  return stage === 'withdrawing' || stage === 'leaving' || stage === 'sealing';
}

/** @throws AssertionError if the event cannot happen in this phase */
export function nextPhase(phase: Phase, event: PhaseEvent): Phase {
  const change = changeOf(phase, event);
  assert(change !== false, () => `a replica that is ${phase.stage} got the event ${event}`);
  return { ...phase, ...change };
}

function changeOf(phase: Phase, event: PhaseEvent): Partial<Phase> | false {
  const { stage, hasClaim, isOpen } = phase;
  switch (event) {
    case 'client-ready':
      return stage === 'searching' && { isOpen: true };
    case 'member-opened':
      return stage === 'searching' && { stage: 'catching-up' };
    case 'claimant-opened':
      return stage === 'searching' && { stage: 'catching-up', hasClaim: true };
    case 'contacted':
      return stage === 'catching-up' && { stage: 'serving', hasClaim: false, isOpen: true };
    case 'caught-up':
      return stage === 'catching-up' && { stage: 'preparing' };
    case 'prepared':
      // No deploy waits for a client that is promoted.
      return stage === 'preparing' && { stage: isOpen && !hasClaim ? 'serving' : 'settling' };
    case 'prepared-without-backup':
      return stage === 'preparing' && { stage: 'settling' };
    case 'settled':
      return stage === 'settling' && { stage: hasClaim ? 'confirming' : 'backing-up' };
    case 'claim-unanswered':
      return stage === 'confirming' && { stage: 'settling' };
    case 'claim-won':
      if (stage === 'withdrawing') return { stage: 'leaving', hasClaim: false };
      return stage === 'confirming' && { stage: 'backing-up', hasClaim: false };
    case 'backed-up':
      return stage === 'backing-up' && { stage: 'serving', isOpen: true };
    case 'retire':
    case 'stay':
      return { isRetiring: event === 'retire' };
    case 'leave':
      if (!hasMember(phase) || isLeaving(phase)) return false;
      return { stage: hasClaim ? 'withdrawing' : 'leaving' };
    case 'left-alone':
      return stage === 'leaving' && { stage: 'sealing' };
    case 'member-stopped':
      return hasMember(phase) && { stage: 'searching', hasClaim: false };
    case 'close':
      return stage === 'searching' && { stage: 'closed' };
  }
}
