/** Watches that cannot be had for a while, because the cluster has no leader or cannot be reached. */
import { expect, it, vi } from 'vitest';
import { historyGone } from '../../src/store/backends/kv-backend.ts';
import { ManualClock } from '../../src/store/backends/manual-clock.ts';
import { MemoryBackend } from '../../src/store/backends/memory-backend.ts';
import { MemoryCluster } from '../../src/store/backends/memory-cluster.ts';
import { Store } from '../../src/store/store.ts';

/** A store on a memory that it can be cut off from, and what it asks of it. */
function watched() {
  const clock = new ManualClock(Date.UTC(2027, 0, 1));
  const memory = new MemoryBackend(new MemoryCluster(clock), 1);
  const watch = vi.spyOn(memory, 'watch');
  return { clock, memory, watch, store: new Store(memory, { instance: 'a' }) };
}

it('asks for a watch again until there is one', async () => {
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

it('asks no more for a watch that nobody listens to', async () => {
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

it('fails as compacted if even the revision up to which it was quiet is gone', async () => {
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
