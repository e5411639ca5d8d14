import { expect, test } from 'vitest';
import { soonAfter } from '../../../test/cluster/unit/patterns.ts';
import { CancelController } from '../../base/cancel-signal.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Verdict } from '../messages.ts';
import { depart } from './departure.ts';
import type { MemberControl } from './member-control.ts';

interface Situation {
  /** The coordinator's responses in turn. The last one repeats, and `null` is no response. */
  readonly responses: readonly (object | null)[];
  readonly hasBucket?: boolean;
  readonly isLast?: boolean;
  readonly isOnlyVoter?: boolean;
  readonly assigned?: readonly number[];
  /** The other members that are connected. */
  readonly up?: readonly number[];
  /** How long each request takes. */
  readonly askMs?: number;
}

/** Member 1 of the voters 1 to 3 leaves. Resolves to the outcome and the time that it took. */
async function departure(situation: Situation): Promise<[string, number]> {
  const { responses, hasBucket = true, assigned = [1, 2, 3], up = [2, 3], askMs = 0 } = situation;
  let [nowMs, asked] = [0, 0];
  const stopped = new CancelController();
  const member = {
    ...{ id: 1, stopped, voters: [1, 2, 3], system: { roles: { voters: assigned } } },
    isOnlyVoter: situation.isOnlyVoter ?? false,
    nowMs: () => nowMs,
    isUp: (id: number) => id === 1 || up.includes(id),
    stop: (error: Error) => stopped.fire(error),
  };
  const after: Clock['after'] = (delayMs, callback) => {
    nowMs += delayMs;
    queueMicrotask(callback);
    return () => {};
  };
  const result = await depart({
    member: member as object as MemberControl,
    clock: { after } as Clock,
    ...{ hasBucket, failAfterMs: 1_000, deadlineMs: 10_000 },
    isLast: () => situation.isLast === true,
    ask: async () => {
      const response = responses[Math.min(asked++, responses.length - 1)];
      nowMs += askMs;
      if (response === null) throw new Error('no leader');
      return response as Verdict;
    },
  });
  const outcome = result.outcome === 'stuck' ? result.obstacle : result.outcome;
  return [stopped.aborted ? `${outcome}, ${Object(stopped.reason).code}` : outcome, nowMs];
}

const waiting = { status: {}, released: [2] };
const released = { status: {}, released: [1] };
const noHeir = 'no other member is ready to take it';

test.each<[string, Situation, [string, number]]>([
  ['the last member seals', { responses: [], isLast: true }, ['last', 0]],
  [
    'without a bucket, the last member stops when told',
    { responses: [waiting, { ...waiting, mayStop: true }], isLast: true, hasBucket: false },
    ['done', 1],
  ],
  ['a voter waits for a successor until the deadline', { responses: [waiting] }, [noHeir, 10_000]],
  [
    'so does an only voter before the first assignment',
    { responses: [{}], isOnlyVoter: true },
    [noHeir, 10_000],
  ],
  [
    'an unmanaged voter keeps its vote on its volume',
    { responses: [{}], hasBucket: false },
    ['done', 0],
  ],
  [
    'with a bucket, it waits a second for the others to adopt',
    { responses: [{}] },
    ['not every member is running with `cluster`', 1_000],
  ],
  [
    'and longer if the assignment is under way',
    { responses: [{ pending: 'soon' }] },
    ['soon', 10_000],
  ],
  [
    'a silent coordinator is given up after twice failAfterMs',
    { responses: [null] },
    ['no leader', 2_000],
  ],
  [
    'a response starts that time again',
    { responses: [null, waiting, null], askMs: 700 },
    ['no leader', 3_500],
  ],
  [
    'a pause of this process is not silence',
    { responses: [null], askMs: 3_000 },
    ['no leader', 6_000],
  ],
  [
    'without a bucket or a quorum, the vote stays on the volume',
    { responses: [null], hasBucket: false, up: [] },
    ['done', 0],
  ],
  [
    'with a quorum, it is worth waiting',
    { responses: [null], hasBucket: false, up: [2] },
    ['no leader', 2_000],
  ],
  [
    'a released member leaves soon once the voters are gone',
    { responses: [released, null], assigned: [2, 3], up: [] },
    ['done, removed-member', 250],
  ],
  [
    'and later while one is connected',
    { responses: [released, null], assigned: [2, 3], up: [3] },
    ['done, removed-member', 2_000],
  ],
  [
    'a standby that was not released has not left',
    { responses: [waiting, null], assigned: [2, 3], up: [] },
    ['no leader', 2_000],
  ],
  [
    'nor has a released member that became a voter again',
    { responses: [released] },
    [noHeir, 10_000],
  ],
])('%s', async (_, situation, [outcome, dueMs]) => {
  expect(await departure(situation)).toEqual([outcome, soonAfter(dueMs)]);
});
