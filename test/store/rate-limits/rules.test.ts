/** The edges of hit counts, and of the rules that match a rate-limit call to the windows of its key. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { durationMsMax } from '../../../src/base/check-number.ts';
import { countHits, type Hit } from '../../../src/primitives/hit-count.ts';
import { takeLimit } from '../../../src/primitives/limit.ts';
import {
  newWindow,
  traitsAfter,
  type Window,
  windowBeside,
  windowsFor,
} from '../../../src/primitives/limit-windows.ts';
import { numbers } from '../support/rig.ts';
import { dayMs, RuleRig, throws } from '../support/rule-rig.ts';

const key = 'quorate/limit/k';
const hourMs = 3_600_000;

describe('the hit count of a rate-limit adapter', () => {
  class Rig extends RuleRig {
    hit = (action: Hit['action'], more: Partial<Hit> = {}) =>
      this.run(countHits, { key, action, hits: 1, windowMs: 1_000, ...more });
  }

  it.each([
    ['first', [1_000, 990, 500, 490, 480]],
    ['each', [1_000, 990, 500, 500, 500]],
    ['doubling', [1_000, 990, 500, 1_000, 2_000]],
  ] as const)(
    'that blocks over the limit with the penalty mode "%s" reports %j ms until the reset on successive hits',
    (on, expected) => {
      const t = new Rig();
      const left = expected.map(() => {
        t.pass(10);
        return t.hit('add', { penalty: { points: 2, blockMs: 500, on } })![1];
      });
      expect(left).toEqual(expected);
    },
  );

  it('keeps its count and duration finite when they would overflow', () => {
    const t = new Rig();
    const penalty = { points: 0, blockMs: 1, on: 'doubling' } as const;
    for (const hits of [Number.MAX_VALUE, -Number.MAX_VALUE]) {
      t.hit('set', { hits });
      expect(t.hit('add', { hits, penalty })).toEqual([hits, hits > 0 ? durationMsMax : 1_000]);
    }
  });

  it('can be read and deleted when the storage quota is exceeded, but not changed', () => {
    const t = new Rig();
    t.hit('set', { hits: 5 });
    t.space = 1;
    throws(() => t.hit('add'), 'no-space');
    const results = (['read', 'delete', 'read', 'refund', 'delete'] as const).map((each) =>
      t.hit(each),
    );
    expect(results).toEqual([[5, 1_000], [5, 1_000], null, null, null]);
    t.pass(1_000);
    expect(t.records(key)).toEqual([]);
  });
});

describe('choosing the window for a limit() call, whose perMs is either constant or the time left until a fixed end (a countdown)', () => {
  /** Whether a call with 5 points continues a window of `firstMs` that has `leftMs` left. */
  const continues = (firstMs: number, leftMs: number, perMs: number, more: Partial<Window>) => {
    const window = { used: 1, endsMs: dayMs + leftMs, perMs: firstMs, points: 5, ...more };
    // Add a window of length `perMs`, which gets the call unless it is recognized as a countdown.
    const fixed = 'points' in more ? [] : [{ used: 1, endsMs: dayMs + 1, perMs, points: 9 }];
    return windowsFor([window, ...fixed], { points: 5, perMs, nowMs: dayMs })[0] === 0;
  };
  type Edge = [rule: string, ...inside: Parameters<typeof continues>, outside: Outside];
  type Outside = { leftMs?: number; perMs?: number } & Partial<Omit<Window, 'perMs'>>;
  const fewer = { points: 6 };
  const more = { points: 4 };

  it.each<Edge>([
    ['is late by a second and 1%', 100_000, 41_000, 43_000, {}, { leftMs: 40_999 }],
    ['is early by as much', 100_000, 45_000, 43_000, {}, { leftMs: 45_001 }],
    ['is off by a second and 100 ms', 7_000, 4_100, 3_000, {}, { leftMs: 4_101 }],
    ['is short, and off by 1.5 lengths', 100_000, 1_000, 400, {}, { leftMs: 1_001 }],
    ['is rounded to minutes', 600_000, 126_000, 60_000, {}, { leftMs: 126_001 }],
    ['is rounded to hours', 10 * hourMs, 7_560_000, hourMs, {}, { leftMs: 7_560_001 }],
    ['is rounded to days', 10 * dayMs, 2.1 * dayMs, dayMs, {}, { leftMs: 2.1 * dayMs + 1 }],
    ['is rounded to a common divisor', 50_000, 30_500, 20_000, {}, { leftMs: 30_501 }],
    [
      'divides a known countdown',
      50_000,
      20_500,
      10_000,
      { isCountdown: true },
      { isCountdown: undefined },
    ],
    ['is up to a second longer', 50_000, 50_000, 51_000, {}, { perMs: 51_100, leftMs: 50_100 }],
    ['is up to a tenth longer', 5_000, 5_000, 5_500, {}, { perMs: 5_600 }],
    ['is at once a tenth shorter', 5_000, 5_000, 4_500, {}, { perMs: 4_400 }],
    ['is much shorter after 250 ms', 5_000, 4_750, 4_000, {}, { leftMs: 4_751 }],
    ['is much shorter after half the drop', 1_000, 850, 700, {}, { leftMs: 851 }],
    [
      'follows a length that was steady briefly',
      100_000,
      43_000,
      43_000,
      { steadyMs: 2_000 },
      { steadyMs: 2_001 },
    ],
    [
      'has a length that was not used beside it',
      7_000,
      3_000,
      3_000,
      { besideMs: [2_000] },
      { besideMs: [3_000] },
    ],
    [
      'has such a length, of a known countdown',
      7_000,
      3_000,
      3_000,
      { besideMs: [3_000], isCountdown: true },
      { isCountdown: undefined },
    ],
    ['has fewer points and over a minute', hourMs, 60_100, 60_100, fewer, { perMs: 60_000 }],
    ['has more points and over a second', hourMs, 1_100, 1_100, more, { perMs: 1_000 }],
    ['has no points on record', hourMs, 1_100, 1_100, { points: undefined }, { perMs: 1_000 }],
    ['has other points, and is off by a second', hourMs, 5_999, 5_000, more, { leftMs: 6_000 }],
    ['has other points, and is off by a tenth', hourMs, 54_999, 50_000, more, { leftMs: 55_000 }],
    [
      'has other points, and is off by 65 s',
      dayMs,
      hourMs - 64_999,
      hourMs,
      more,
      { leftMs: hourMs - 65_000 },
    ],
    ['has other points, and is 1% longer', 495_100, 495_001, 500_000, more, { leftMs: 495_000 }],
    ['has other points, and is half as long again', 1_000, 1_000, 1_500, more, { perMs: 1_600 }],
    [
      'has other points after a steady length',
      hourMs,
      50_000,
      50_000,
      { ...more, steadyMs: 5_000 },
      { steadyMs: 5_001 },
    ],
    ['has other points and a new length', hourMs, 50_000, 50_000, more, { besideMs: [50_000] }],
  ])(
    'reuses an existing window exactly up to the timing tolerance, and not beyond it, when the call %s',
    (_, firstMs, leftMs, perMs, traits, outside) => {
      const { leftMs: otherLeftMs = leftMs, perMs: otherMs = perMs, ...changed } = outside;
      expect([
        continues(firstMs, leftMs, perMs, traits),
        continues(firstMs, otherLeftMs, otherMs, { ...traits, ...changed }),
      ]).toEqual([true, false]);
    },
  );

  const call = { points: 5, perMs: 3_000, nowMs: 0 };
  const window = (perMs: number, endsMs: number, more: Partial<Window> = {}): Window => ({
    used: 1,
    points: 5,
    perMs,
    endsMs,
    ...more,
  });

  it('counts the call in a matching countdown window, and also in a constant window of its length if `points` is the same', () => {
    const matches = (points: number) =>
      windowsFor([window(7_000, 3_000), window(3_000, 3_000, { points })], call);
    expect([matches(5), matches(6)]).toEqual([[1, 0], [0]]);
  });

  it('stores in the window whether its calls have passed a constant or a shrinking perMs', () => {
    const traits = { points: 4, steadyMs: 7, besideMs: [1] };
    const counted = (perMs: number, more: Partial<Window>) =>
      traitsAfter(window(perMs, 1_000, { ...traits, ...more }), call);
    expect(counted(3_000, {})).toEqual(traits);
    expect(counted(3_000, { points: 5 })).toEqual({ ...traits, points: 5, steadyMs: 2_000 });
    expect(counted(7_000, {})).toEqual({ ...traits, points: 5, isCountdown: true });
    expect(counted(7_000, { points: undefined })).toEqual({ ...traits, points: 5 });
  });

  it('a new window stores the lengths of shorter limits just used on the same key, to tell them apart from a countdown', () => {
    const others = [
      window(2_000, 1_000),
      window(2_100, 1_099),
      window(2_200, 200, { steadyMs: 1_000 }),
      window(3_000, 3_000),
    ];
    expect([others, []].map((each) => newWindow(each, call).besideMs)).toEqual([
      [2_000, 2_200],
      undefined,
    ]);
  });

  it('a window stores the perMs of each shorter limit used on its key once, and keeps the last eight', () => {
    const beside = (perMs: number, besideMs?: number[]) =>
      windowBeside(window(perMs, 1, { besideMs }), call).besideMs;
    expect([
      beside(3_000),
      beside(3_001),
      beside(3_001, [3_000]),
      beside(3_001, numbers(8)),
    ]).toEqual([undefined, [3_000], [3_000], [...numbers(8).slice(1), 3_000]]);
  });

  it.each([
    [4, 1, [true, 5, 3_000]],
    [1, 4, [true, 5, 2_500]],
    [5, 1, [false, 5, 3_000]],
    [1, 5, [false, 5, 2_500]],
  ])(
    'a call that matches two windows reports the usage of the fuller one (%i and %i points used)',
    (countdown, fixed, answer) => {
      const t = new RuleRig();
      const others = [window(3_000, t.nowMs + 2_500, { used: fixed })];
      t.machine.store.records.set(key, {
        ...window(7_000, t.nowMs + 3_000, { used: countdown }),
        others,
      });
      expect(t.run(takeLimit, [key, 5, 3_000, 1])).toEqual(answer);
    },
  );
});

it('the shortcut for a key with one window gives the same results and state as matching windows', async () => {
  const call = fc.tuple(
    fc.constantFrom(0, 0, 1, 300, 999, 1_000),
    fc.constantFrom(5, 5, 5, 6),
    fc.constantFrom(1_000, 1_000, 1_000, 700, 60_000),
    fc.constantFrom(1, 1, 4, 0.5, 1e-20, 0, -1),
  );
  const property = fc.property(fc.array(call, { minLength: 20 }), (calls) => {
    const [short, general] = [false, true].map((isGeneral) => {
      const t = new RuleRig();
      const { store } = t.machine;
      const stored = () => store.records.get<{ others?: Window[] }>(key);
      return calls.map(([waitMs, ...limit]) => {
        t.pass(waitMs);
        const record = stored();
        // An empty list of other windows means nothing, but rules out the shortcut.
        if (isGeneral && record !== undefined) record.others ??= [];
        const result = t.run(takeLimit, [key, ...limit]);
        const state = { ...stored(), others: stored()?.others ?? [] };
        return [result, state, store.records.changes, store.nextTimerMs];
      });
    });
    expect(short).toEqual(general);
  });
  await fc.assert(property, { numRuns: 30 });
});
