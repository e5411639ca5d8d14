/** Watches and settings through outages, compaction and failing listeners. */

import * as v from 'valibot';
import { expect, it, vi } from 'vitest';
import { historyGone } from '../../../src/store/backends/kv-backend.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import { Store } from '../../../src/store/store.ts';
import { json } from '../../../src/store.ts';
import { failing, rejects, rig } from '../support/rig.ts';

/** A store that can be disconnected from its in-memory cluster, and a record of its requests. */
function watched() {
  const clock = new ManualClock(Date.UTC(2027, 0, 1));
  const memory = new MemoryBackend(new MemoryCluster(clock), 1);
  const watch = vi.spyOn(memory, 'watch');
  return { clock, memory, watch, store: new Store(memory, { instance: 'a' }) };
}

it('retries opening a watch until it succeeds', async () => {
  const { clock, memory, watch, store } = watched();
  memory.connected = false;
  const next = store.watch({ after: 1 }).next();
  await clock.advance(10_000);
  expect(watch.mock.calls.length).toBeGreaterThan(3);
  memory.connected = true;
  const written = store.put('a', '1');
  await clock.advance(10_000);
  await written;
  expect((await next).value).toMatchObject({ type: 'put', key: 'a' });
  await store.close();
});

it('stops retrying a watch after its iterator is closed', async () => {
  const { clock, memory, watch, store } = watched();
  memory.connected = false;
  const changes = store.watch({ after: 1 });
  void changes.next();
  await clock.advance(1_000);
  const asked = watch.mock.calls.length;
  await changes.return?.();
  memory.connected = true;
  await clock.advance(60_000);
  expect(watch).toHaveBeenCalledTimes(asked);
  await store.close();
});

it('a watch resumes from its last progress notification, and fails with compacted if that revision is compacted too', async () => {
  const { clock, watch, store } = watched();
  watch.mockImplementation((_, receiver) => {
    receiver.quiet!(7);
    receiver.ended(historyGone(9));
    return { resume: () => {}, close: () => {} };
  });
  const failed = expect(store.watch({ after: 1 }).next()).rejects.toMatchObject({
    code: 'compacted',
  });
  await clock.advance(0);
  await failed;
  expect(watch.mock.calls.map(([{ startRevision }]) => startRevision)).toEqual([2, 8]);
  await store.close();
});

it('resumes a watch after an outage, and ends it on errors that no retry fixes', async () => {
  const t = rig();
  const changes = t.store.keyspace('', json()).watch();
  await t.other.put('a', '1');
  await t.pass(0);
  t.cluster.setConnected(t.store, false);
  await t.other.once('hidden', ({ writes }) => writes.put('b', '\uFEFF2'));
  const revision = await t.other.put('c', '{');
  await t.pass(100);
  expect(t.logged()).toHaveLength(1);
  t.inject('range', failing('peer-failed'));
  await rejects(t.store.watch().next(), 'peer-failed');
  t.cluster.setConnected(t.store, true);
  await t.pass(1_000);
  for (const value of [1, 2]) expect((await changes.next()).value).toMatchObject({ value });
  for (const call of [() => changes.next(), () => t.store.keyspace('', json()).get('c')])
    expect((await rejects(call, 'invalid-input', '"c"')).details).toEqual({ key: 'c', revision });
  expect(await changes.next()).toEqual({ done: true });
  await t.store.put('d', '');
  t.cluster.memory.apply({ type: 'compact', revision });
  await rejects(t.within(100, t.store.watch({ after: 0 }).next()), 'compacted');
  await rejects(t.store.watch({ signal: AbortSignal.abort() }).next(), 'aborted');
});

it('store.setting() keeps following updates after an invalid stored value, a listener that throws, and a compaction', async () => {
  const t = rig();
  const key = 'quorate/setting/s';
  const writer = await t.other.setting('s', json(), { initial: undefined as never });
  const setting = await t.store.setting('s', v.number(), { initial: 'bad' as never });
  const stop = setting.onChange(() => JSON.parse('{'));
  setting.onChange((value) => t.seen.push(value));
  await setting.set(1);
  stop();
  await writer.set('invalid');
  await t.pass(0);
  expect(t.logged()).toMatchObject([
    { key },
    { err: { name: 'SyntaxError' } },
    { key, code: 'invalid-input' },
  ]);
  const remove = () =>
    t.cluster.memory.apply({
      type: 'delete-range',
      key: Buffer.from(key),
      rangeEnd: new Uint8Array(),
      prevKv: false,
    });
  for (const change of [() => writer.set(2), () => {}, remove, () => {}]) {
    t.cluster.setConnected(t.store, false);
    await change();
    await t.other.put('k', '');
    t.cluster.memory.apply({ type: 'compact', revision: await t.other.put('k', '') });
    t.cluster.setConnected(t.store, true);
    await t.pass(2_000);
  }
  await writer.set(3);
  remove();
  await t.pass(0);
  setting.close();
  await t.within(100, writer.set(4));
  expect([t.seen, setting.value]).toEqual([[1, 2, 'bad', 3, 'bad'], 'bad']);
});
