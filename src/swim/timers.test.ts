import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Timers } from './timers.ts';

describe('timers', () => {
  it('run in time order, with ties in scheduling order', async () => {
    const entry = fc.record({ atMs: fc.nat(20), cancelled: fc.boolean() });
    await fc.assert(
      fc.property(fc.array(entry), (entries) => {
        const timers = new Timers();
        const ran: number[] = [];
        const set = entries.map(({ atMs }, index) => timers.at(atMs, () => ran.push(index)));
        for (const [index, { cancelled }] of entries.entries()) if (cancelled) set[index]!.cancel();
        while (timers.nextAtMs < Number.POSITIVE_INFINITY) timers.run(timers.nextAtMs);
        const expected = [...entries.entries()]
          .filter(([, { cancelled }]) => !cancelled)
          .sort(([a, { atMs: aMs }], [b, { atMs: bMs }]) => aMs - bMs || a - b)
          .map(([index]) => index);
        expect(ran).toEqual(expected);
      }),
    );
  });

  it('that schedule others for the same time do not loop forever', () => {
    const timers = new Timers();
    let runs = 0;
    const again = () => {
      runs++;
      timers.at(5, again);
    };
    timers.at(5, again);
    timers.run(10);
    expect([runs, timers.nextAtMs]).toEqual([1, 5]);
  });
});
