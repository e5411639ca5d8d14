import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { act, ask, failure, untilReal } from '../../../test/ports/harness.ts';
import { assumeIdleHost } from '../../../test/runner/idle-host.ts';
import type { OrderedStore, StoreWrite } from '../../ports/store.ts';
import { NodeStores } from '../files/node-stores.ts';
import { loadLmdb, openDatabase } from './database.ts';
import { writeLongBatch } from './long-batch.ts';
import { OpenFile } from './open-file.ts';
import { RecordWriter } from './record-writer.ts';

await loadLmdb();

const world = { until: untilReal };
const count = 9_000;
const keyOf = (at: number): Uint8Array => Uint8Array.of(1, at >> 8, at);

let root: string;
beforeEach(() => {
  root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-long-'));
});
afterEach(() => fs.rmSync(root, { recursive: true }));

const open = (name: string): Promise<OrderedStore> =>
  ask(world, (answer) => new NodeStores(root).open(name, answer));
const close = (store: OrderedStore): Promise<void> => act(world, (done) => store.close(done));

/** Deletes every third key and gives the others batch-specific values, one larger than a chunk. */
function* recordsOf(number: number, began: () => void): Generator<StoreWrite, void> {
  for (let at = 0; at < count; at++) {
    if (at % 1_000 === 0) began();
    const length = at === 5_000 ? 300_000 : 50;
    const value = new Uint8Array(length).fill(number);
    yield { key: keyOf(at), value: (at + number) % 3 === 0 ? undefined : value };
  }
}

/** @param began called at intervals during the first pass over the batch */
function batchOf(number: number, began: () => void = () => {}): Iterable<StoreWrite> {
  let passes = 0;
  return { [Symbol.iterator]: () => recordsOf(number, passes++ === 0 ? began : () => {}) };
}

const shown = (records: Iterable<StoreWrite>): string =>
  Array.from(records, ({ key, value }) => value && `${key} ${value.length} ${value[0]}`)
    .filter((each) => each !== undefined)
    .join('\n');

test('a write batch that spans several LMDB transactions is atomic wherever the process crashes', async () => {
  fs.mkdirSync(join(root, 'kv'));
  const file = new OpenFile(openDatabase(join(root, 'kv')), 'kv');
  await file.writer.write([...batchOf(1)]);
  let copies = 0;
  // Copies the store as a crash would leave it. No write is in flight at these points.
  const copy = (): false => {
    fs.mkdirSync(join(root, `${copies}`));
    fs.copyFileSync(join(root, 'kv/data.mdb'), join(root, `${copies++}`, 'data.mdb'));
    return false;
  };
  await writeLongBatch(file, batchOf(2, copy), copy);
  copy();
  await file.close();
  const found: string[] = [];
  for (let at = 0; at < copies; at++) {
    for (const life of ['first', 'second']) {
      const store = await open(`${at}`);
      const records = shown(store.range({}));
      if (life === 'first') found.push(records);
      else expect(records === found.at(-1)).toBe(true);
      await close(store);
    }
  }
  const states = [shown(batchOf(1)), shown(batchOf(2))];
  const names = found.map((records) => states.indexOf(records));
  expect(names.join('')).toMatch(/^0{9,}1{4,}$/);
});

test('writes requested during a multi-transaction batch are applied after it', async () => {
  const store = await open('kv');
  await act(world, (done) => store.writeLong!(batchOf(1), done));
  expect(shown(store.range({})) === shown(batchOf(1))).toBe(true);
  const long = act(world, (done) => store.writeLong!(batchOf(2), done));
  const cleared = act(world, (done) => store.clear(done));
  const last = { key: keyOf(3), value: Uint8Array.of(7) };
  const written = act(world, (done) => store.write([last], done));
  await Promise.all([long, cleared, written]);
  expect(shown(store.range({}))).toBe(shown([last]));
  await close(store);
});

