/** A restore reuses its buffers, but only those that nothing refers to any more. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ByteSlab } from '../../../src/base/byte-slab.ts';
import { xxhash32Of } from '../../../src/base/xxhash32.ts';
import { NodeStores } from '../../../src/platform/files/node-stores.ts';
import type { OrderedStore, StoreView } from '../../../src/ports/store.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { StateRestore, streamState } from '../../../src/storage/state-stream.ts';
import { act, ask, untilReal } from '../../ports/harness.ts';

const world = { until: untilReal };
const inMemory = () => new LayeredStore(new MemoryOrderedStore(setImmediate));
const sums = (view: StoreView): string[] =>
  Array.from(view.range({}), ({ key, value }) => `${key} ${xxhash32Of(value)}`);

async function onDisk(): Promise<LayeredStore> {
  const root = mkdtempSync(join(tmpdir(), 'quorate-restore-'));
  const store = await ask<OrderedStore>(world, (answer) => new NodeStores(root).open('kv', answer));
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await act(world, (done) => store.close(done));
    rmSync(root, { recursive: true });
  });
  return new LayeredStore(store);
}

function filled(count = 4_000, valueBytes = 2_000): LayeredStore {
  const store = inMemory();
  for (let at = 0; at < count; at++)
    store.put(Uint8Array.of(1, at >> 8, at), new Uint8Array(valueBytes).fill(at % 251));
  store.commit();
  return store;
}

async function copy(source: LayeredStore, target: LayeredStore, midway = (): void => {}) {
  const restore = new StateRestore(target);
  let chunks = 0;
  for (const chunk of { [Symbol.iterator]: () => streamState(source, true) }) {
    restore.borrowedChunk(chunk);
    chunk.fill(0);
    await act(world, (done) => restore.drain(done));
    if (++chunks === 20) midway();
  }
  restore.finish();
}

test('a restore to disk allocates memory for one batch, not for the whole state', async () => {
  const [source, target] = [filled(), await onDisk()];
  const put = vi.spyOn(target, 'put');
  const take = vi.spyOn(ByteSlab.prototype, 'take');
  await copy(source, target);
  const buffers = new Set(put.mock.calls.map(([, value]) => value.buffer));
  const sizes = [...buffers].map(({ byteLength }) => byteLength).concat(take.mock.calls.flat());
  expect(sizes.reduce((sum, bytes) => sum + bytes)).toBeLessThan(2 ** 21);
  expect(sums(target)).toEqual(sums(source));
});

test.each([
  ['a store that keeps the buffers', inMemory, () => filled()],
  ['values that span several batches', onDisk, () => filled(3, 3_000_000)],
])('a restore is exact with %s', async (_, open, fill) => {
  const [source, target] = [fill(), await open()];
  await copy(source, target);
  expect(sums(target)).toEqual(sums(source));
});

test('a restore is exact during defragmentation', async () => {
  const [source, target] = [filled(), await onDisk()];
  let shrunk: Promise<void> | undefined;
  await copy(source, target, () => {
    shrunk = act(world, (done) => target.shrink(done));
  });
  await shrunk;
  expect(sums(target)).toEqual(sums(source));
});

test('a snapshot taken during a restore does not change', async () => {
  const target = await onDisk();
  const taken: [StoreView, string[]][] = [];
  await copy(filled(), target, () => {
    const snapshot = target.snapshot();
    onTestFinished(() => snapshot.close());
    taken.push([snapshot, sums(snapshot)]);
  });
  expect(sums(taken[0]![0])).toEqual(taken[0]![1]);
});
