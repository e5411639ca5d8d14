/** Watches while the cluster has no leader or is unreachable. */
import { expect, it, vi } from 'vitest';
import { historyGone } from '../../../src/store/backends/kv-backend.ts';
import { ManualClock } from '../../../src/store/backends/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory-cluster.ts';
import { Store } from '../../../src/store/store.ts';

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

it('stops retrying a watch that has no listener', async () => {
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

it('fails with compacted if even the last idle revision has been compacted', async () => {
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
