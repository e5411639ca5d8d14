/** How an item's outcome reaches hooks and waiting callers, whatever the retention. */
import { describe, expect, it } from 'vitest';
import { decodeDetails, encodeDetails } from '../../../src/store/items/error-details.ts';
import { type ItemInfo, json, PermanentError } from '../../../src/store.ts';
import { fail, forever, items, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const keepsNothing = { attempts: 1, keepCompleted: { count: 0 }, keepFailed: { count: 0 } };
const dayMs = 86_400_000;

describe('the onFailed and onCancelled hooks', () => {
  it('are called once for items that threw, timed out, crashed or were cancelled, even if not retained', async () => {
    const options = { ...keepsNothing, visibilityMs: 10_000 };
    const t = rig('native', options);
    await t.queue.push('crash');
    const doomed = t.cluster.open();
    void doomed.queue('q').work(forever);
    await t.pass(0);
    const hook = ({ value, state, code }: ItemInfo<unknown>) => t.seen.push([value, state, code]);
    for (const store of [t.store, t.other]) {
      const handler = (value: unknown) => (value === 'throw' ? fail() : forever());
      void store.queue('q', json(), options).work(handler, { onFailed: hook, onCancelled: hook });
    }
    await t.queue.cancel(await t.queue.push('cancel', { delayMs: 1 }));
    await t.pass(1);
    await t.queue.pushMany([{ value: 'throw' }, { value: 'hang' }]);
    t.cluster.crash(doomed);
    await t.pass(20_000);
    expect(t.seen).toEqual([
      ['cancel', 'cancelled', undefined],
      ['throw', 'failed', undefined],
      ['crash', 'failed', undefined],
      ['hang', 'failed', 'timeout'],
    ]);
    expect(await t.store.queues()).toMatchObject([{ name: 'q', totals: { failed: 3 } }]);
  });

  it('run again when the hook throws or its process crashes, and commit their writes once', async () => {
    const t = rig('native', { attempts: 2, retryMs: 1 });
    const doomed = t.cluster.open();
    void doomed.queue('q', json(), { attempts: 2, retryMs: 1 }).work(
      async (_, run) => {
        await run.step('first', () => 7);
        await fail();
      },
      { onFailed: () => t.seen.push('crash') && forever() },
    );
    const id = await t.queue.push(1);
    await t.pass(100);
    t.cluster.crash(doomed);
    await t.queue.discard(id);
    void t.queue.work(fail, {
      onFailed(item, { attempt, writes }) {
        writes.push(t.store.queue('alerts'), item.id);
        if (attempt === 2) throw new Error('the hook failed');
        t.seen.push(item);
      },
    });
    await t.pass(60_000);
    const item = { id, value: 1, error: 'bad', attempts: 2, steps: [{ name: 'first', result: 7 }] };
    expect(t.seen).toMatchObject(['crash', item]);
    expect(await t.store.queue('alerts').size()).toBe(1);
  });

  it('are called once for each item that ended up to a day before the hook was first registered', async () => {
    const t = rig();
    await t.queue.cancel(await t.queue.push('old'));
    await t.other.queue('q', json(), { keepCompleted: { ageMs: 9 * dayMs } }).pushMany([]);
    await t.pass(dayMs + 1);
    await Promise.all((await t.queue.pushMany(items(250))).map((id) => t.queue.cancel(id)));
    for (const queue of [t.queue, t.remote])
      void queue.work(fail, { onCancelled: ({ value }) => t.seen.push(value), concurrency: 50 });
    await t.pass(100);
    expect(t.seen.sort((a, b) => Number(a) - Number(b))).toEqual(numbers(250));
  });

  it('are called for an item that ended while no worker ran, when a worker starts within a week', async () => {
    const t = rig('native', keepsNothing);
    const onCancelled = ({ value }: ItemInfo<unknown>) => t.seen.push(value);
    const gone = t.cluster.open();
    void gone.queue('q').work(fail, { onCancelled });
    await t.pass(1);
    await gone.close();
    for (const value of ['expired', 'kept']) {
      await t.queue.cancel(await t.queue.push(value));
      await t.pass(4 * dayMs);
    }
    void t.queue.work(fail, { onCancelled });
    await t.pass(1);
    expect(t.seen).toEqual(['kept']);
  });
});

describe('result()', () => {
  it('reports completion, failure and cancellation even if no items are retained, and leaves no records', async () => {
    const t = rig('native', keepsNothing);
    const ids = await t.queue.pushMany(items(600));
    t.inject('await', losingReply);
    const waiting = [...ids.map((id) => t.queue.result(id)), t.remote.result(ids[2]!)];
    const outcomes = Promise.all(waiting.map((each) => each.catch(({ code }) => code)));
    await t.pass(1_000);
    await t.queue.cancel(ids[0]!);
    void t.queue.work((value) => (value === 1 ? fail() : value), { concurrency: 100 });
    const expected = ['item-cancelled', 'item-failed', ...numbers(600).slice(2), 2];
    expect(await t.within(1_000, outcomes)).toEqual(expected);
    expect(t.records()).toEqual(['#queue/q', '#queues']);
    await rejects(t.queue.result(ids[2]!), 'item-not-found');
  });

  it('returns the result of an item that is not retained when it is called right after the push', async () => {
    const t = rig('native', keepsNothing);
    void t.remote.work((value) => value);
    await t.pass(1);
    for (const value of numbers(5))
      expect(await t.queue.result(await t.queue.push(value))).toBe(value);
  });

  it("returns the outcome of an item that is not retained when it is called within a second of the item's end", async () => {
    const t = rig('native', keepsNothing);
    void t.remote.work((value) => (value === 0 ? Promise.reject(new PermanentError('no')) : value));
    t.inject('await', (send) => t.sleep(500).then(send), 2);
    expect(await t.within(500, t.queue.result(await t.queue.push(1)))).toBe(1);
    await rejects(t.within(500, t.queue.result(await t.queue.push(0))), 'item-failed');
    await t.queue.push('old', { id: 'a' });
    await t.pass(1);
    await t.queue.push('new', { id: 'a', delayMs: 1 });
    expect(await t.within(1, t.queue.result('a'))).toBe('new');
    await t.pass(1);
    await rejects(t.queue.result('a'), 'item-not-found');
    await t.pass(1_000);
    expect(t.records()).toEqual(['#queue/q', '#queues']);
  });

  it("returns the original item's result when the id was pushed again while the caller was disconnected", async () => {
    const t = rig('native', keepsNothing);
    await t.queue.push('first', { id: 'a' });
    const result = t.queue.result('a');
    const impatient = t.remote.result('a', { timeoutMs: 10 });
    await rejects(t.within(100, impatient), 'timeout');
    t.cluster.setConnected(t.store, false);
    void t.remote.work((value) => value);
    await t.pass(1);
    await t.remote.push('second', { id: 'a' });
    await t.pass(120_000);
    t.cluster.setConnected(t.store, true);
    expect(await t.within(10_000, result)).toBe('first');
  });

  it('does not query all awaited items again each time one finishes, when 1,000 calls are waiting', async () => {
    const t = rig();
    const results = (await t.queue.pushMany(items(1_000))).map((id) => t.queue.result(id));
    void Promise.allSettled(results);
    t.inject('outcomes', (send) => t.sleep(5).then(send), Infinity);
    void t.remote.work((value) => t.sleep(20).then(() => value));
    expect(await t.within(1_150, results[49]!)).toBe(49);
    expect(t.sent('outcomes')).toBeLessThan(70);
  });

  it("leaves the item's outcome stored for only ten minutes when the waiting caller has crashed", async () => {
    const t = rig('native', keepsNothing);
    t.remote.result(await t.queue.push(1)).catch(() => {});
    await t.pass(1);
    t.cluster.crash(t.other);
    void t.queue.work(() => 1);
    await t.pass(1);
    expect(t.records()).toContainEqual(expect.stringContaining('#ticket'));
    await t.pass(600_000);
    expect(t.records()).toEqual(['#queue/q', '#queues']);
  });
});

describe("a failed item's error details", () => {
  it('expose code, cause and inner errors to hooks, get(), failed() and result(), until a retry', async () => {
    const t = rig('native', { attempts: 1 });
    const refused = Object.assign(new Error('refused', { cause: { port: 9 } }), { code: 111 });
    const thrown = new AggregateError([refused, 'text'], 'all', { cause: new TypeError('why') });
    const details = {
      code: 'E_ALL',
      cause: { name: 'TypeError', message: 'why' },
      errors: [{ name: 'Error', message: 'refused', code: 111, cause: { port: 9 } }, 'text'],
    };
    const id = await t.queue.push(1);
    void t.queue.work(() => Promise.reject(Object.assign(thrown, { code: 'E_ALL' })), {
      onFailed: (item) => t.seen.push(item),
    });
    const error = await rejects(t.within(1, t.queue.result(id)), 'item-failed');
    const [listed] = await all(t.queue.failed());
    for (const each of [t.seen[0], await t.queue.get(id), listed, error.details, error.cause])
      expect(each).toMatchObject(details);
    expect(error.cause).toMatchObject({ name: 'AggregateError', cause: expect.any(Error) });
    await t.queue.pause();
    await t.queue.retry(id);
    expect(await t.queue.get(id)).not.toHaveProperty('code');
  });

  it('stay bounded in size for cycles, long chains and values that are not JSON', () => {
    const cyclic = Object.assign(new Error('outer'), { code: 'E' });
    cyclic.cause = cyclic;
    expect(decodeDetails(encodeDetails(cyclic))).toEqual({ code: 'E' });
    let chain = new Error('\x01'.repeat(10_000));
    for (let depth = 0; depth < 100; depth++) chain = new Error(chain.message, { cause: chain });
    expect(encodeDetails(chain)!.length).toBeLessThanOrEqual(16_384);
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    const { errors } = decodeDetails(encodeDetails(new AggregateError([1n, proxy])));
    expect(errors).toMatchObject([{ message: '1' }, { message: 'an object was thrown' }]);
  });
});
