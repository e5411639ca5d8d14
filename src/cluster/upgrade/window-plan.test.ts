/** The states of the rollback window. */
import { expect, test } from 'vitest';
import { type WindowFacts, windowState } from './window-plan.ts';

const year = 365 * 86_400_000;
const facts: WindowFacts = {
  hasNewData: false,
  membersSupport: true,
  hasOlderCandidate: false,
  mark: { sinceMs: 1_000 },
  windowsMs: [500],
  clocksMs: [1_200],
};
const open = (sinceMs: number) => ({ name: 'open', sinceMs, untilMs: sinceMs + 500 });
const [mixed, ending] = [{ name: 'mixed' }, { name: 'ending' }];

test.each<[string, Partial<WindowFacts>, object]>([
  ['keeps its start', {}, open(1_000)],
  ['starts by the fastest clock', { mark: undefined, clocksMs: [5, 1_300] }, open(1_300)],
  ['ends at its deadline', { clocksMs: [1_500] }, ending],
  ['outlasts one clock that is ahead', { clocksMs: [1_200, year] }, open(1_000)],
  ['corrects a start in the future', { mark: { sinceMs: year } }, open(1_200)],
  [
    'ends if one replica sets 0, whatever the clocks',
    { windowsMs: [500, 0], clocksMs: [1] },
    ending,
  ],
  ['waits for an older member', { membersSupport: false, windowsMs: [0] }, mixed],
  [
    'waits for an older replica that may join',
    { hasOlderCandidate: true, clocksMs: [year] },
    mixed,
  ],
  [
    'waits for a member that has not connected',
    { membersSupport: undefined, clocksMs: [year] },
    { name: 'unknown' },
  ],
  ['stays ended by the record', { mark: {}, hasOlderCandidate: true }, ending],
  [
    'stays ended by the data',
    { mark: undefined, hasNewData: true, hasOlderCandidate: true },
    ending,
  ],
])('the window %s', (_, changes, state) => {
  expect(windowState({ ...facts, ...changes })).toEqual(state);
});
