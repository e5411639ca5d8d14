/** How a closing member gets out of the cluster: it is removed, keeps its vote on its volume, or seals. */
import { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import { sleep } from '../../ports/sleep.ts';
import { isMajority } from '../../raft/quorum.ts';
import type { Verdict } from '../messages.ts';
import { messageOf } from '../replica/notices.ts';
import type { MemberControl } from './member-control.ts';

export interface DepartureInit {
  readonly member: MemberControl;
  readonly clock: Clock;
  readonly hasBucket: boolean;
  readonly failAfterMs: number;
  readonly deadlineMs: number;
  /** Whether this member is the last, and must seal the backup. */
  isLast(): boolean;
  ask(): Promise<Verdict>;
}

export type Departure =
  /** It was removed, or may stop with its vote. */
  | { readonly outcome: 'done' }
  | { readonly outcome: 'last' }
  | { readonly outcome: 'stuck'; readonly obstacle: string };

const askEveryMs = 20;
const askMsMax = 1_000;
/** A released member waits this long to be told of its removal by voters that have gone silent. */
const removalMsMax = 250;
/** The coordinator notices within this time that the last member has adopted `cluster`. */
const adoptionMsMax = 1_000;
/** A group with a quorum needs two round trips to log its hashes. */
const loggingMsMax = 500;

/**
 * Logs the hashes of the last commands. A removed member no longer can, and the others may not run the group.
 * Returns no promise if there is nothing to wait for.
 */
export function logLastHashes(member: MemberControl, clock: Clock): Promise<void> | undefined {
  const untilMs = member.nowMs() + loggingMsMax;
  const poll = (): Promise<void> | undefined => {
    const isOver = member.stopped.aborted || member.nowMs() >= untilMs;
    if (isOver || member.logHashes()) return undefined;
    return sleep(clock, askEveryMs, [member.stopped]).then(poll);
  };
  return member.system.members.length > 1 ? poll() : undefined;
}

export async function depart(init: DepartureInit): Promise<Departure> {
  const { member, hasBucket, deadlineMs } = init;
  const { stopped } = member;
  const assigned = () => member.system.roles?.voters ?? [];
  let checkedMs = member.nowMs();
  const adoptedByMs = checkedMs + adoptionMsMax;
  let unansweredMs = 0;
  let obstacle = 'no other member is ready to take it';
  // Whether the coordinator is about to remove this member. It still waits for the removal, because
  // an assignment in flight may make it a voter.
  let isReleased = false;
  while (!stopped.aborted) {
    if (hasBucket && init.isLast()) return { outcome: 'last' };
    if (member.nowMs() >= deadlineMs) break;
    try {
      const { status, mayStop, released, pending } = await init.ask();
      isReleased = released?.includes(member.id) === true;
      const keepsVote = status === undefined && !member.isOnlyVoter;
      if (mayStop || (keepsVote && !hasBucket)) return { outcome: 'done' };
      if (keepsVote) obstacle = pending ?? 'not every member is running with `cluster`';
      // `pending` means that the coordinator is about to assign the first voters.
      if (keepsVote && pending === undefined && member.nowMs() >= adoptedByMs) break;
      unansweredMs = 0;
    } catch (error) {
      if (stopped.aborted) break;
      obstacle = messageOf(error);
      // Cap the time counted per attempt: more means that this process was paused, not that the
      // others are silent.
      unansweredMs += Math.min(member.nowMs() - checkedMs, askEveryMs + askMsMax);
      // The last voter may have shut down before it announced the removal.
      const isForsaken = !assigned().some((id) => member.isUp(id));
      if (isReleased && unansweredMs > removalMsMax && isForsaken) break;
      // Without a bucket or a quorum, the vote cannot be handed over. It stays with this member's
      // volume.
      if (!hasBucket && !isMajority(member.voters, (id) => member.isUp(id)))
        return { outcome: 'done' };
      if (unansweredMs > 2 * init.failAfterMs) break;
    }
    checkedMs = member.nowMs();
    await sleep(init.clock, askEveryMs, [stopped]);
  }
  if (stopped.aborted) return { outcome: 'done' };
  if (!isReleased || assigned().includes(member.id)) return { outcome: 'stuck', obstacle };
  member.stop(new QuorateError('removed-member', 'this member has left the cluster'));
  return { outcome: 'done' };
}
