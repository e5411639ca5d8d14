import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { commitOnThreads } from '../../../test/ports/commit-threads.ts';
import { act, ask, failure, untilReal } from '../../../test/ports/harness.ts';
import type { OrderedStore } from '../../ports/store.ts';
import { LayerBatch, unpacked } from '../../storage/layer-writes.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { Run } from '../../storage/run.ts';
import { WriteTable } from '../../storage/write-table.ts';
import { NodeStores } from '../files/node-stores.ts';
import { overdue, Pacer } from '../process/pacer.ts';
import { sliceLimits } from '../process/slice-scheduler.ts';
import { writeFlush } from './flush.ts';
import type { OpenFile } from './open-file.ts';
import { RecordWriter } from './record-writer.ts';
import { StoreCopy } from './store-copy.ts';

const world = { until: untilReal };
const keyOf = (at: number, prefix = 1) => Uint8Array.of(prefix, at >> 16, at >> 8, at);

async function opened(root: string) {
  const raw = await ask<OrderedStore>(world, (then) => new NodeStores(root).open('kv', then));
  const store = new LayeredStore(raw);
  const spies = (['write', 'writePacked', 'keepForm'] as const).map((name) =>
    vi.spyOn(RecordWriter.prototype, name),
  );
  let index = store.mark()?.position.index ?? 0;
  /** Returns the number of writes that LMDB got. */
  const flush = async (): Promise<number> => {
    store.commit();
    for (const spy of spies) spy.mockClear();
    const mark = { position: { index: ++index, term: 1 }, state: new Uint8Array(0) };
    await act(world, (done) => store.flush(mark, done));
    return spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
  };
  return { raw, store, flush, close: () => act(world, (done) => store.close(done)) };
}

function folder(): string {
  const root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-flush-'));
  onTestFinished(() => {
    vi.restoreAllMocks();
    fs.rmSync(root, { recursive: true });
  });
  return root;
}

describe.each([
  ["in libuv's pool", () => {}],
  ['on an I/O thread', commitOnThreads],
])('%s', (_name, setUp) => {
  test('a flush that is due is one transaction, also the first of a store', async () => {
    setUp();
    const root = folder();
    const { store, flush, close } = await opened(root);
    let count = 0;
    for (const _ of [1, 2]) {
      for (; store.pressure() === 'little'; count++) {
        store.put(keyOf(count % 1_000), keyOf(count));
        store.append(keyOf(count, 9), new Uint8Array(200).fill(count));
      }
      store.remove(keyOf(count - 1, 9));
      expect(await flush()).toBe(1);
    }
    const rows = (of: LayeredStore) => Array.from(of.range({}), ({ value }) => value[0]).join();
    const before = rows(store);
    await close();
    const again = await opened(root);
    expect(rows(again.store)).toBe(before);
    expect(again.store.get(keyOf(count - 2, 9))).toEqual(new Uint8Array(200).fill(count - 2));
    expect(again.store.get(keyOf(count - 1, 9))).toBeUndefined();
    await again.close();
  });

  test('a flush beside a snapshot can remove large values that it has written', async () => {
    setUp();
    const { store, flush, close } = await opened(folder());
    let count = 0;
    const append = (values: number, valueBytes: number): void => {
      for (let left = values; left > 0; left--)
        store.append(keyOf(count++), new Uint8Array(valueBytes));
    };
    for (let left = 10; left > 0; left--) {
      append(1, 100);
      await flush();
    }
    const snapshot = store.snapshot();
    // These use up the free pages, and the snapshot keeps others from becoming free.
    for (let left = 10; left > 0; left--) {
      append(20, 3_000);
      await flush();
    }
    append(800, 7_000);
    for (let at = count - 800; at < count; at += 2) store.remove(keyOf(at));
    expect(await flush()).toBe(1);
    expect([...store.range({ from: keyOf(count - 800) })]).toHaveLength(400);
    snapshot.close();
    await close();
  });

  test('flushes during defragmentation stay packed, and the copy gets them all', async () => {
    setUp();
    const { store, flush, close } = await opened(folder());
    for (let at = 0; at < 200; at++) store.put(keyOf(at), new Uint8Array(100_000));
    await flush();
    let isShrinking = true;
    const shrunk = act(world, (done) => store.shrink(done)).finally(() => {
      isShrinking = false;
    });
    let count = 0;
    while (isShrinking) {
      for (const end = count + 100; count < end; count++)
        store.append(keyOf(count, 9), new Uint8Array(8_000).fill(count));
      await flush();
      expect(RecordWriter.prototype.writePacked).toHaveBeenCalled();
    }
    await shrunk;
    const stored = Array.from(store.range({ from: keyOf(0, 9) }), ({ value }) => value.at(-1));
    expect(stored).toEqual(Array.from({ length: count }, (_, at) => at % 256));
    await close();
  });

  test('an appended key is stored although a later one exists', async () => {
    setUp();
    const { raw, store, flush, close } = await opened(folder());
    store.put(keyOf(5), keyOf(5));
    await flush();
    for (const at of [4, 6]) store.append(keyOf(at), keyOf(at));
    await flush();
    expect([4, 5, 6].map((at) => raw.get(keyOf(at))?.[3])).toEqual([4, 5, 6]);
    await close();
  });

  test('a flush of many megabytes is written in slices', async () => {
    setUp();
    const { store, flush, close } = await opened(folder());
    for (let at = 0; at < 100; at++) store.put(keyOf(at), new Uint8Array(200_000).fill(at));
    expect(await flush()).toBeGreaterThan(10);
    expect(store.get(keyOf(99))?.at(-1)).toBe(99);
    await close();
  });
});

