import { expect, test } from 'vitest';
import { ModelWorld } from '../../test/mvcc/model-world.ts';
import { all, bytes, show } from '../../test/mvcc/requests.ts';
import { Heads, headsMax } from './heads.ts';
import { KeyWriter } from './key-writer.ts';
import { indexPrefix, prefixed } from './layout.ts';
import { partsOf } from './model-parts.ts';

function flushedWorld(): ModelWorld {
  const world = new ModelWorld();
  world.flush(1);
  return world;
}

const put = ({ model }: ModelWorld, ...keys: string[]) =>
  model.change(
    keys.map((key) => ({ key: bytes(key), value: bytes(`${model.revision}`), lease: 0n })),
  );
const rows = (view: Pick<ModelWorld['store'], 'range'>): string[] =>
  Array.from(view.range({}), ({ key, value }) => Buffer.concat([key, value]).toString('hex'));

test('a rollback takes back changed, new, deleted and dropped heads, and their history', () => {
  const world = flushedWorld();
  put(world, 'flushed', 'changed', 'deleted', 'dropped');
  world.flush(2);
  put(world, 'changed', 'deleted', 'dropped');
  world.model.save();
  const { store } = world;
  const [before, bytesBefore] = [rows(store), store.layerBytes];
  const writer = new KeyWriter(partsOf(store));
  for (const key of ['flushed', 'changed', 'new']) writer.put(bytes(key), bytes('x'), 0n);
  writer.remove(bytes('deleted'));
  store.remove(prefixed(indexPrefix, bytes('dropped')));
  expect(rows(store)).not.toEqual(before);
  store.rollback();
  expect([rows(store), store.layerBytes, store.uncommitted]).toEqual([before, bytesBefore, false]);
  world.flush(3);
  expect(rows(store)).toEqual(before);
  // This write gets the revision of the rejected one.
  put(world, 'changed');
  world.flush(4);
  const after = rows(store);
  world.crash();
  expect(rows(world.store)).toEqual(after);
});

test('a write that only reaches the heads and the run counts as uncommitted', () => {
  const world = flushedWorld();
  const { store } = world;
  put(world, 'a');
  world.flush(2);
  new KeyWriter(partsOf(store)).put(bytes('a'), bytes('x'), 0n);
  expect(() => store.snapshot()).toThrow('during a command');
});

test('a snapshot keeps its entries while they are overwritten and their buffers are reused', () => {
  const world = flushedWorld();
  const keys = Array.from({ length: 1_200 }, (_, at) => `${at}`.padEnd(250));
  put(world, ...keys);
  world.startFlush(2);
  put(world, ...keys);
  const [snapshot, before] = [world.store.snapshot(), rows(world.store)];
  world.world.runUntil(() => world.store.mark()?.position.index === 2, { limitMs: 1_000 });
  for (const index of [3, 4]) {
    put(world, ...keys);
    world.flush(index);
  }
  expect(rows(snapshot).join()).toBe(before.join());
});

test('a scan changes nothing, so it may run inside another', () => {
  const world = flushedWorld();
  put(world, 'a', 'b', 'c');
  put(world, 'a', 'c');
  const bytesBefore = world.store.layerBytes;
  const counts = Array.from(world.store.range({}), () => rows(world.store).length);
  expect(counts).toEqual(counts.map(() => counts.length));
  expect(world.store.layerBytes).toBe(bytesBefore);
});

test('keys beyond the limit go to the table, and a flush makes room again', () => {
  const world = flushedWorld();
  const heads = Heads.of(world.store);
  const keys = [...Array.from({ length: headsMax }, (_, at) => `k${at}`), 'beyond'];
  put(world, ...keys);
  expect(heads.size, 'new keys have no heads').toBe(0);
  put(world, ...keys);
  expect([heads.size, heads.find('beyond')]).toEqual([headsMax, undefined]);
  world.flush(2);
  put(world, 'beyond');
  expect([heads.size, heads.find('beyond')?.version]).toEqual([1, 3]);
  const { kvs, count } = world.model.range(all({ limit: 1 }));
  expect([show(kvs[0]!), count]).toEqual([expect.stringContaining('beyond'), headsMax + 1]);
});

test('a flush stores everything although Object.prototype has properties named like bounds', () => {
  const world = flushedWorld();
  put(world, 'a', 'b');
  world.model.save(true);
  const before = rows(world.store);
  world.startFlush(2);
  // The store reads the batch later, outside the engine's events, which hide such properties.
  Object.assign(Object.prototype, { to: Uint8Array.of(1) });
  try {
    world.world.runUntil(() => world.store.mark()?.position.index === 2, { limitMs: 1_000 });
  } finally {
    Reflect.deleteProperty(Object.prototype, 'to');
  }
  world.crash();
  expect(rows(world.store)).toEqual(before);
});
