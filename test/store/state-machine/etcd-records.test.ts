/**
 * How etcd's API shows the records of native commands, and how `finalize()` converts keys to
 * records.
 */
import { expect, it } from 'vitest';
import { latin1 } from '../../../src/base/latin1.ts';
import {
  deleteRequest,
  putRequest,
  rangeRequest,
  txnRequest,
} from '../../../src/mvcc/make-request.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { forever, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

it('includes counters and queue items in etcd Range results, and rejects etcd writes to them', async () => {
  const t = rig();
  await Promise.all([
    t.store.counter('a').add(),
    t.store.counter('b').add(2),
    t.store.once('o', () => {}),
    t.queue.push(1, { id: 'i' }),
  ]);
  const backend = new MemoryBackend(t.cluster.memory, 9);
  const range = async (key: string, options: Parameters<typeof rangeRequest>[1]) => {
    const { kvs, count, more } = await backend.call('range', rangeRequest(key, options));
    return [
      kvs.map((kv) => latin1(kv.key).at(-1)! + latin1(kv.value).slice(0, 1)).join(' '),
      count,
      more,
    ];
  };
  expect(await range('quorate', { prefix: true, limit: 4 })).toEqual(['a1 b2 o{ i{', 4, false]);
  expect(await range('quorate/', { prefix: true, limit: 3, keysOnly: true })).toEqual([
    'a b o',
    4,
    true,
  ]);
  expect(await range('quorate/', { prefix: true, limit: 1, sortOrder: 'descend' })).toEqual([
    'i{',
    4,
    true,
  ]);
  expect(await range('quorate/', { prefix: true, limit: 1, countOnly: true })).toEqual([
    '',
    4,
    false,
  ]);
  expect(await range('quorate/counter/a', { end: 'quorate/counter/b' })).toEqual(['a1', 1, false]);
  for (const [key, end] of [
    ['q', 'quorate0'],
    ['quorate', 'z'],
    ['quorate', '\0'],
  ] as const)
    expect(await range(key, { end })).toEqual(['o{', 1, false]);
  const key = 'quorate/counter/a';
  for (const request of [
    txnRequest([], [putRequest(key, '')]),
    txnRequest([], [], [deleteRequest(key)]),
  ])
    await rejects(backend.call('transact', request), 'reserved-key', key);
  await backend.call(
    'transact',
    txnRequest([], [rangeRequest(key), putRequest('quorate/other', '')]),
  );
  const item = 'quorate/queue/q/waiting/i';
  await rejects(
    t.store.transaction(async (txn) => txn.put('k', (await txn.get(item))!)),
    'reserved-key',
    item,
  );
});

it('finalize() migrates queue items in every state to native mode, and their workers continue', async () => {
  const t = rig('optimistic', { attempts: 1 });
  const ids = await t.queue.pushMany([
    ...numbers(4).map((value) => ({ value })),
    { value: 4, delayMs: 9_000 },
  ]);
  void t.queue.work(async (value, holding) => {
    if (value === 0) throw new Error('bad');
    await t.sleep(5_000);
    await t.store.put('k', '', { holding });
  });
  void t.cluster
    .open()
    .queue('idle')
    .work(() => 'woken');
  await t.pass(0);
  const doomed = t.cluster.open();
  void doomed.queue('q').work(forever);
  await t.pass(0);
  t.cluster.crash(doomed);
  await t.pass(4_000);
  await rejects(t.other.finalize(), 'native-store-required');
  t.cluster.mode = 'native';
  for (const _ of [1, 2]) await t.remote.size();
  expect(t.logged().filter((fields) => Object.keys(fields).length === 0)).toHaveLength(1);
  await t.within(100, t.cluster.open().finalize());
  expect(await t.remote.size()).toBe(4);
  expect(await Promise.all(ids.map((id) => t.remote.get(id)))).toMatchObject([
    { state: 'failed', attempts: 1, error: 'bad', value: 0 },
    { state: 'running', attempts: 1 },
    { state: 'waiting', attempts: 1, error: expect.stringContaining('session') },
    { state: 'waiting', attempts: 0, error: undefined },
    { state: 'delayed', dueAt: new Date(+t.store.now() + 4_900) },
  ]);
  await t.within(900, t.remote.result(ids[1]!));
  const idle = t.other.queue('idle');
  expect(await t.within(4_000, idle.result(await idle.push(1)))).toBe('woken');
  expect(
    t.cluster.memory.machine.model.range(rangeRequest('quorate/queue/', { prefix: true })).count,
  ).toBe(0);
});

it('finalize() migrates the keys of release 0.2, and keeps those that it does not understand', async () => {
  const t = rig();
  const { memory } = t.cluster;
  const unknown = ['queue//waiting/a', 'queue/q/other/a', 'queue/q/waiting', 'queue/q/waiting/a/b'];
  const keys = {
    'counter/c': '7',
    'counter/bad': '1.5',
    'limit/bad': 'null',
    'limit/k': JSON.stringify({ used: 2, endsMs: +t.store.now() + 2_000 }),
    'queue/q/failed/a': '{"attempts":"x","error":1}\n1',
    'queue/q/waiting/a': '2',
    ...Object.fromEntries(unknown.map((key) => [key, ''])),
  };
  for (const [key, value] of Object.entries(keys))
    memory.apply(putRequest(`quorate/${key}`, value));
  const lease = memory.grant(2).id;
  memory.apply(
    txnRequest(
      [],
      [
        putRequest('quorate/queue/q/waiting/b', '{"attempts":1}\n3'),
        putRequest('quorate/queue/q/worker/w', 'b', { lease }),
      ],
    ),
  );
  await t.other.counter('c').add();
  await t.within(50, t.store.finalize());
  expect(await t.other.counter('c').add()).toBe(9);
  await rejects(t.store.counter('bad').get(), 'invalid-input', 'counter/bad');
  for (const [perMs, used] of [
    [900, 1],
    [1_000, 3],
  ])
    expect(await t.store.limit('k', { points: 5, perMs: perMs! })).toMatchObject({ used });
  expect(await all(t.queue.failed())).toEqual([{ id: 'a', value: 1, attempts: 0, error: '' }]);
  expect(await t.queue.counts()).toMatchObject({ running: 1 });
  await t.pass(2_000);
  expect(await all(t.queue.list('waiting'))).toMatchObject([
    { id: 'a+', value: 2 },
    { id: 'b', attempts: 0 },
  ]);
  expect(
    memory.machine.model
      .range(rangeRequest('quorate/queue/', { prefix: true }))
      .kvs.map(({ key }) => latin1(key, 8)),
  ).toEqual(unknown);
});
