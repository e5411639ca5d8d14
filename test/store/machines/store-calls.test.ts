/** A command of `store.machine()` may run several times, so it must not call its store. */
import { expect, it, vi } from 'vitest';
import { json, machine, type Store } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

const cacheOptions = { ttlMs: 1_000, staleMs: 100 };

it.each<[string, (store: Store) => Promise<unknown>]>([
  ['deleteAll', (store) => store.deleteAll({ prefix: 'a' })],
  ['counter.set', (store) => store.counter('c').set(1)],
  ['resetLimit', (store) => store.resetLimit('a')],
  ['limiter.take', (store) => store.limiter('l', { points: 1, perMs: 1_000 }).take('a')],
  ['cache.getOrSet', (store) => store.cache('c', json(), cacheOptions).getOrSet('a', () => 1)],
  ['cache.invalidate', (store) => store.cache('c', json(), cacheOptions).invalidate({ keys: [] })],
  ['cache.clear', (store) => store.cache('c', json(), cacheOptions).clear()],
  ['channel.publish', (store) => store.channel('c').publish(1)],
  ['topic.publish', (store) => store.topic('t').publish(1)],
  ['queue.work', (store) => store.queue('other').work(() => {})],
  ['queue.retry', (store) => store.queue('other').retry('a')],
  ['queue.discard', (store) => store.queue('other').discard('a')],
  ['queue.cancel', (store) => store.queue('other').cancel('a')],
  ['queue.purge', (store) => store.queue('other').purge('failed')],
  ['queue.pause', (store) => store.queue('other').pause()],
  ['workflow.send', (store) => store.workflow('w').send('a', 'event', 1)],
  ['sendOrStart', (store) => store.workflow('w').sendOrStart('a', 'event', 1, { start: 1 })],
  ['lead', (store) => store.lead('l', () => {})],
  ['runSchedule', (store) => store.runSchedule('s')],
  ['deleteSchedule', (store) => store.deleteSchedule('s')],
  ['finalize', (store) => store.finalize()],
  ['flush', (store) => store.flush()],
])('fails a command that calls %s, which would otherwise be repeated', async (_, call) => {
  const t = rig();
  const onSettled = vi.fn();
  const run = () => void call(t.store).then(onSettled, onSettled);
  const { commands } = await t.store.machine('m', machine({ state: {}, commands: { run } }));
  await rejects(commands.run(), 'read-only', 'cannot call the store');
  await t.pass(1_000);
  expect(onSettled).not.toHaveBeenCalled();
});
