/** Scenarios for reused ids, the outcomes of items, atomic writes and hit counts. */
import { expect } from 'vitest';
import { HitCounts } from '../../../../src/adapters/hit-counts.ts';
import { NodeCrypto } from '../../../../src/platform/crypto/node-crypto.ts';
import { type ItemInfo, json, type Store, type Writes } from '../../../../src/store.ts';
import { numbers, whenAborted } from '../rig.ts';
import { outcomeOf } from './native-workload.ts';
import { patient, type Scenario, sorted } from './scenario-world.ts';

export const reusedIds: Scenario = async (w) => {
  const running = new Set<{ id: string; signal: AbortSignal }>();
  w.deploy((store) => {
    void store.queue('q', json<number>(), { attempts: 100 }).work(
      async (version, { id, signal, writes }) => {
        const overlaps = [...running].some((other) => other.id === id && !other.signal.aborted);
        w.require(!overlaps, `version ${version} of item ${id} overlaps another`);
        const run = { id, signal };
        running.add(run);
        await w.linger(1_000);
        running.delete(run);
        writes.put(w.key(`done/${id}`), `${version}`);
      },
      { concurrency: 3 },
    );
  });
  const queue = w.caller.queue('q');
  /**
   * The versions of each item id that the queue has accepted. Only one caller uses each id, so it
   * knows whether the id is in use.
   */
  const accepted = numbers(4).map((): number[] => []);
  for (const [at, versions] of accepted.entries()) {
    const id = `${at}`;
    let isInUse = false;
    w.repeat(1_200, async (version) => {
      const action = (['replace', 'replace', 'throw', 'ignore', 'discard'] as const)[
        w.random.below(5)
      ]!;
      if (action === 'discard') {
        const wasFinished = (await w.operator.queue('q').get(id))?.state === 'completed';
        if (!(await queue.discard(id, patient))) return expect(wasFinished).toBe(false);
        expect([isInUse, (await w.values(`done/${id}`)).at(-1)]).toEqual([
          true,
          `${versions.at(-1)}`,
        ]);
        isInUse = false;
        return;
      }
      const delayMs = w.random.below(2) * 800;
      const answer = await queue
        .push(version, { id, ifExists: action, delayMs, ...patient })
        .catch(({ code }) => code);
      expect(answer).toBe(action === 'throw' && isInUse ? 'item-exists' : id);
      if (action === 'replace' || !isInUse) versions.push(version);
      isInUse = true;
    });
  }
  await w.suffer();
  await w.settle('q');
  let doneCount = 0;
  for (const [id, versions] of accepted.entries()) {
    const done = (await w.values(`done/${id}`)).map(Number);
    expect(done).toEqual(versions.filter((version) => done.includes(version)));
    expect(done.at(-1)).toBe(versions.at(-1));
    doneCount += done.length;
  }
  expect(doneCount).toBeLessThan(accepted.flat().length);
};

/** Nothing is retained, so hooks and waiting callers are the only ones who learn of an outcome. */
export const outcomes: Scenario = async (w) => {
  const none = { count: 0 };
  // Longer than a session lasts, so that a crash does not look like a timeout.
  const options = { retryMs: 50, visibilityMs: 6_000, keepCompleted: none, keepFailed: none };
  const fates = ['returns', 'throws', 'hangs', 'crashes', 'is cancelled', 'is purged'] as const;
  const fateOf = (value: number) => fates[value % fates.length]!;
  const attemptsOf = (value: number): number =>
    ['throws', 'hangs', 'crashes'].includes(fateOf(value)) ? 1 + (Math.floor(value / 6) % 3) : 100;
  const values = numbers(24);
  const starts = values.map(() => 0);
  const hook =
    (name: string) =>
    async (item: ItemInfo<number>, { writes }: { writes: Writes<string> }) => {
      await w.linger(1_500);
      if (w.isFaulty && w.random.below(4) === 0) throw new Error('flaky');
      const attempts = item.state === 'failed' ? ` after ${item.attempts}` : '';
      writes.put(w.key(`outcome/${item.value}`), name + attempts);
    };
  const queue = w.caller.queue('q', json<number>(), options);
  await w.operator.queue('q').pushMany(
    values.map((value) => ({
      value,
      id: `${value}`,
      attempts: attemptsOf(value),
      delayMs: fateOf(value) === 'is purged' ? 1e9 : 15_000 + 500 * value,
    })),
  );
  const results = values.map((value) => queue.result(`${value}`).catch(({ code }) => code));
  w.deploy((store) => {
    void store.queue('q', json<number>(), options).work(
      async (value, { id, signal, writes }) => {
        const fate = fateOf(value);
        w.require(++starts[value]! <= attemptsOf(value), `item ${value} exceeded its attempts`);
        await w.linger(300);
        if (fate === 'throws') throw new Error('bad');
        if (fate === 'crashes') w.crash(store);
        if (fate === 'is cancelled') await queue.cancel(id, patient);
        if (fate !== 'returns' && !signal.aborted) await whenAborted(signal);
        signal.throwIfAborted();
        writes.put(w.key(`outcome/${value}`), 'completed');
        return value;
      },
      { concurrency: 3, onFailed: hook('onFailed'), onCancelled: hook('onCancelled') },
    );
  });
  await w.suffer();
  const doomed = values.filter((value) => fateOf(value) === 'is purged');
  for (let left = 120; left > 0 && (await w.operator.queue('q').size()) > doomed.length; left--)
    await w.cluster.clock.advance(1_000);
  w.isFaulty = true;
  const purged = queue.purge('delayed', patient);
  await w.suffer();
  expect(await w.cluster.within(0, purged)).toBe(doomed.length);
  await w.settle('q');
  await w.cluster.clock.advance(60_000);
  const expected = values.map((value) => {
    if (fateOf(value) === 'returns') return [value, 'completed'];
    if (fateOf(value).startsWith('is')) return ['item-cancelled', 'onCancelled'];
    return ['item-failed', `onFailed after ${attemptsOf(value)}`];
  });
  const answers = await w.cluster.within(0, Promise.all(results));
  const found = values.map(async (at) => [answers[at], ...(await w.values(`outcome/${at}`))]);
  expect(await Promise.all(found)).toEqual(expected);
  expect(Object.values(await w.operator.queue('q').counts()).filter(Boolean)).toEqual([]);
};

