/** The faults that a test injects into `memoryStore()` by hand. */
import { expect, it, vi } from 'vitest';
import { simulate } from '../../../src/sim.ts';
import { machine, map, memoryStore } from '../../../src/store.ts';

it('crash() fires no signal and settles no call', async () => {
  const store = memoryStore();
  const doomed = store.another();
  const ran = vi.fn();
  const watch = (work: Promise<unknown>) => void work.then(ran, ran);
  const untilSignal = ({ signal }: { signal: AbortSignal }) =>
    new Promise((resolve) => signal.addEventListener('abort', resolve)).finally(ran);
  const id = await store.queue('jobs').push(null);
  watch(doomed.queue('jobs').work((_, run) => untilSignal(run)));
  watch(doomed.lock('lock', untilSignal));
  watch(doomed.watch().next());
  watch(doomed.topic('news').subscribe()[Symbol.asyncIterator]().next());
  await store.advance(1_000);
  watch(doomed.put('pending', 'yes'));

  await doomed.crash();
  watch(doomed.put('later', 'yes'));
  watch(Array.fromAsync(doomed.entries()));
  await store.put('key', 'value');
  await store.topic('news').publish(1);
  void store.queue('jobs').work(() => 'taken over');
  await store.advance(60_000);
  await doomed.close();

  expect(ran).not.toHaveBeenCalled();
  expect(await store.queue('jobs').result(id)).toBe('taken over');
  expect(await store.lock('lock', () => 'free')).toBe('free');
  expect([await store.get('pending'), await store.get('later')]).toEqual([undefined, undefined]);
  await store.close();
});

it('a write whose reply is lost applies once, and is confirmed after a reconnect', async () => {
  const store = memoryStore();
  store.loseNextReply();
  expect(await store.counter('visits').get()).toBe(0);
  const done = vi.fn();
  void store.counter('visits').add(1).then(done);
  await store.advance(1_000);
  expect(done).not.toHaveBeenCalled();
  store.reconnect();
  await store.advance(1_000);
  expect(done).toHaveBeenCalledWith(1);
  expect(await store.counter('visits').get()).toBe(1);
  await store.close();
});

it('a write whose reply stays lost times out, although it was applied', async () => {
  const store = memoryStore();
  store.loseNextReply();
  const failure = store.put('key', 'value').catch((error: unknown) => error);
  await store.advance(10_000);
  expect(await failure).toMatchObject({ code: 'timeout', maybeApplied: true });
  store.reconnect();
  expect(await store.get('key')).toBe('value');
  await store.close();
});

it('recover() keeps what was flushed, ends sessions and watches, and raises tokens', async () => {
  const store = memoryStore();
  await store.flush(() => store.put('kept', 'yes'));
  await store.put('lost', 'yes');
  const held = await store.acquire('lock');
  const change = store
    .watch()
    .next()
    .catch((error: unknown) => error);
  await store.recover();
  expect(held.signal.aborted).toBe(true);
  expect([await store.get('kept'), await store.get('lost')]).toEqual(['yes', undefined]);
  expect(await store.lock('lock', ({ fencingToken }) => fencingToken)).toBeGreaterThan(
    held.fencingToken,
  );
  await store.advance(2_000);
  expect(await change).toMatchObject({ code: 'compacted' });
  await expect(store.flush(() => store.recover())).rejects.toMatchObject({ code: 'writes-lost' });
  await store.close();
});

it('a store that never flushed recovers as an empty one, whose clock goes on', async () => {
  const store = memoryStore();
  await store.put('lost', 'yes');
  await store.advance(3_600_000);
  await store.recover();
  const orders = store.workflow('orders');
  void orders.work((_, run) => run.sleep('pause', 1_000).then(() => 'done'));
  const id = await orders.push(null);
  await store.advance(1_000);
  expect([await store.get('lost'), await orders.result(id)]).toEqual([undefined, 'done']);
  await store.close();
});

it.each([
  ['auto', true],
  [undefined, false],
] as const)(
  'with recover: %s, a parent is backed up before its child runs: %s',
  async (recover, isKept) => {
    const store = memoryStore(recover && { recover });
    const [parents, children] = [store.workflow('parents'), store.workflow('children')];
    void children.work(() => new Promise(() => {}));
    void parents.work((_, run) => run.invoke('child', children, null));
    const id = await parents.push(null);
    await store.advance(1_000);
    await store.recover();
    expect((await parents.get(id)) !== undefined).toBe(isKept);
    await store.close();
  },
);

it('a full store rejects writes until it has space again', async () => {
  const store = memoryStore();
  await store.put('key', 'value');
  store.setFull(true);
  await expect(store.queue('jobs').push(null)).rejects.toMatchObject({ code: 'no-space' });
  expect(await store.get('key')).toBe('value');
  store.setFull(false);
  await store.queue('jobs').push(null);
  await store.close();
});

it("simulate() points a store's machine to simulateStore()", async () => {
  const definition = machine({ state: { seen: map() }, commands: {} });
  await expect(simulate(definition, { workload: async () => {} })).rejects.toThrow(
    /simulateStore\(\) from 'quorate\/testing'/,
  );
});
