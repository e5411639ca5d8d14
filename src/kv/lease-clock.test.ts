import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LeaseClock } from './lease-clock.ts';

describe('LeaseClock', () => {
  it('expires every lease, never early, under any sequence of renewals', async () => {
    const acts = fc.array(
      fc.record({
        passMs: fc.nat(2500),
        lease: fc.bigInt(1n, 5n),
        act: fc.constantFrom('set', 'renew', 'remove', 'look'),
      }),
      { maxLength: 60 },
    );
    await fc.assert(
      fc.property(acts, (steps) => {
        const clock = new LeaseClock();
        const ends = new Map<bigint, number>();
        let nowMs = 12_345;
        clock.clear(nowMs);
        for (const { passMs, lease, act } of steps) {
          nowMs += passMs;
          if (act === 'set') {
            clock.set(lease, 3, nowMs + 3000);
            ends.set(lease, nowMs + 3000);
          } else if (act === 'renew') {
            const lives = (ends.get(lease) ?? 0) > nowMs;
            expect(clock.renew(lease, nowMs)).toBe(lives ? 3 : undefined);
            if (lives) ends.set(lease, nowMs + 3000);
          } else if (act === 'remove') {
            clock.remove(lease);
            ends.delete(lease);
          } else {
            for (const id of clock.expired(nowMs, 100)) {
              expect(ends.get(id)).toBeLessThanOrEqual(nowMs);
              clock.remove(id);
              ends.delete(id);
            }
          }
        }
        // Eventually every lease expires.
        nowMs += 4000;
        const found = new Set(clock.expired(nowMs, 100));
        expect([...ends.keys()].filter((id) => !found.has(id))).toEqual([]);
      }),
    );
  });

  it('returns expired leases in limited batches, and the rest on the next call', () => {
    const clock = new LeaseClock();
    clock.clear(0);
    for (let id = 1n; id <= 10n; id++) clock.set(id, 1, 1000);
    const first = clock.expired(2000, 4);
    for (const id of first) clock.remove(id);
    const second = clock.expired(2000, 100);
    expect(new Set([...first, ...second]).size).toBe(10);
  });

  it('reports an expired lease again a second later unless it was removed', () => {
    const clock = new LeaseClock();
    clock.clear(0);
    clock.set(1n, 1, 1000);
    expect(clock.expired(1500, 10)).toEqual([1n]);
    expect(clock.expired(1600, 10)).toEqual([]);
    expect(clock.expired(2600, 10)).toEqual([1n]);
  });
});
