import { expect, it } from 'vitest';
import type { Clock } from '../../ports/clock.ts';
import { silentLogger } from '../../ports/logger.ts';
import { LeaderDistance, slowProbesMin } from './leader-distance.ts';

function measuring() {
  const state = { nowMs: 0, idleMs: 0, idleShare: 0.9, roundTripMs: 2, probes: 0, fails: false };
  const distance = new LeaderDistance({
    clock: { monotonicMs: () => state.nowMs, idleMs: () => state.idleMs } as Clock,
    logger: silentLogger,
    async probe() {
      state.probes++;
      state.nowMs += state.roundTripMs;
      if (state.fails) throw new Error('no leader');
    },
  });
  /** Writes for three seconds under new conditions. */
  return async (conditions: Partial<typeof state> = {}) => {
    Object.assign(state, { probes: 0 }, conditions);
    for (const endMs = state.nowMs + 3_000; state.nowMs < endMs; ) {
      state.nowMs += 10;
      state.idleMs += 10 * state.idleShare;
      distance.measure();
      await Promise.resolve();
    }
    return { isNetworkBound: distance.isNetworkBound, probes: state.probes };
  };
}

it('probes a distant leader once a second, until one probe is fast', async () => {
  const write = measuring();
  expect(await write()).toEqual({ isNetworkBound: true, probes: slowProbesMin + 2 });
  expect(await write({ roundTripMs: 0.5 })).toEqual({ isNetworkBound: false, probes: 1 });
  expect(await write({ roundTripMs: 2 })).toEqual({ isNetworkBound: false, probes: 0 });
});

it('does not blame the network while the event loop is busy', async () => {
  const write = measuring();
  await write();
  expect(await write({ idleShare: 0.3 })).toMatchObject({ isNetworkBound: false });
  expect(await write({ idleShare: 0.9 })).toMatchObject({ isNetworkBound: true });
});

it('draws no conclusion from failed probes', async () => {
  const write = measuring();
  expect(await write({ fails: true })).toMatchObject({ isNetworkBound: false });
  expect(await write({ fails: false })).toMatchObject({ isNetworkBound: true });
});
