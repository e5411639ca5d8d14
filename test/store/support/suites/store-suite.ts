/**
 * The store's entire interface, as it must work on every backend. The same instances serve all
 * tests of a backend, so each test uses its own names and keys.
 */
import * as v from 'valibot';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bytes, type ItemRun, json, type Store, text } from '../../../../src/store.ts';
import { patienceMs, until } from '../../../processes/waiting.ts';
import { featureSuite } from './feature-suite.ts';
import type { Instances, OpenInstances } from './instances.ts';
import { localSuite } from './local-suite.ts';
import { machineSuite } from './machine-suite.ts';
import { ownInstancesSuite } from './worker-control-suite.ts';
import { writesSuite } from './writes-suite.ts';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

async function take<T>(from: AsyncIterable<T>, count: number): Promise<T[]> {
  const taken: T[] = [];
  for await (const each of from) if (taken.push(each) === count) break;
  return taken;
}

export function storeSuite(
  backend: string,
  open: OpenInstances,
  { isNative = true, opensTwice = true } = {},
): void {
  describe(`a store on the backend ${backend}`, () => {
    let instances: Instances;
    let a: Store;
    let b: Store;

    beforeAll(async () => {
      instances = await open();
      [a, b] = instances.stores as [Store, Store];
    });

    afterAll(() => instances.close());

    featureSuite(() => instances, isNative);
    writesSuite(() => instances, isNative);
    if (opensTwice) ownInstancesSuite(open);

    it('stores text, JSON and bytes', async () => {
      expect(await b.get('greeting')).toBeUndefined();
      await a.put('greeting', 'hello');
      expect(await b.get('greeting')).toBe('hello');
      expect(await b.delete('greeting')).toBe(true);
      expect(await b.delete('greeting')).toBe(false);
      const users = a.keyspace('users/', json<{ name: string }>());
      await users.put('1', { name: 'Ada' });
      expect(await users.get('1')).toEqual({ name: 'Ada' });
      expect(await b.keyspace('users/', text).get('1')).toBe('{"name":"Ada"}');
      expect(await b.keyspace('users/', bytes).get('1')).toHaveLength(14);
    });

    it('checks values with a schema, when they are written and when they are read', async () => {
      const ages = a.keyspace('ages/', v.object({ years: v.pipe(v.number(), v.minValue(0)) }));
      await ages.put('ada', { years: 36 });
      expect(await ages.get('ada')).toEqual({ years: 36 });
      await expect(ages.put('bob', { years: -1 })).rejects.toMatchObject({ code: 'invalid-input' });
      await b.put('ages/eve', 'old');
      await expect(ages.get('eve')).rejects.toThrow('ages/eve');
    });

    it('keeps the id of an item across retries and retry()', async () => {
      const queue = a.queue('same id', text, { attempts: 2, retryMs: 5 });
      const id = await queue.push('x');
      const seen: string[] = [];
      const stop = new AbortController();
      const working = queue.work(
        (_, run) => {
          if (seen.push(run.id) < 3) throw new Error('not yet');
        },
        { signal: stop.signal },
      );
      while ((await queue.size()) > 0) await instances.pass(10);
      expect(await take(queue.failed(), 1)).toMatchObject([{ id }]);
      expect(await queue.retry(id)).toBe(true);
      while ((await queue.size()) > 0) await instances.pass(10);
      stop.abort();
      await working;
      expect(seen).toEqual([id, id, id]);
    });

    it('deleteAll() deletes over a thousand keys, but no internal keys', async () => {
      const many = a.keyspace('many/', text);
      for (let hundred = 0; hundred < 11; hundred++) {
        await many.transaction((txn) => {
          for (let i = 0; i < 100; i++) txn.put(`${100 * hundred + i}`, '');
        });
      }
      await a.put('many', 'other');
      await many.deleteAll({ prefix: '10' });
      expect(await many.get('100')).toBeUndefined();
      expect(await many.get('99')).toBe('');
      await many.deleteAll();
      expect((await many.entries().next()).done).toBe(true);
      expect(await b.get('many')).toBe('other');
      await b.counter('kept').add(7);
      await b.deleteAll({ from: 'many', to: 'r' });
      expect(await b.get('many')).toBeUndefined();
      expect(await b.counter('kept').get()).toBe(7);
    });

    it('writes a key only if its condition holds', async () => {
      const owners = a.keyspace('owners/', json<{ name: string; since: number }>());
      const ada = { name: 'Ada', since: 1 };
      expect(await owners.compareAndSet('x', { expected: undefined, value: ada })).toBe(true);
      expect(await owners.compareAndSet('x', { expected: undefined, value: ada })).toBe(false);
      const { revision = 0 } = (await owners.entry('x')) ?? {};
      const bob = { name: 'Bob', since: 2 };
      const same = { since: 1, name: 'Ada' };
      expect(await owners.compareAndSet('x', { expected: same, value: bob })).toBe(true);
      expect(await owners.compareAndSet('x', { revision, value: ada })).toBe(false);
      expect(await owners.compareAndSet('x', { expected: bob, value: undefined })).toBe(true);
      expect(await owners.get('x')).toBeUndefined();
    });

    it('iterates over entries in pages, in both directions', async () => {
      const numbers = a.keyspace('numbers/', json<number>());
      await Promise.all(
        Array.from({ length: 6 }, (_, page) =>
          numbers.transaction((txn) => {
            for (let i = 0; i < 100; i++) {
              const number = 100 * page + i;
              txn.put(String(number).padStart(4, '0'), number);
            }
          }),
        ),
      );
      const all = await take(b.keyspace('numbers/', json<number>()).entries(), 2000);
      expect(all.map(({ value }) => value)).toEqual(Array.from({ length: 600 }, (_, i) => i));
      const last = await take(numbers.entries({ reverse: true, limit: 3 }), 10);
      expect(last.map(({ key }) => key)).toEqual(['0599', '0598', '0597']);
      const some = await take(numbers.entries({ from: '0010', to: '0012' }), 10);
      expect(some.map(({ key }) => key)).toEqual(['0010', '0011']);
      const begun = await take(numbers.entries({ prefix: '001' }), 100);
      expect(begun).toHaveLength(10);
    });

    it('a watch delivers changes in order from the call on, and can resume after a revision', async () => {
      const jobs = b.keyspace('jobs/', text);
      const changes = jobs.watch();
      await b.put('jobs/1', 'new');
      await a.put('other', 'x');
      await a.put('jobs/1', 'done');
      await a.delete('jobs/1');
      const seen = await take(changes, 3);
      expect(seen.map(({ type, key }) => `${type} ${key}`)).toEqual(['put 1', 'put 1', 'delete 1']);
      const { revision } = seen[0]!;
      const rest = await take(jobs.watch({ after: revision }), 2);
      expect(rest).toEqual(seen.slice(1));
      expect(await take(changes, 1)).toEqual([]);
    });

    it('ends a watch when its signal fires, even while it is waiting', async () => {
      const controller = new AbortController();
      const next = a.watch({ key: 'never', signal: controller.signal }).next();
      controller.abort();
      await expect(next).rejects.toMatchObject({ code: 'aborted' });
    });

    it('loses no update between concurrent transactions', async () => {
      const accounts = [a, b].map((store) => store.keyspace('accounts/', json<number>()));
      await accounts[0]!.put('ada', 100);
      const transfer = (at: number): Promise<void> =>
        accounts[at % 2]!.transaction(async (txn) => {
          txn.put('ada', ((await txn.get('ada')) ?? 0) - 1);
          txn.put('bob', ((await txn.get('bob')) ?? 0) + 1);
          txn.in(a).put('last-transfer', String(at));
        });
      await Promise.all(Array.from({ length: 10 }, (_, at) => transfer(at)));
      expect(await accounts[1]!.get('ada')).toBe(90);
      expect(await accounts[1]!.get('bob')).toBe(10);
    });

    it('writes nothing if a transaction fails', async () => {
      const failing = a.transaction((txn) => {
        txn.put('half', 'done');
        throw new Error('no');
      });
      await expect(failing).rejects.toThrow('no');
      expect(await a.get('half')).toBeUndefined();
    });

    it('lists internal keys only on request, and rejects writes to them', async () => {
      await expect(a.put('quorate/lock/x', '')).rejects.toMatchObject({ code: 'reserved-key' });
      await a.once('hidden', () => a.put('zebra', ''));
      for await (const { key } of b.entries()) expect(key).not.toContain('quorate/');
      const keys: string[] = [];
      for await (const { key } of b.entries({ prefix: 'quorate/once/hid' })) keys.push(key);
      expect(keys).toEqual(['quorate/once/hidden']);
    });

    it('runs one handler at a time under a lock', async () => {
      const log: string[] = [];
      const tokens: number[] = [];
      const work = (store: Store, who: string) =>
        store.lock('one/at a time', async ({ fencingToken }) => {
          tokens.push(fencingToken);
          log.push(who);
          await turn();
          log.push(who);
        });
      await Promise.all([work(a, 'a'), work(b, 'b'), work(a, 'c'), work(b, 'd')]);
      expect(log).toHaveLength(8);
      for (let i = 0; i < 8; i += 2) expect(log[i]).toBe(log[i + 1]);
      expect(tokens).toEqual([...tokens].sort((x, y) => x - y));
    });

    it('waits for a lock no longer than waitMs', async () => {
      await a.lock('busy', async () => {
        const refused = { code: 'lock-taken' };
        await expect(b.lock('busy', () => {}, { waitMs: 0 })).rejects.toMatchObject(refused);
        const waiting = b.lock('busy', () => {}, { waitMs: 50 });
        waiting.catch(() => {});
        await instances.pass(60);
        await expect(waiting).rejects.toMatchObject(refused);
        const controller = new AbortController();
        const aborted = b.lock('busy', () => {}, { signal: controller.signal });
        controller.abort();
        await expect(aborted).rejects.toMatchObject({ code: 'aborted' });
      });
      expect(await b.lock('busy', () => 'free', { waitMs: patienceMs })).toBe('free');
    });

    it('rejects a fenced write after the lock is released', async () => {
      const held = await a.lock('fence', async (lock) => {
        await a.put('fenced', 'by a', { holding: lock });
        return { key: lock.key, fencingToken: lock.fencingToken };
      });
      const late = b.put('fenced', 'late', { holding: held });
      await expect(late).rejects.toMatchObject({ code: 'lock-lost', maybeApplied: false });
      expect(await a.get('fenced')).toBe('by a');
    });

    it('elects one leader, and the next when it has finished', async () => {
      const log: string[] = [];
      let end: () => void = () => {};
      const first = a.lead('mail', async () => {
        log.push('a leads');
        await new Promise<void>((resolve) => {
          end = resolve;
        });
      });
      while (log.length === 0) await instances.pass(1);
      const second = b.lead('mail', () => log.push('b leads'));
      await instances.pass(5);
      expect(log).toEqual(['a leads']);
      end();
      await Promise.all([first, second]);
      expect(log).toEqual(['a leads', 'b leads']);
    });

    it('runs once() a single time, and returns its result to every caller', async () => {
      let count = 0;
      const work = () => ({ receipt: ++count });
      const all = await Promise.all([a, b, a, b].map((store) => store.once('pay/42', work)));
      expect(all).toEqual(Array(4).fill({ receipt: 1 }));
      expect(await b.once('pay/42', work)).toEqual({ receipt: 1 });
    });

    it('reruns a failed once(), and commits only the writes of the completed run', async () => {
      const failing = a.once('mails', ({ writes }) => {
        writes.put('mails/failed', 'yes');
        throw new Error('no route');
      });
      await expect(failing).rejects.toThrow('no route');
      await b.once('mails', ({ writes }) => writes.put('mails/sent', 'yes'));
      expect(await a.get('mails/failed')).toBeUndefined();
      expect(await a.get('mails/sent')).toBe('yes');
    });

    it('propagates settings to all instances', async () => {
      const prices = v.object({ shipping: v.number() });
      const initial = { shipping: 5 };
      const [mine, theirs] = [
        await a.setting('prices', prices, { initial }),
        await b.setting('prices', prices, { initial }),
      ];
      expect(theirs.value).toEqual(initial);
      const heard = new Promise((resolve) => theirs.onChange(resolve));
      await mine.set({ shipping: 6 });
      expect(mine.value).toEqual({ shipping: 6 });
      expect(await heard).toEqual({ shipping: 6 });
      expect(theirs.value).toEqual({ shipping: 6 });
      await expect(mine.set({ shipping: '7' as never })).rejects.toThrow('shipping');
      mine.close();
      theirs.close();
    });

    it('a counter neither loses nor repeats concurrent additions', async () => {
      const counters = [a.counter('visits'), b.counter('visits'), a.counter('visits')];
      const sums = await Promise.all(
        Array.from({ length: 30 }, (_, at) => counters[at % 3]!.add(at % 2 === 0 ? 1 : 2)),
      );
      expect(new Set(sums).size).toBe(30);
      expect(Math.max(...sums)).toBe(45);
      expect(await counters[1]!.get()).toBe(45);
      await counters[0]!.set(2 ** 53 - 1);
      await expect(counters[1]!.add(1)).rejects.toMatchObject({ code: 'out-of-range' });
      expect(await counters[2]!.add(-1)).toBe(2 ** 53 - 2);
    });

    it('applies a rate limit across instances', async () => {
      const rate = { points: 5, perMs: 600_000 };
      const answers = await Promise.all([a, b, a, b, a, b, a].map((s) => s.limit('ip/1', rate)));
      expect(answers.filter(({ allowed }) => allowed)).toHaveLength(5);
      const refused = await b.limit('ip/1', rate);
      expect(refused).toMatchObject({ allowed: false, used: 5, remaining: 0 });
      expect(refused.retryAfterMs).toBeGreaterThan(300_000);
      expect((await b.limit('ip/2', rate)).remaining).toBe(4);
      expect((await a.limit('ip/1', { ...rate, cost: -1 })).used).toBe(4);
      await a.resetLimit('ip/1');
      expect((await b.limit('ip/1', rate)).used).toBe(1);
    });

    it('processes a queue, and dead-letters items that fail too often', async () => {
      const options = { attempts: 2, retryMs: 0 };
      const queues = [a, b].map((store) => store.queue('mails', json<number>(), options));
      const controller = new AbortController();
      const { signal } = controller;
      const done: number[] = [];
      const work = (value: number, { writes }: ItemRun): void => {
        if (value === 7) throw new Error('seven is bad');
        done.push(value);
        writes.put(`mailed/${value}`, 'yes');
      };
      const working = queues.map((queue) => queue.work(work, { concurrency: 2, signal }));
      for (let i = 0; i < 10; i++) await queues[i % 2]!.push(i);
      for (let left = 1; left > 0; left = await queues[0]!.size()) await instances.pass(5);
      controller.abort();
      await Promise.all(working);
      expect(done.sort()).toEqual([0, 1, 2, 3, 4, 5, 6, 8, 9]);
      expect(await take(a.entries({ prefix: 'mailed/' }), 20)).toHaveLength(9);
      const [failed, ...others] = await take(queues[1]!.failed(), 5);
      expect(others).toEqual([]);
      expect(failed).toMatchObject({ value: 7, attempts: 2, error: 'seven is bad' });
      expect(await queues[0]!.retry(failed!.id)).toBe(true);
      expect(await queues[0]!.retry(failed!.id)).toBe(false);
      expect(await queues[0]!.size()).toBe(1);
    });

    it('runs a job once per scheduled time', async () => {
      const times: string[] = [];
      const schedules = [a, b].map((store) =>
        store.schedule('every second', '* * * * * *', ({ time, writes }) => {
          times.push(time.toISOString());
          writes.put('last-run', time.toISOString());
        }),
      );
      while (times.length < 2) await instances.pass(50);
      await Promise.all(schedules.map((schedule) => schedule.stop()));
      expect(new Set(times).size).toBe(times.length);
      const job = (await b.jobs()).find(({ name }) => name === 'every second')!;
      expect(job.last).toMatchObject({ time: times.at(-1), attempts: 1 });
      expect(await a.get('last-run')).toBe(times.at(-1));
      expect(await b.metrics()).toContain(
        'quorate_schedule_last_run_failed{schedule="every second"} 0',
      );
      expect(() => a.schedule('bad', 'never', () => {})).toThrow('never');
    });

    it('runs a job on request, and keeps its history', async () => {
      const schedule = a.schedule('on request', '0 0 29 2 *', () => {});
      while (!(await b.jobs()).some(({ name }) => name === 'on request')) await instances.pass(20);
      await b.runSchedule('on request');
      while ((await b.scheduleHistory('on request')).length === 0) await instances.pass(20);
      await schedule.stop();
      expect(await b.scheduleHistory('on request')).toMatchObject([{ manual: true, attempts: 1 }]);
      await expect(b.runSchedule('unknown')).rejects.toMatchObject({ code: 'job-not-scheduled' });
    });

    it('lists the members', async () => {
      // After a stall, members elect a leader and reconnect.
      await until('one leader among reachable voters', async () => {
        const members = await a.members();
        const leaders = members.filter(({ leader }) => leader);
        return leaders.length === 1 && members.every(({ reachable, voter }) => reachable && voter);
      });
    });

    machineSuite(() => instances, isNative);
    localSuite(() => instances, isNative);
  });
}
