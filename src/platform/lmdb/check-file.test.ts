import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { act, ask, untilReal } from '../../../test/ports/harness.ts';
import { QuorateError } from '../../base/errors.ts';
import { SeededRandom } from '../../base/seeded-random.ts';
import type { OrderedStore, StoreWrite } from '../../ports/store.ts';
import { NodeStores } from '../files/node-stores.ts';

const world = { until: untilReal };
const keyOf = (number: number): Uint8Array =>
  new TextEncoder().encode(`a key, and quite a long one, for ${String(number).padStart(6, '0')}`);

let root: string;
let file: string;
beforeEach(() => {
  root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-check-'));
  file = join(root, 'kv', 'data.mdb');
});
afterEach(() => fs.rmSync(root, { recursive: true }));

const open = (): Promise<OrderedStore> =>
  ask(world, (answer) => new NodeStores(root).open('kv', answer));
const write = (store: OrderedStore, batch: readonly StoreWrite[]): Promise<void> =>
  act(world, (done) => store.write(batch, done));
const close = (store: OrderedStore): Promise<void> => act(world, (done) => store.close(done));

/** Writes a store with branch, leaf, overflow and free pages. */
async function fill(): Promise<void> {
  const store = await open();
  const value = (number: number): Uint8Array =>
    new Uint8Array(number % 50 === 0 ? 9_000 : 100).fill(number);
  const numbers = Array.from({ length: 1_000 }, (_, at) => at);
  await write(
    store,
    numbers.map((at) => ({ key: keyOf(at), value: value(at) })),
  );
  const gone = numbers.slice(200, 500);
  await write(
    store,
    gone.map((at) => ({ key: keyOf(at), value: undefined })),
  );
  await write(store, [{ key: keyOf(5000), value: value(7) }]);
  await close(store);
}

/** A store's contents as one string, read by both scans and lookups. */
async function contentOf(store: OrderedStore): Promise<string> {
  const pairs = [...store.range({})];
  const found = Array.from({ length: 1_001 }, (_, at) =>
    store.get(keyOf(at === 1_000 ? 5000 : at)),
  );
  const walked = pairs.map(({ key, value }) => `${key}:${value.length},${value[0]}`);
  return [...walked, ...found.map((value) => `${value?.length},${value?.[0]}`)].join(' ');
}

test('after any bit flip, a store is either intact or rejected with a coded error', async () => {
  await fill();
  const good = fs.readFileSync(file);
  const right = await open();
  const content = await contentOf(right);
  await close(right);
  const random = new SeededRandom(7);
  const refused = new Map<string, number>();
  for (let flip = 0; flip < 60; flip++) {
    const bad = Buffer.from(good);
    // The two header pages are a small part of the file, so aim every fifth bit flip at them.
    const at = random.below(flip % 5 === 0 ? 2 * 4096 : bad.length);
    bad[at]! ^= 1 << random.below(8);
    fs.writeFileSync(file, bad);
    try {
      const store = await open();
      expect(await contentOf(store), `a bit of byte ${at}`).toBe(content);
      await write(store, [{ key: keyOf(9_999), value: new Uint8Array(5_000) }]);
      await close(store);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      refused.set(error.code, (refused.get(error.code) ?? 0) + 1);
    }
  }
  expect([...refused.keys()].sort()).toEqual(['store-damaged']);
  expect(refused.get('store-damaged')).toBeGreaterThan(8);
});
