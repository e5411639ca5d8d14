/** A handle takes no write after its end, and its iterators end. `public-methods` covers a closed store's writes. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { json, machine, memoryStore, type Store, type Writes } from '../../../src/store.ts';
import { storageDriver } from '../../../src/unstorage.ts';
import { rejects } from '../support/rig.ts';

function open() {
  const store = memoryStore();
  onTestFinished(() => store.close());
  return store;
}

const counter = machine({
  state: { count: 0 },
  commands: { add: (state) => ++state.count },
  queries: { count: (state) => state.count },
});

it('a closed setting rejects writes, and leaves other handles open', async () => {
  const store = open();
  const [closed, other] = [
    await store.setting('s', json<number>(), { initial: 0 }),
    await store.setting('s', json<number>(), { initial: 0 }),
  ];
  const earlier = closed.set(1);
  closed.close();
  await rejects(closed.set(2), 'closing');
  await earlier;
  await store.advance(0);
  expect(other.value).toBe(1);
  await other.set(3);
});

it('a closed machine rejects commands, and ends only its own live queries', async () => {
  const store = open();
  const [closed, other] = [await store.machine('m', counter), await store.machine('m', counter)];
  const [ended, live] = [closed.live.count(), other.live.count()];
  await Promise.all([ended.next(), live.next()]);
  const pending = ended.next();
  await closed.close();
  await rejects(closed.commands.add(), 'closing');
  for (const next of [pending, closed.live.count().next()]) expect((await next).done).toBe(true);
  await other.commands.add();
  expect((await live.next()).value).toBe(1);
});

it('a released lock fences no write, even before the release is confirmed', async () => {
  const store = open();
  const holding = await store.acquire('l');
  const released = holding.release();
  await rejects(store.put('k', 'v', { holding }), 'lock-lost');
  await released;
});

it('a disposed unstorage driver rejects writes and watches', async () => {
  const driver = storageDriver(open());
  await driver.setItem('k', 'v');
  driver.dispose();
  await rejects(driver.setItem('k', 'w'), 'closing');
  await rejects(driver.removeItem('k'), 'closing');
  await rejects(driver.clear(), 'closing');
  await rejects(driver.watch(String), 'closing');
  expect(await driver.getItem('k')).toBe('v');
});

it.each<[string, (store: Store, keep: (writes: Writes<string>) => void) => unknown]>([
  ['transaction', (store, keep) => store.transaction(keep)],
  [
    'handler',
    (store, keep) => {
      void store.queue('q').work((_, { writes }) => keep(writes));
      return store.queue('q').push('job');
    },
  ],
  ['once()', (store, keep) => store.once('o', ({ writes }) => keep(writes))],
  [
    'scheduled run',
    (store, keep) => store.schedule('s', '* * * * *', ({ writes }) => keep(writes)),
  ],
])('a write after its %s throws', async (owner, start) => {
  const store = open();
  const kept: Writes<string>[] = [];
  await start(store, (writes) => void kept.push(writes));
  await store.advance(60_000);
  await rejects(() => kept[0]!.put('k', 'v'), 'read-only', owner);
});

describe.each<[string, (store: Store) => Promise<() => AsyncIterator<unknown>>]>([
  ['a watch', async (store) => () => store.watch()],
  ['a topic', async (store) => () => store.topic('t').subscribe()],
  ['a channel', async (store) => () => store.channel('c').subscribe()],
  ['a live query', async (store) => (await store.machine('m', counter)).live.count],
])('%s', (kind, prepare) => {
  const drain = async (iterator: AsyncIterator<unknown>) => {
    while (!(await iterator.next()).done);
    return 'ended';
  };

  it('ends with the store, also if it begins later', async () => {
    const store = open();
    const iterate = await prepare(store);
    const endOf = () => drain(iterate()).catch(({ code }) => code);
    const pending = endOf();
    await store.advance(100);
    await store.close();
    // A watch promises every change, so it may not end silently.
    const end = kind === 'a watch' ? 'closing' : 'ended';
    expect([await pending, await endOf()]).toEqual([end, end]);
  });

  it('ends a pending next() on return()', async () => {
    const store = open();
    const iterator = (await prepare(store))();
    const pending = drain(iterator);
    await store.advance(100);
    await iterator.return!();
    expect(await pending).toBe('ended');
  });
});
