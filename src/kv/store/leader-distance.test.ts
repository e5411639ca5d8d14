import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { Clock } from '../../ports/clock.ts';
import { silentLogger } from '../../ports/logger.ts';
import { LeaderDistance, probesPerSeries, seriesEveryMs } from './leader-distance.ts';

const distant = { afterMs: seriesEveryMs, idleShare: 0.9, roundTripsMs: [2], fails: false };

function measuring() {
  const state = { ...distant, nowMs: 0, idleMs: 0, probes: 0 };
  const distance = new LeaderDistance({
    clock: { monotonicMs: () => state.nowMs, idleMs: () => state.idleMs } as Clock,
    logger: silentLogger,
    async probe() {
      const tookMs = state.roundTripsMs[state.probes++ % state.roundTripsMs.length]!;
      state.nowMs += tookMs;
      state.idleMs += tookMs * state.idleShare;
      if (state.fails) throw new Error('no leader');
    },
  });
  /** Makes two writes after an idle time. */
  return async (conditions: Partial<typeof distant> = {}) => {
    Object.assign(state, distant, { probes: 0 }, conditions);
    state.nowMs += state.afterMs;
    state.idleMs += state.afterMs;
    distance.measure();
    distance.measure();
    await nextTurn();
    return [distance.isNetworkBound, state.probes];
  };
}

it('measures once a second, until the leader turns out to be near', async () => {
  const write = measuring();
  expect(await write()).toEqual([true, probesPerSeries]);
  expect(await write({ afterMs: seriesEveryMs - 1 })).toEqual([true, 0]);
  expect(await write({ roundTripsMs: [0.5] })).toEqual([false, probesPerSeries]);
  expect(await write()).toEqual([false, 0]);
});

it('ignores a few outliers', async () => {
  expect(await measuring()({ roundTripsMs: [9, 2, 2, 0.5, 2, 30, 2, 2] })).toContain(true);
});

it.each([
  ['the event loop is busy', { idleShare: 0.3 }],
  ['round trips are uneven', { roundTripsMs: [2, 4] }],
  ['probes fail', { fails: true }],
])('does not blame the network while %s', async (_, conditions) => {
  const write = measuring();
  await write();
  expect(await write(conditions)).toContain(false);
  expect(await write()).toContain(true);
});
