import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { commitOnThreads } from '../../test/ports/commit-threads.ts';
import { act, ask, untilReal } from '../../test/ports/harness.ts';
import { NodeStores } from '../platform/files/node-stores.ts';
import { RecordWriter } from '../platform/lmdb/record-writer.ts';
import type { Answer } from '../ports/callbacks.ts';
import type { Disk, Space } from '../ports/disk.ts';
import type { Ports } from '../ports/ports.ts';
import type { OrderedStore } from '../ports/store.ts';
import { withDiskBudget } from './budgeted-ports.ts';
import { LayeredStore } from './layered-store.ts';

const MIB = 2 ** 20;
const world = { until: untilReal };
/** They fill about 4,000 pages, or 16 MiB. */
const keyCount = 20_000;
const keyOf = (at: number) => Uint8Array.of(1, at >> 8, at);

/** A store on LMDB, whose budget leaves `freeBytes` once it holds all keys. */
async function filled(freeBytes: number) {
  commitOnThreads();
  const root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-budget-'));
  const fileBytes = () => fs.statSync(join(root, 'kv', 'data.mdb')).size;
  let store: LayeredStore;
  let disk: Disk;
  const open = async (bytesMax: number) => {
    const ports = {
      clock: { monotonicMs: () => 0, after: (_ms: number, run: () => void) => setImmediate(run) },
      disk: {
        size: (answer: Answer<number>) => answer(fileBytes()),
        space: (answer: Answer<Space>) => answer({ freeBytes: 2 ** 40, totalBytes: 2 ** 40 }),
      },
      stores: new NodeStores(root),
    };
    const { stores, disk: budgeted } = withDiskBudget(ports as unknown as Ports, bytesMax);
    disk = budgeted;
    store = new LayeredStore(await ask<OrderedStore>(world, (then) => stores.open('kv', then)));
  };
  const close = () => act(world, (done) => store.close(done));
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await close();
    fs.rmSync(root, { recursive: true });
  });
  let index = 0;
  /** Overwrites every `stride`th key and flushes. Returns the error's code. */
  const write = (stride: number) => {
    index++;
    for (let at = 0; at < keyCount; at += stride)
      store.put(keyOf(at), new Uint8Array(700).fill(index));
    store.commit();
    const mark = { position: { index, term: 1 }, state: new Uint8Array(0) };
    return new Promise((resolve) => store.flush(mark, (error) => resolve(error?.code)));
  };
  await open(Infinity);
  for (let at = 0; at < keyCount; at++) {
    store!.put(keyOf(at), new Uint8Array(700));
    if (at % 2_000 === 1_999) await write(keyCount);
  }
  await close();
  const bytesMax = fileBytes() + freeBytes;
  await open(bytesMax);
  const space = () => new Promise<Space>((resolve) => disk.space(resolve as Answer<Space>));
  return { store: store!, write, space, leftBytes: () => bytesMax - fileBytes() };
}

test('flushes beside a snapshot leave room for the log, and resume when it closes', async () => {
  const { store, write, leftBytes } = await filled(16 * MIB);
  const snapshot = store.snapshot();
  const codes: unknown[] = [];
  for (let left = 30; left > 0; left--) codes.push(await write(100));
  expect([codes[5], codes.at(-1)]).toEqual([undefined, 'disk-full']);
  expect(leftBytes()).toBeGreaterThan(3.5 * MIB);
  snapshot.close();
  for (let left = 10; left > 0; left--) expect(await write(100)).toBeUndefined();
  expect(leftBytes()).toBeGreaterThan(3.5 * MIB);

  // The next snapshot does not hold the pages that the first one has released.
  const next = store.snapshot();
  for (let left = 3; left > 0; left--) expect(await write(100)).toBeUndefined();
  next.close();
});

test('a flush that a snapshot has postponed is admitted, however it has grown', async () => {
  const { store, write } = await filled(4 * MIB);
  const snapshot = store.snapshot();
  expect([await write(20), await write(3)]).toEqual(['disk-full', 'disk-full']);
  snapshot.close();
  expect(await write(3)).toBeUndefined();
  expect(await write(1)).toBe('disk-full');
});

test.each([
  ['is one transaction if its copies fit', 64, 1],
  ['is written in slices if they may not', 12, 0],
])('a scattered flush %s', async (_, freeMib, packedWrites) => {
  const { write } = await filled(freeMib * MIB);
  const writePacked = vi.spyOn(RecordWriter.prototype, 'writePacked');
  expect(await write(5)).toBeUndefined();
  expect(writePacked).toHaveBeenCalledTimes(packedWrites);
});

test('the volume reports the space that it holds for a flush', async () => {
  const { write, space } = await filled(64 * MIB);
  const flushing = write(2);
  expect((await space()).flushingBytes).toBeGreaterThan(4 * MIB);
  expect(await flushing).toBeUndefined();
  expect((await space()).flushingBytes).toBe(0);
});
