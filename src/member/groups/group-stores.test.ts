import { expect, it } from 'vitest';
import type { Done } from '../../ports/callbacks.ts';
import type { Disk } from '../../ports/disk.ts';
import { silentLogger } from '../../ports/logger.ts';
import type { OrderedStore, Stores } from '../../ports/store.ts';
import { MemoryOrderedStore } from '../../storage/memory-ordered-store.ts';
import { GroupStores } from './group-stores.ts';

/** A directory with the store `g`, in which a removal takes one turn of the event loop. */
function rig() {
  const events: string[] = [];
  let exists = true;
  const stores = {
    open(_: string, ...rest: unknown[]) {
      events.push('open');
      exists = true;
      (rest.at(-1) as (store: OrderedStore) => void)(new MemoryOrderedStore(queueMicrotask));
    },
    remove(_: string, done: Done) {
      setImmediate(() => {
        events.push('removed');
        exists = false;
        done(null);
      });
    },
  } as unknown as Stores;
  const disk = {
    list: (_: string, answer: (names: string[]) => void) => answer(exists ? ['g'] : []),
  } as unknown as Disk;
  const renewal = { isAlone: () => false, logger: silentLogger };
  return { events, stores: new GroupStores(stores, disk, renewal) };
}

it("the cleanup of deleted groups' stores does not reopen a store that is already being deleted", async () => {
  const { events, stores } = rig();
  await stores.open('g');
  const sweep = stores.sweep(
    () => false,
    () => true,
  );
  await Promise.all([sweep, stores.removeOpen('g')]);
  expect(events).toEqual(['open', 'removed']);
});

it('opens the store of a new group only after the old one of that name has been deleted', async () => {
  const { events, stores } = rig();
  await stores.open('g');
  await Promise.all([stores.removeOpen('g'), stores.open('g')]);
  expect(events).toEqual(['open', 'removed', 'open']);
});

it("open() waits for a deletion of the same group's store that begins right after the call, and then opens a new store", async () => {
  const { events, stores } = rig();
  await stores.open('g');
  await Promise.all([stores.open('g'), stores.removeOpen('g')]);
  expect(events).toEqual(['open', 'removed', 'open']);
});

it('opens a store only once for concurrent calls', async () => {
  const { events, stores } = rig();
  const [, second] = await Promise.allSettled([stores.open('g'), stores.open('g')]);
  expect([events, second]).toMatchObject([['open'], { reason: { code: 'group-open' } }]);
});
