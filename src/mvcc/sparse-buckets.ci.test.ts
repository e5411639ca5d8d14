import { expect, test } from 'vitest';
import { apply } from '../../test/mvcc/actions.ts';
import { ModelWorld } from '../../test/mvcc/model-world.ts';
import { all, bytes, compare, del, get, put, text, txn } from '../../test/mvcc/requests.ts';
import { ByteReader } from '../base/binary.ts';
import { allFeatures, noFeatures } from '../base/features.ts';
import { encodeCommand } from '../kv/command.ts';
import { KvMachine } from '../kv/machine.ts';
import { countPrefix } from './layout.ts';
import type { Model } from './model.ts';

const key = (at: number): string => `k${100_000 + at}`;
const size = 6_000;

function each(count: number, run: (at: number) => unknown): void {
  for (let at = 0; at < count; at++) run(at);
}

function rowsScanned({ store }: ModelWorld, run: () => unknown): number {
  const { range } = store;
  let rows = 0;
  store.range = function* (...given) {
    for (const row of range.apply(store, given)) {
      rows++;
      yield row;
    }
  };
  run();
  store.range = range;
  return rows;
}

/** The bytes that follow the counts of the stored buckets. */
function extraBytes({ store }: ModelWorld): number {
  let sum = 0;
  const bounds = { from: Uint8Array.of(countPrefix), to: Uint8Array.of(countPrefix + 1) };
  for (const { value } of store.range(bounds)) {
    const reader = new ByteReader(value);
    reader.number();
    sum += reader.remaining;
  }
  return sum;
}

function applyInSteps(model: Model, command: ReturnType<typeof del>): void {
  while (model.prepare(command, 1));
  model.apply(command);
}

const fill = (model: Model): void => each(size, (at) => apply(model, put(key(at))));
const histories: Record<string, (model: Model) => void> = {
  'a range deletion'(model) {
    fill(model);
    applyInSteps(model, del('k', 'l'));
  },
  'a sliding window': (model) => each(size, (at) => apply(model, put(key(at)), del(key(at - 5)))),
  'short-lived random keys': (model) =>
    each(size, (at) => apply(model, put(key((at * 7919) % size)), del(key((at * 7919) % size)))),
  'deleting all but scattered keys'(model) {
    fill(model);
    each(size, (at) => at % 60 > 0 && apply(model, del(key(at))));
  },
};

test.each(Object.keys(histories))('after %s and a restart, ranges skip tombstones', (name) => {
  const world = new ModelWorld();
  apply(world.model, put('a'));
  expect(rowsScanned(world, () => histories[name]!(world.model))).toBeLessThan(4 * size);
  world.flush(1);
  world.crash();
  const { model } = world;
  apply(model, put('kz'));
  const count = model.keyCount - 1;
  const read = (options: Parameters<typeof get>[1]) => () =>
    expect(model.range(get('k', { end: 'l', ...options })).count).toBe(count);
  for (const run of [
    read({}),
    read({ keysOnly: true, limit: 1 }),
    read({ sortOrder: 'descend' }),
    read({ countOnly: true }),
    () => apply(model, txn([], [], compare('k', 'equal', { target: 'version', version: 1 }, 'l'))),
    () => each(140, (at) => apply(model, put(`kz${at}`))),
    () => apply(model, del('k', 'l')),
  ])
    expect(rowsScanned(world, run)).toBeLessThan(size / 4);
  expect(model.keyCount).toBe(1);
});

test('stores only counts until every member supports more', () => {
  const stored = [noFeatures, allFeatures].map((features) => {
    const world = new ModelWorld();
    const machine = new KvMachine(world.store, { kept: true });
    for (const [at, command] of [put('a'), del('a')].entries()) {
      const context = { index: at + 1, term: 1, timeMs: 0, features };
      machine.apply(encodeCommand(command, undefined), context);
    }
    machine.snapshot().return?.();
    return extraBytes(world);
  });
  expect(stored).toEqual([0, 1]);
});

test('drops the lists of a range that is filled again', () => {
  const world = new ModelWorld();
  histories['a range deletion']!(world.model);
  fill(world.model);
  world.flush(1);
  expect(extraBytes(world)).toBeLessThan(size / 4);
});

test('drops the lists once compaction has removed the tombstones', () => {
  const world = new ModelWorld();
  const { model } = world;
  histories['deleting all but scattered keys']!(model);
  world.flush(1);
  expect(extraBytes(world)).toBeGreaterThan(500);
  apply(model, put('z'));
  apply(model, { type: 'compact', revision: model.revision });
  while (model.compactionStep(50));
  world.flush(2);
  expect(extraBytes(world)).toBe(0);
});

test('lists a bucket in steps if its tombstones were never counted', () => {
  const world = new ModelWorld();
  const { model } = world;
  histories['a sliding window']!(model);
  apply(model, put('a'), put('b'));
  model.save();
  model.reload();
  const churn = (count: number) => () => each(count, () => apply(model, put('z'), del('z')));
  expect(rowsScanned(world, churn(300))).toBeLessThan(size);
  apply(model, del('a'), put('c'), del(key(size - 1)), put('y'));
  expect(rowsScanned(world, churn(500))).toBeLessThan(size);
  const expected = ['b', 'c', ...[5, 4, 3, 2].map((back) => key(size - back)), 'y'];
  const read = () => expect(model.range(all()).kvs.map((kv) => text(kv.key))).toEqual(expected);
  expect(rowsScanned(world, read)).toBe(0);
});

test.each([251, 1_797])('ranges match a set, with a prefix of %i bytes', (length) => {
  const world = new ModelWorld();
  const live = new Set<string>();
  let state = 1 + length;
  const below = (limit: number): number => {
    state = (state * 48_271) % 0x7fff_ffff;
    return state % limit;
  };
  const any = (): string =>
    `${below(9)}${'p'.repeat(below(4) === 0 ? length : 0)}${below(10 ** (1 + below(5)))}`;
  let listedBytes = 0;
  each(20, (round) => {
    const { model } = world;
    each(250, () => {
      const name = any();
      apply(model, put(name));
      live.add(name);
      if (below(40) > (round % 10) * 2 && live.delete(name)) apply(model, del(name));
    });
    each(4, (at) => {
      const [from, end] = [any(), any()].sort() as [string, string];
      const within = [...live].filter((name) => from <= name && name < end).sort();
      const keys = (options: object) =>
        model.range(get(from, { end, ...options })).kvs.map((kv) => text(kv.key));
      expect(keys({})).toEqual(within);
      expect(keys({ sortOrder: 'descend' }).reverse()).toEqual(within);
      expect(model.countKeys(bytes(from), bytes(end))).toBe(within.length);
      if (at > 0) return;
      // A staged deletion that is abandoned must leave the lists alone.
      model.prepare(del('\0', '\0'), 0);
      applyInSteps(model, del(from, end));
      for (const name of within) live.delete(name);
    });
    if (round === 13) apply(model, { type: 'compact', revision: model.revision });
    model.compactionStep(2_000);
    if (below(8) === 0) model.save();
    world.flush(round + 1);
    listedBytes = Math.max(listedBytes, extraBytes(world));
    if (below(3) === 0) world.crash();
  });
  expect(world.model.range(all()).count).toBe(live.size);
  expect(listedBytes).toBeGreaterThan(500);
});
