/**
 * Callers that wait, time out or don't wait share locks on several instances with slow links. The model knows
 * only what they see: when each began, got its locks, and ended.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { hasCode } from '../../../src/base/has-code.ts';
import { override } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

const permitsByName = { a: 1, b: 2, c: 3 } as const;
const delayMsMax = 6;
/** A caller that has waited leaves the queue after it has thrown, which may wait for a batch in flight. */
const leavingMs = 4 * delayMsMax;

const callers = fc.array(
  fc.record({
    instance: fc.nat(2),
    names: fc.constantFrom<string[]>(
      ['a'],
      ['b'],
      ['c'],
      ['x'],
      ['y'],
      ['x', 'y'],
      ['y', 'a'],
      ['a', 'x'],
    ),
    waitMs: fc.constantFrom(0, 0, 0, 5, 40, Number.POSITIVE_INFINITY),
    startMs: fc.nat(150),
    holdMs: fc.nat(30),
  }),
  { minLength: 5, maxLength: 40, size: 'max' },
);

type Caller = (typeof callers extends fc.Arbitrary<infer All> ? All : never)[number];

interface Seen extends Caller {
  held?: { fromMs: number; untilMs: number; tokens: number[] };
  endMs: number;
}

const permitsOf = (name: string): number => Object(permitsByName)[name] ?? 1;

async function play(all: readonly Caller[], delays: readonly number[]): Promise<Seen[]> {
  const cluster = new VirtualCluster('native');
  let requests = 0;
  const delay = () => cluster.sleep(delays[requests++ % delays.length]!);
  const stores = [0, 1, 2].map(() =>
    cluster.open((backend) => {
      const native = backend.native.bind(backend);
      return override(backend, {
        native: (...args) => delay().then(() => native(...args).finally(delay)),
      });
    }),
  );
  await cluster.within(100, Promise.all(stores.map((store, at) => store.lock(`${at}`, () => {}))));
  const zeroMs = cluster.clock.monotonicMs();
  const nowMs = () => cluster.clock.monotonicMs() - zeroMs;
  const runs = all.map(async (caller): Promise<Seen> => {
    const { instance, names, waitMs, startMs, holdMs } = caller;
    const seen: Seen = { ...caller, endMs: 0 };
    await cluster.sleep(startMs);
    try {
      const locks = await stores[instance]!.acquire(names, {
        waitMs,
        permits: permitsOf(names[0]!),
      });
      const tokens = names.map((name) => locks.of(name).fencingToken);
      seen.held = { fromMs: nowMs(), untilMs: nowMs() + holdMs, tokens };
      await cluster.sleep(holdMs);
      await locks[Symbol.asyncDispose]();
    } catch (error) {
      if (!hasCode(error, 'lock-taken')) throw error;
    }
    return { ...seen, endMs: nowMs() };
  });
  // No waiter is left behind, and afterwards every lock is free.
  const seen = await cluster.within(5_000, Promise.all(runs));
  await cluster.within(
    100,
    stores[0]!.lock([...'abcxy'], () => {}, { waitMs: 0 }),
  );
  await cluster.within(1_000, Promise.all(stores.map((store) => store.close())));
  return seen;
}

/** Whether, at some moment of the call, as many others as the lock has permits may have held it or waited. */
function mayHaveBeenFull(name: string, refused: Seen, seen: readonly Seen[]): boolean {
  const others = seen.filter(
    (other) => other !== refused && other.names.includes(name) && (other.held || other.waitMs > 0),
  );
  const isPresent = ({ startMs, endMs, held }: Seen, atMs: number): boolean =>
    startMs <= atMs && atMs <= endMs + (held ? 0 : leavingMs);
  for (let atMs = refused.startMs; atMs <= refused.endMs; atMs++)
    if (others.filter((other) => isPresent(other, atMs)).length >= permitsOf(name)) return true;
  return false;
}

it('a caller is refused only for holders and waiters, and every patient one gets its turn', async () => {
  const delays = fc.array(fc.nat(delayMsMax), { minLength: 1, maxLength: 7 });
  const property = fc.asyncProperty(callers, delays, async (all, someDelays) => {
    const seen = await play(all, someDelays);
    for (const caller of seen) {
      const { held, names, waitMs, startMs, endMs } = caller;
      if (held === undefined) {
        expect(endMs - startMs).toBeGreaterThanOrEqual(waitMs);
        expect(names.some((name) => mayHaveBeenFull(name, caller, seen))).toBe(true);
        continue;
      }
      for (const [at, name] of names.entries()) {
        const before = seen.filter(
          (other) =>
            other !== caller &&
            other.names.includes(name) &&
            other.held &&
            other.held.fromMs <= held.fromMs,
        );
        const still = before.filter((other) => other.held!.untilMs > held.fromMs);
        if (held.untilMs > held.fromMs) expect(still.length).toBeLessThan(permitsOf(name));
        if (permitsOf(name) > 1) continue;
        for (const other of before.filter((each) => each.held!.fromMs < held.fromMs))
          expect(other.held!.tokens[other.names.indexOf(name)]).toBeLessThan(held.tokens[at]!);
      }
    }
  });
  await fc.assert(property, { numRuns: 150 });
});
