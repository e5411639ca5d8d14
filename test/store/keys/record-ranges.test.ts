/** Listing counters and queue items as keys: which ranges include them, their order and paging. */
import { expect, it, vi } from 'vitest';
import { latin1 } from '../../../src/base/latin1.ts';
import { coversRecords, withRecords } from '../../../src/kv/store/record-range.ts';
import { rangeRequest } from '../../../src/mvcc/make-request.ts';
import type { RangeResponse } from '../../../src/mvcc/request.ts';
import { items, numbers, rig } from '../support/rig.ts';

type RangeOptions = Parameters<typeof rangeRequest>[1];
const end = Buffer.from('quoratf');
const noKeys: RangeResponse = { type: 'range', revision: 7, kvs: [], count: 0, more: false };

async function withCounters(count: number) {
  const t = rig();
  await Promise.all(numbers(count).map((at) => t.store.counter(`c${at}`).add()));
  const { machine } = t.cluster.memory;
  const pause = vi.fn(async () => {});
  const list = (options: RangeOptions = {}, keys = noKeys) =>
    withRecords(machine, rangeRequest('quorate', { end, ...options }), keys, pause);
  return { ...t, machine, pause, list };
}

it.each([
  ['quorate', 'quoratf', true],
  ['quorate/counter/a', '', true],
  ['q', 'quoratf', false],
  ['quorate', 'r', false],
  ['quorate/counter/a', 'quorate/counter/a', false],
  ['quorate/counter', 'quorate/counter/', false],
  ['quorate/counter0', 'quorate/counter1', false],
])('the range from "%s" to "%s" includes records: %s', async (from, to, expected) => {
  const { machine } = await withCounters(1);
  expect(coversRecords(machine, rangeRequest(from, { end: Buffer.from(to) }))).toBe(expected);
});

it.each([
  [{}, 3, false],
  [{ limit: 3 }, 3, false],
  [{ limit: 2 }, 2, true],
  [{ limit: 2, countOnly: true }, 0, false],
])('with %j, counts all three records and returns %i', async (options, length, more) => {
  const { kvs, ...rest } = await (await withCounters(3)).list(options);
  expect([kvs.length, rest]).toEqual([length, { type: 'range', revision: 7, count: 3, more }]);
});

it('sorts ordinary keys among the records, and counts both towards the limit', async () => {
  const { list } = await withCounters(2);
  const { kvs } = await list();
  const keys = { ...noKeys, count: 1, kvs: [{ ...kvs[0]!, key: Buffer.from('quorate/z') }] };
  expect(await list({ limit: 2 }, keys)).toMatchObject({ kvs, count: 3, more: true });
  expect((await list({}, { ...keys, more: true })).more).toBe(true);
});

it.each(['ascend', 'descend'] as const)(
  'a page of counters and queue items is the start of the full list (%s)',
  async (sortOrder) => {
    const t = await withCounters(2);
    await t.queue.pushMany(items(4));
    await t.store.queue('z').push(1, { id: 'named' });
    const keysOf = async (limit: number) =>
      (await t.list({ limit, sortOrder })).kvs.map(({ key }) => latin1(key));
    const keys = await keysOf(0);
    expect(keys.length).toBeGreaterThanOrEqual(7);
    for (const at of keys.keys()) expect(await keysOf(at + 1)).toEqual(keys.slice(0, at + 1));
  },
);

it('yields after 500 records, and stops there if the caller is gone', async () => {
  const t = await withCounters(499);
  t.pause.mockRejectedValue(new Error('gone'));
  expect((await t.list()).count).toBe(499);
  await t.store.counter('last').add();
  await expect(t.list()).rejects.toThrow('gone');
});

it('pauses between a few large records, even if it only counts them', async () => {
  const { store, list, pause } = await withCounters(0);
  for (const _ of numbers(6)) await store.queue('large').push('x'.repeat(800_000));
  await list({ countOnly: true });
  expect(pause).toHaveBeenCalledTimes(2);
});
