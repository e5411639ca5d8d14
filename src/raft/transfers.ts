/**
 * Leadership transfer (thesis §3.10): the leader rejects proposals, brings the target up to date
 * and tells it to campaign immediately. The transfer is aborted after an election timeout.
 */
import { assert } from '../base/assert.ts';
import { QuorateError } from '../base/errors.ts';
import type { Core } from './core.ts';
import { type MemberId, NO_MEMBER } from './entry.ts';
import type { Transfer } from './message.ts';
import { sendAppend, sendTimeoutNow } from './sending.ts';

/**
 * Handles a transfer request from the host.
 * @throws QuorateError `not-a-voter`; `no-leader` if there is no leader to forward it to
 */
export function transferLeadership(core: Core, target: MemberId): void {
  if (core.role === 'leader') {
    if (!mayLead(core, target)) {
      throw new QuorateError('not-a-voter', `member ${target} is not a voter`);
    }
    return startTransfer(core, target);
  }
  const { leader, id, term } = core;
  if (leader === NO_MEMBER)
    throw new QuorateError('no-leader', 'cannot transfer leadership: no leader is known');
  core.send({ type: 'transfer', from: id, to: leader, term, target });
}

/** Handles a forwarded transfer request. A member that is no longer leader ignores it. */
export function handleTransfer(core: Core, { target }: Transfer): void {
  if (core.role === 'leader' && mayLead(core, target)) startTransfer(core, target);
}

function mayLead(core: Core, target: MemberId): boolean {
  return core.isVoter(target) && core.progressOf(target)?.suspect !== true;
}

function startTransfer(core: Core, target: MemberId): void {
  const progress = core.progressOf(target);
  assert(progress !== undefined, () => `no progress for voter ${target}`);
  if (core.transferTarget === target) return;
  core.transferTarget = NO_MEMBER;
  if (target === core.id) return;
  // The transfer has one election timeout.
  core.electionElapsedTicks = 0;
  core.transferTarget = target;
  if (progress.match === core.log.lastIndex()) sendTimeoutNow(core, target);
  else sendAppend(core, progress, { evenIfEmpty: true });
}
