/**
 * How tracking the use of a step's or wait's promise reveals lost races, superseded waits and
 * caught failures.
 */
import { describe, expect, it } from 'vitest';
import type { StepRef } from '../../../src/primitives/workflow/journal.ts';
import { RaceTracker, track } from '../../../src/store/workflows/native-promises/race-tracker.ts';
import { ref } from '../support/step-rig.ts';

const turn = () => new Promise((resolve) => setImmediate(resolve));
const ignore = (): void => {};

function handler() {
  const tracker = new RaceTracker();
  const call = (name: string, kind: StepRef['kind']) => {
    const contender = tracker.begin(ref(name, kind));
    let settle = { resolve: (_: unknown): void => {}, reject: ignore };
    const plain = new Promise((resolve, reject) => {
      settle = { resolve, reject };
    });
    plain.catch(ignore);
    const end = (value: unknown = 'event', failedAt?: number) => {
      if (failedAt === undefined) settle.resolve(value);
      else settle.reject();
      tracker.end(contender, failedAt);
      return turn();
    };
    return { contender, promise: track(plain, contender), end };
  };
  return {
    tracker,
    step: (name = 's') => call(name, 'step'),
    sleep: (name = 'timer') => call(name, 'sleep'),
    wait: (name = 'w') => call(name, 'wait'),
    /** How many earlier waits this one supersedes. */
    takes: ({ contender }: ReturnType<typeof call>, repeatsEvents = false) =>
      tracker.supersededBy(contender, repeatsEvents).length,
  };
}

type Handler = ReturnType<typeof handler>;
type Call = ReturnType<Handler['step']>;
const race = (...calls: Call[]) => Promise.race(calls.map(({ promise }) => promise));
/** Wraps a call in an async function, so that its own promise cannot detect a race. */
const wrapped = async ({ promise }: Call) => await promise;

describe('a workflow step, sleep or waitFor() call in a promise race', () => {
  it('counts as the loser once another call has won the race, until the handler awaits the loser again', async () => {
    const t = handler();
    const [winner, loser] = [t.sleep(), t.step()];
    const lost = () => [winner, loser].map(({ contender }) => t.tracker.hasLostRace(contender));
    void race(winner, loser);
    expect(lost()).toEqual([false, false]);
    await winner.end();
    expect(lost()).toEqual([false, true]);
    void wrapped(loser);
    expect([lost(), t.tracker.hasLost(loser.contender)]).toEqual([[false, false], false]);
  });

  it.each([
    ['race', true],
    ['any', false],
    ['all', false],
    ['allSettled', false],
  ] as const)(
    'whether it counts as the loser when another call in the same Promise.%s rejects: %s',
    async (combine, hasLost) => {
      const t = handler();
      const [failing, other] = [t.step('failing'), t.step('other')];
      const combined = Reflect.apply(Promise[combine], Promise, [[failing.promise, other.promise]]);
      combined.catch(ignore);
      await failing.end(null, 1);
      expect(t.tracker.hasLostRace(other.contender)).toBe(hasLost);
    },
  );

  it('counts as the loser when the other call had finished before the race began', async () => {
    const t = handler();
    const winner = t.sleep();
    await winner.end();
    const loser = t.step();
    await race(winner, loser);
    await loser.end();
    expect([loser, winner].map(({ contender }) => t.tracker.hasLostRace(contender))).toEqual([
      true,
      false,
    ]);
  });

  it.each<[string, boolean, (first: Call, second: Call) => unknown]>([
    ['wrapped in a race', true, (first, second) => Promise.race([first, second].map(wrapped))],
    ['in Promise.all', false, (first, second) => Promise.all([first.promise, second.promise])],
    ['in Promise.all beside a rival', true, (_, second) => Promise.all([second.promise])],
    ['not awaited yet', false, ignore],
    ['only given a callback', false, (_, second) => second.promise.then(ignore)],
    ['given a bound callback', false, (_, second) => second.promise.then(ignore.bind(null))],
  ])(
    'whether it counts as the loser when it is %s and another call finishes: %s',
    async (_, hasLost, use) => {
      const t = handler();
      const [first, second] = [t.step('first'), t.step('second')];
      void use(first, second);
      await first.end();
      const { tracker } = t;
      expect([tracker.hasLost(second.contender), tracker.hasLostRace(second.contender)]).toEqual([
        hasLost,
        false,
      ]);
    },
  );
});

