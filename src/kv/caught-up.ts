/** Waits until a member that has just joined can serve requests. */

import type { Member } from '../member/member.ts';
import { sleep } from '../ports/sleep.ts';

const POLL_MS = 10;

/**
 * Resolves once the member has applied the entry that made it a voter (or a permanent learner) in
 * each open group. A restarted member finds that on its own disk, so it needs no quorum.
 * @throws QuorateError `closing` if the member stops first
 */
export async function caughtUp(member: Member): Promise<void> {
  while (!isCaughtUp(member)) {
    await sleep(member, POLL_MS);
  }
}

function isCaughtUp({ engine, id }: Member): boolean {
  const staysLearner =
    engine.system.member(id)?.awaitsPromotion === true || engine.system.roles?.voters !== undefined;
  return [...engine.replicas()].every(
    ({ configuration: { voters, learners }, isInstalling }) =>
      !isInstalling && (voters.includes(id) || (staysLearner && learners.includes(id))),
  );
}