test('a flush is written in slices if its keys are scattered over many pages', async () => {
  commitOnThreads();
  const { store, flush, close } = await opened(folder());
  const write = (count: number, step: number): Promise<number> => {
    for (let at = 0; at < count; at++) store.put(keyOf(at * step), keyOf(step));
    return flush();
  };
  await write(260_000, 1);
  expect(await write(8_000, 2)).toBe(1);
  expect(await write(8_000, 32)).toBeGreaterThan(10);
  expect(store.get(keyOf(64))).toEqual(keyOf(32));
  await close();
});

/** On a busy machine, an overdue job would otherwise catch up with several slices per turn. */
function neverOverdue(): void {
  const [{ overdueAfterMs }, { afterMs }] = [sliceLimits, overdue];
  sliceLimits.overdueAfterMs = overdue.afterMs = Number.POSITIVE_INFINITY;
  onTestFinished(() => {
    sliceLimits.overdueAfterMs = overdueAfterMs;
    overdue.afterMs = afterMs;
  });
}

/** The largest share of the work that a single turn of the event loop did. */
async function shareOfOneTurn(running: Promise<unknown>, workSoFar: () => number): Promise<number> {
  let isRunning = true;
  const ended = running.finally(() => {
    isRunning = false;
  });
  let [before, most] = [0, 0];
  while (isRunning) {
    await nextTurn();
    most = Math.max(most, workSoFar() - before);
    before = workSoFar();
  }
  await ended;
  return most / workSoFar();
}

test('the pages of a large flush are estimated over several turns', async () => {
  neverOverdue();
  const run = new Run();
  for (let at = 0; at < 30_000; at++) run.add(keyOf(at), keyOf(at));
  const database = { getKeys: vi.fn(() => []) };
  const writer = { packedCountMax: Number.POSITIVE_INFINITY, writePacked: vi.fn() };
  const file = { database, writer } as unknown as OpenFile;
  const written = writeFlush(file, new LayerBatch([run]), () => false, new Pacer());
  expect(await shareOfOneTurn(written, () => database.getKeys.mock.calls.length)).toBeLessThan(0.6);
  expect(writer.writePacked).toHaveBeenCalledOnce();
});

test('a large flush is copied to the I/O thread over several turns, in one transaction', async () => {
  neverOverdue();
  commitOnThreads();
  const { store, flush, close } = await opened(folder());
  const count = 1_000;
  for (let at = 0; at < count; at++) store.append(keyOf(at), new Uint8Array(10_000).fill(at));
  const { mock } = vi.spyOn(Buffer.prototype, 'fill');
  const copiedBytes = () => (mock.contexts as Buffer[]).reduce((sum, to) => sum + to.length, 0);
  const flushed = flush();
  expect(await shareOfOneTurn(flushed, copiedBytes)).toBeLessThan(0.6);
  expect(await flushed).toBe(1);
  const stored = Array.from(store.range({}), ({ value }) => value.at(-1));
  expect(stored).toEqual(Array.from({ length: count }, (_, at) => at % 256));
  await close();
});