describe('a new waitFor() call, which takes over the events of earlier waitFor() calls that lost a race', () => {
  /** Runs one round of a loop in which a `waitFor()` loses a race against `rival`. */
  async function lostRound(
    t: Handler,
    rival: Call,
    use: (wait: Call, rival: Call) => unknown = race,
  ): Promise<Call> {
    const wait = t.wait();
    t.takes(wait);
    void use(wait, rival);
    await rival.end();
    return wait;
  }
  const hidden = (...calls: Call[]) => Promise.race(calls.map(wrapped));

  it('takes over from an earlier wait for the same event name, unless another call has already done so', async () => {
    const t = handler();
    await lostRound(t, t.step());
    expect([t.wait('other'), t.wait(), t.wait()].map((wait) => t.takes(wait))).toEqual([0, 1, 0]);
  });

  it.each([
    ['w', 0],
    ['w2', 1],
  ])(
    'for the event "w", after an earlier wait for "w" lost a race to a wait for "%s", takes over from %i waits',
    async (name, count) => {
      const t = handler();
      await lostRound(t, t.wait(name));
      expect(t.takes(t.wait())).toBe(count);
    },
  );

  it.each<[string, number, (t: Handler) => Call, (t: Handler) => unknown]>([
    ['the same sleep', 1, (t) => t.sleep('day 9'), (t) => t.sleep('day 10')],
    ['another sleep', 0, (t) => t.sleep('day'), (t) => t.sleep('night')],
    ['a step of that name', 0, (t) => t.sleep('day'), (t) => t.step('day')],
    ['nothing', 0, (t) => t.wait('w2'), ignore],
    ['the same step', 0, (t) => t.step(), (t) => t.step()],
  ])(
    'in a loop that races calls wrapped in async functions, when the next iteration also starts %s, takes over from %i waits',
    async (_, count, rival, next) => {
      const t = handler();
      await lostRound(t, rival(t), hidden);
      next(t);
      expect(t.takes(t.wait())).toBe(count);
    },
  );

  it('does not take over from an earlier pending wait when the handler has only awaited other calls in sequence, without a race', async () => {
    const t = handler();
    const [earlier, sleep] = [t.wait(), t.sleep()];
    t.takes(earlier);
    void wrapped(earlier);
    let step: Call | undefined;
    const taken = (async () => {
      await sleep.promise;
      step = t.step();
      await step.promise;
      t.sleep();
      return t.takes(t.wait());
    })();
    await sleep.end();
    await step!.end();
    expect(await taken).toBe(0);
  });

  const mapping = (map: (event: unknown) => unknown) => (wait: Call, rival: Call) =>
    Promise.race([wait.promise.then(map), rival.promise]);
  const event = { approved: true };

  it.each<[string, number[], (wait: Call, rival: Call) => unknown]>([
    ['a race', [1, 1, 1], race],
    ['a hidden race', [0, 0, 0], hidden],
    ['a callback that ignores it', [1, 1, 0], mapping(() => 'woken')],
    ['a callback that wraps it in an object', [1, 1, 0], mapping((event) => ({ event }))],
    ['a callback that wraps it in an array', [1, 1, 0], mapping((event) => [event])],
    ['a callback that returns it', [0, 1, 0], mapping((event) => event)],
    ['a callback that consumes it', [0, 1, 0], mapping((_) => null)],
    ['a callback that returns a promise', [0, 1, 0], mapping(async (_) => {})],
  ])(
    'may take over an event that reached a losing wait which was passed to %s (count in a queue loop, a workflow loop, after the loop: %j)',
    async (_, expected, use) => {
      const taken: number[] = [];
      for (const variant of ['queue', 'workflow', 'after the loop']) {
        const t = handler();
        await (await lostRound(t, t.sleep(), use)).end(event);
        if (variant !== 'after the loop') t.sleep();
        taken.push(t.takes(t.wait(), variant !== 'queue'));
      }
      expect(taken).toEqual(expected);
    },
  );
});

it.each<[string, number | undefined, (call: Call) => unknown]>([
  ['nothing', undefined, ignore],
  ['catch()', 5, ({ promise }) => promise.catch(ignore)],
  ['await', 5, (call) => wrapped(call).catch(ignore)],
])(
  'when a handler handles two step failures with %s, RaceTracker reports the position of the latest caught one as %s',
  async (_, order, use) => {
    const t = handler();
    const [late, early] = [t.step('late'), t.step('early')];
    await late.end(null, 5);
    await early.end(null, 3);
    for (const call of [late, early]) void use(call);
    expect([t.tracker.caught, t.tracker.caught]).toEqual([order, order]);
  },
);

it('track() returns an instance of a Promise subclass unwrapped, and its failure counts as caught by the handler', async () => {
  class Other extends Promise<void> {}
  const tracker = new RaceTracker();
  const call = tracker.begin(ref('s'));
  expect(track(Other.resolve(), call)).toBeInstanceOf(Other);
  tracker.end(call, 1);
  expect(tracker.caught).toBe(1);
});

describe('a step that lost a race', () => {
  it.each<[string, boolean, (promise: Promise<unknown>) => unknown]>([
    ['nothing', true, ignore],
    ['catch()', true, (promise) => promise.catch(ignore)],
    ['finally()', true, (promise) => promise.finally(ignore)],
    ['then()', false, (promise) => promise.then(ignore)],
    ['await', false, async (promise) => await promise],
    ['await of its finally()', false, async (promise) => await promise.finally(ignore)],
    ['Promise.all', false, (promise) => Promise.all([promise])],
  ])('and is followed by %s counts as unawaited: %s', async (_, isUnawaited, use) => {
    const t = handler();
    const [winner, loser] = [t.sleep(), t.step()];
    race(winner, loser).catch(ignore);
    await winner.end(undefined, 1);
    winner.contender.order = 1;
    use(loser.promise);
    expect(t.tracker.isUnawaited(loser.contender)).toBe(isUnawaited);
  });

  it('still counts as awaited if another branch awaited it before the race', async () => {
    const t = handler();
    const [winner, loser] = [t.sleep(), t.step()];
    void wrapped(loser);
    void race(winner, loser);
    winner.contender.order = 1;
    await winner.end();
    expect(t.tracker.isUnawaited(loser.contender)).toBe(false);
  });
});
