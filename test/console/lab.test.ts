/**
 * Playback speed and member layout in the laboratory, the interactive simulation in the browser.
 */

import { expect, it } from 'vitest';
import { GossipLaboratory } from '../../src/lab/gossip-laboratory.ts';
import { RaftLaboratory } from '../../src/lab/raft-laboratory.ts';
import { Playback } from '../../src/recording/playback.ts';
import {
  positionsOf,
  scatterPositions,
  segmentBetween,
  wideFrame,
} from '../../web/lab/geometry.ts';
import { paceOf } from '../../web/lab/state/pace.ts';
import { TourProgress } from '../../web/lab/tours/progress.ts';
import { tours } from '../../web/lab/tours/tours.ts';

it('playback slows down so that the fastest message in flight is visible, and speeds through idle time', () => {
  const flightShownMs = (wayMs: number, others: readonly number[] = []): number =>
    wayMs / paceOf([wayMs, ...others], 0);
  expect(flightShownMs(0.5)).toBeCloseTo(flightShownMs(20));
  expect(flightShownMs(20)).toBeGreaterThan(500);
  // A slower concurrent message takes proportionally longer.
  expect(flightShownMs(40, [20])).toBeCloseTo(2 * flightShownMs(20));
  // With many messages in flight, playback speeds up.
  expect(flightShownMs(20, Array(79).fill(20))).toBeLessThan(0.2 * flightShownMs(20));
  // A message with zero latency does not stall playback.
  expect(paceOf([0], 100)).toBe(paceOf([], 100));
  expect(10_000 / paceOf([], 10_000)).toBeLessThan(1_000);
});

it('members are drawn in a ring, or scattered if there are many, without overlap and within the frame', () => {
  const { width, height, radius } = wideFrame;
  const far = (count: number): string[] => Array.from({ length: count }, (_, at) => `m${at + 1}`);
  const pictures = [
    ...[1, 3, 4, 5, 6, 7].map((count) => ({ seats: positionsOf(far(count), wideFrame), radius })),
    { seats: scatterPositions(far(100), { width, height, radius: 9 }), radius: 9 },
    { seats: scatterPositions(far(100), { width, height, radius: 9 }, true), radius: 9 },
  ];
  for (const { seats, radius } of pictures) {
    const points = [...seats.values()];
    for (const [at, { x, y }] of points.entries()) {
      expect(Math.min(x, y, width - x, height - y)).toBeGreaterThan(radius);
      const nearest = points.slice(at + 1).map((other) => Math.hypot(other.x - x, other.y - y));
      expect(Math.min(...nearest)).toBeGreaterThan(2 * radius);
    }
  }
});

it('draws links from edge to edge, with the two directions side by side', () => {
  const [a, b] = [
    { x: 0, y: 0 },
    { x: 100, y: 0 },
  ];
  expect(segmentBetween(a, b, { radius: 16 })).toEqual([
    { x: 20, y: 0 },
    { x: 80, y: 0 },
  ]);
  const [there, back] = [
    segmentBetween(a, b, { radius: 16, aside: 5 }),
    segmentBetween(b, a, { radius: 16, aside: 5 }),
  ];
  expect([there[0].y, back[0].y]).toEqual([5, -5]);
});

it.each(Object.entries(tours))(
  '"Do it for me" finishes the tour %s',
  async (_, { session, steps }) => {
    const laboratory = new (session.kind === 'raft' ? RaftLaboratory : GossipLaboratory)(session);
    const playback = new Playback(laboratory.events);
    const progress = new TourProgress(steps, playback);
    const stepNow = () => progress.stepAt(laboratory.events.length);
    // The page opens once every member has reported, which must be before the first step ends.
    const reported = () =>
      laboratory.events.flatMap((each) => (each.type === 'replica' ? each.member : []));
    while (session.kind === 'raft' && new Set(reported()).size < session.members)
      await laboratory.advance(100);
    expect(stepNow()).toBe(0);
    while (stepNow() < steps.length - 1 && laboratory.nowMs < 60_000) {
      await laboratory.advance(100);
      const act = steps[stepNow()]!.action?.(playback.after(laboratory.events.length));
      if (act === undefined) continue;
      laboratory.act(act);
      for (const endMs = laboratory.nowMs + 20; laboratory.nowMs < endMs;)
        await laboratory.advance(20);
    }
    expect(stepNow()).toBe(steps.length - 1);
    expect(progress.stepAt(progress.ends[1]! - 1)).toBe(1);
  },
);