export const atomicWrites: Scenario = async (w) => {
  const ttlMs = 200_000;
  const announce = (store: Store, writes: Omit<Writes<string>, 'in'>, value: number): void => {
    writes.put(w.key('lasting'), `${value}`);
    writes.put(w.key('expiring'), `${value}`, { ttlMs });
    writes.publish(store.topic('news'), value);
    writes.send(store.queue('inbox'), 'inbox', 'event', value);
  };
  w.deploy((store) => {
    const options = { attempts: 100, retryMs: 10 };
    void store.workflow('q', json<number>(), options).work(async (value, run) => {
      const work = async ({ writes }: { writes: Writes<string> }, each: number) => {
        announce(store, writes, each);
        await w.linger(1_000);
        if (w.isFaulty && w.random.below(3) === 0) throw new Error('flaky');
      };
      await run.step('first', (step) => work(step, value));
      await work(run, value + 1);
    });
    void store.queue('inbox', json(), options).work(async (_, run) => {
      const events: unknown[] = [];
      while (events.at(-1) !== 'end') events.push(await run.waitFor('event'));
      return events.slice(0, -1);
    });
  });
  const inbox = w.operator.queue('inbox');
  await inbox.push(null, { id: 'inbox' });
  await w.operator.queue('q').pushMany(numbers(20).map((at) => ({ value: 2 * at })));
  const [certain, possible] = [numbers(40), [] as number[]];
  w.repeat(2_000, async (round) => {
    const limits = { timeoutMs: 20 + w.random.below(500) };
    const value = 100 + round;
    const outcome = await outcomeOf(
      w.caller.transaction((txn) => announce(w.caller, txn, value), limits),
    );
    if (outcome !== false) (outcome === true ? certain : possible).push(value);
  });
  await w.suffer();
  await w.settle('q');
  const committed = sorted(await w.values('lasting'));
  expect(committed).toEqual(
    sorted([...certain, ...possible.filter((value) => committed.includes(value))]),
  );
  await w.operator.topic('news').publish('end');
  const messages: unknown[] = [];
  for await (const { value } of w.operator.topic('news').subscribe({ after: 0 })) {
    if (value === 'end') break;
    messages.push(value);
  }
  await inbox.send('inbox', 'event', 'end');
  await w.settle('inbox');
  expect([sorted(messages), sorted(await w.values('expiring'))]).toEqual([committed, committed]);
  expect(await inbox.result('inbox')).toEqual(messages);
  await w.cluster.clock.advance(ttlMs + 1_000);
  expect([await w.values('expiring'), sorted(await w.values('lasting'))]).toEqual([[], committed]);
};

export const hitCounts: Scenario = async (w) => {
  const long = { windowMs: 100_000 };
  const short = { windowMs: 2_000, penalty: { points: 4, blockMs: 3_000, on: 'first' } } as const;
  const totals: number[] = [];
  const shortTotals: number[] = [];
  let unsure = 0;
  w.deploy(() => {});
  const hitsOf = (store: Store) =>
    new HitCounts(store, '', { timeoutMs: 20 + w.random.below(900) }, new NodeCrypto());
  for (const at of numbers(3)) {
    w.repeat(600, async () => {
      const hit = hitsOf(w.instances[at]!).run('add', 'long', long);
      if ((await outcomeOf(hit.then((count) => totals.push(count![0])))) === 'unsure') unsure++;
    });
    w.repeat(1_000, () =>
      outcomeOf(
        hitsOf(w.instances[at]!)
          .run('add', 'short', short)
          .then((count) => {
            const [total, leftMs] = count!;
            shortTotals.push(total);
            const limitMs = total > short.penalty.points ? short.penalty.blockMs : short.windowMs;
            const restarts = total === 1 || total === short.penalty.points + 1;
            w.require(
              restarts ? leftMs === limitMs : leftMs > 0 && leftMs <= limitMs,
              `${leftMs} ms are left after ${total} hits`,
            );
          }),
      ),
    );
  }
  await w.suffer();
  const hits = new HitCounts(w.operator, '', {}, new NodeCrypto());
  const [total] = (await hits.run('read', 'long'))!;
  expect(new Set(totals).size).toBe(totals.length);
  expect(total).toBeGreaterThanOrEqual(Math.max(50, totals.length));
  expect(total).toBeLessThanOrEqual(totals.length + unsure);
  expect(shortTotals.filter((each) => each === 1).length).toBeGreaterThan(2);
  expect(shortTotals).toContain(short.penalty.points + 1);
  await w.cluster.clock.advance(long.windowMs);
  expect([await hits.run('read', 'long'), await hits.run('read', 'short')]).toEqual([null, null]);
};