test('a multi-transaction batch whose source throws leaves none of its records in the store', async () => {
  const store = await open('kv');
  function* broken(): Generator<StoreWrite, void> {
    yield* batchOf(1);
    throw Object.assign(new Error('no room'), { code: 'ENOSPC' });
  }
  const code = await failure(world, (done) => store.writeLong!(broken(), done));
  expect(code).toBe('disk-full');
  const last = { key: keyOf(3), value: Uint8Array.of(7) };
  await act(world, (done) => store.write([last], done));
  expect(shown(store.range({}))).toBe(shown([last]));
  await close(store);
});

test('a multi-transaction batch is written 250 records at a time, and the next write completes it after a disk-full error', async () => {
  const store = await open('kv');
  const { write } = RecordWriter.prototype;
  const sizes: number[] = [];
  const writing = vi.spyOn(RecordWriter.prototype, 'write').mockImplementation(function (
    this: RecordWriter,
    batch,
  ) {
    if (sizes.push(batch.length) !== 7) return write.call(this, batch);
    return Promise.reject(Object.assign(new Error('no room'), { code: 'ENOSPC' }));
  });
  const code = await failure(world, (done) => store.writeLong!(batchOf(1), done));
  writing.mockRestore();
  expect([code, Math.max(...sizes)]).toEqual(['disk-full', 250]);
  await act(world, (done) => store.write([], done));
  expect(shown(store.range({})) === shown(batchOf(1))).toBe(true);
  await close(store);
});

test('a multi-transaction batch reads a bounded number of small records per event loop turn', async () => {
  assumeIdleHost();
  const store = await open('kv');
  const taken = { inTurn: 0, most: 0 };
  function* counted(): Generator<StoreWrite, void> {
    for (const record of batchOf(1)) {
      if (taken.inTurn++ === 0) setImmediate(() => Object.assign(taken, { inTurn: 0 }));
      taken.most = Math.max(taken.most, taken.inTurn);
      yield record;
    }
  }
  await act(world, (done) => store.writeLong!(counted(), done));
  expect(shown(store.range({})) === shown(batchOf(1))).toBe(true);
  await close(store);
  // Writing one chunk can complete within an event loop turn, so that turn may build two chunks.
  expect(taken.most).toBeLessThanOrEqual(1_001);
});

test('a multi-transaction batch that is interrupted by close() is complete after reopening', async () => {
  let store = await open('kv');
  const written = act(world, (done) => store.writeLong!(batchOf(1), done));
  await close(store);
  await written;
  store = await open('kv');
  expect(shown(store.range({})) === shown(batchOf(1))).toBe(true);
  await close(store);
});

test('a multi-transaction batch that cannot resume on a full disk completes at the next startup', async () => {
  const store = await open('kv');
  const written = act(world, (done) => store.writeLong!(batchOf(1), done));
  await close(store);
  await written;
  const noRoom = Object.assign(new Error('no room'), { code: 'ENOSPC' });
  const writing = vi.spyOn(RecordWriter.prototype, 'write').mockRejectedValueOnce(noRoom);
  const code = await failure(world, (end) => new NodeStores(root).open('kv', end));
  writing.mockRestore();
  expect(code).toBe('disk-full');
  const again = await open('kv');
  expect(shown(again.range({})) === shown(batchOf(1))).toBe(true);
  await close(again);
});

test.each<[string, (store: OrderedStore) => Promise<void>]>([
  ['close()', close],
  [
    'another write',
    (store) => act(world, (done) => store.write([], done)).then(() => close(store)),
  ],
])('a multi-transaction batch stops pausing once %s waits for it', async (_, wait) => {
  const store = await open('kv');
  let waiting: Promise<void> | undefined;
  let pauses = 0;
  const mayPause = (): boolean => {
    if (++pauses === 3) waiting = wait(store);
    return true;
  };
  await act(world, (done) => store.writeLong!(batchOf(1), done, mayPause));
  await waiting;
  expect(pauses).toBe(3);
});