test('a flush during defragmentation is packed over several turns, before later writes', async () => {
  neverOverdue();
  commitOnThreads();
  const { raw, store, flush, close } = await opened(folder());
  for (let at = 0; at < 200; at++) store.put(keyOf(at, 2), new Uint8Array(100_000));
  await flush();
  const table = new WriteTable();
  for (let at = 0; at < 10_000; at++) table.set(keyOf(at), keyOf(1));
  const shrunk = act(world, (done) => raw.shrink!(done));
  await nextTurn();
  const { mock } = vi.spyOn(Run.prototype, 'add');
  const written = act(world, (done) => raw.writeLong!(new LayerBatch([table.snapshot()]), done));
  const later = act(world, (done) => raw.write([{ key: keyOf(7), value: keyOf(2) }], done));
  expect(await shareOfOneTurn(written, () => mock.calls.length)).toBeLessThan(0.6);
  await Promise.all([later, shrunk]);
  expect([7, 9_999].map((at) => raw.get(keyOf(at))?.[3])).toEqual([2, 1]);
  await close();
});

test('flushes wait once the defragmented copy has missed 64 MiB', async () => {
  commitOnThreads();
  const { raw, close } = await opened(folder());
  let resume = (): void => {};
  const { catchUp } = StoreCopy.prototype;
  const stalled = vi.spyOn(StoreCopy.prototype, 'catchUp');
  stalled.mockImplementationOnce(async function (this: StoreCopy, missed) {
    await new Promise<void>((resolve) => (resume = resolve));
    return catchUp.call(this, missed);
  });
  const shrunk = act(world, (done) => raw.shrink!(done));
  await untilReal(() => stalled.mock.calls.length > 0);
  const packs = vi.spyOn(LayerBatch.prototype, 'pack');
  const write14Mib = (value: number) => {
    const run = new Run();
    for (let at = 0; at < 14; at++) run.add(keyOf(at), new Uint8Array(2 ** 20).fill(value));
    return act(world, (done) => raw.writeLong!(new LayerBatch([run]), done));
  };
  for (const value of [1, 2, 3, 4, 5]) await write14Mib(value);
  const held = write14Mib(6);
  await nextTurn();
  expect(packs).toHaveBeenCalledTimes(5);
  resume();
  await Promise.all([held, shrunk]);
  expect(raw.get(keyOf(13))?.[0]).toBe(6);
  await close();
});

test('a flush that fails before it begins has stopped reading its batch', async () => {
  commitOnThreads();
  const { raw, close } = await opened(folder());
  const table = new WriteTable();
  for (let at = 0; at < 40_000; at++) table.set(keyOf(at), keyOf(1));
  const batch = new LayerBatch([table.snapshot()]);
  // The disk fills once a sliced batch is staged, so its recovery fails too.
  vi.restoreAllMocks();
  const { keepForm } = RecordWriter.prototype;
  const writes = vi.spyOn(RecordWriter.prototype, 'write');
  vi.spyOn(RecordWriter.prototype, 'keepForm').mockImplementation(async function (
    this: RecordWriter,
    ...args
  ) {
    await keepForm.apply(this, args);
    writes.mockRejectedValue(Object.assign(new Error('No space left on device'), { code: 28 }));
  });
  await failure(world, (done) => raw.writeLong!(unpacked(batch), done));

  const shrunk = failure(world, (done) => raw.shrink!(done));
  const { mock } = vi.spyOn(Run.prototype, 'add');
  const packedWhenDone = await new Promise((resolve) =>
    raw.writeLong!(batch, (error) => resolve([error?.code, mock.calls.length])),
  );
  expect(packedWhenDone).toEqual(['disk-full', 40_000]);
  await shrunk;
  await close();
});
