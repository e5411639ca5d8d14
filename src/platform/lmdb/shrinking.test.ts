/** Rewriting a store's file while the store is in use. */
import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { act, ask, failure, untilReal } from '../../../test/ports/harness.ts';
import { useWindowsProfile } from '../../../test/ports/windows-profile.ts';
import { expectMode, isWindows } from '../../../test/processes/windows.ts';
import type { Done } from '../../ports/callbacks.ts';
import type { OrderedStore, StoreWrite } from '../../ports/store.ts';
import { NodeStores } from '../files/node-stores.ts';

const world = { until: untilReal };
const keyOf = (number: number): Uint8Array => Uint8Array.of(1, number >> 8, number);
const filled = (number: number): Uint8Array => new Uint8Array(2_000).fill(number);
const count = 2_000;
const records = Array.from({ length: count }, (_, at) => ({ key: keyOf(at), value: filled(at) }));

let root: string;
let store: OrderedStore;
const open = (): Promise<OrderedStore> =>
  ask(world, (answer) => new NodeStores(root).open('kv', answer));
const close = (): Promise<void> => act(world, (done) => store.close(done));
const write = (batch: readonly StoreWrite[]): Promise<void> =>
  act(world, (done) => store.write(batch, done));
const shrink = (done: Done): void => store.shrink!(done);
const fileBytes = (): number => fs.statSync(join(root, 'kv', 'data.mdb')).size;
const keysOf = (view: Pick<OrderedStore, 'range'>): number[] =>
  [...view.range({})].map(({ key, value }) => {
    const number = key[1]! * 256 + key[2]!;
    expect(Buffer.compare(value, filled(number))).toBe(0);
    return number;
  });

/** A store that was filled and then reduced to its first ten records. */
beforeEach(async () => {
  root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-store-'));
  store = await open();
  await write(records);
});
afterEach(() => {
  vi.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});
const empty = (): Promise<void> =>
  write(records.slice(10).map(({ key }) => ({ key, value: undefined })));
const left = Array.from({ length: 10 }, (_, at) => at);

/** Returns once the copy has started, before it can finish. */
async function copying(): Promise<void> {
  await new Promise(setImmediate);
  expect(fs.existsSync(join(root, 'kv', 'copy', 'data.mdb'))).toBe(true);
}

test('shrinking makes the database file smaller while reads and writes continue', async () => {
  // On Windows an open snapshot delays the replacement; a test below covers that.
  const before = isWindows ? undefined : store.snapshot();
  await empty();
  const fullBytes = fileBytes();
  expect(fullBytes).toBeGreaterThan(count * 2_000);
  let shrunk = false;
  const ended = act(world, shrink).finally(() => {
    shrunk = true;
  });
  // Concurrent calls complete together.
  const other = act(world, shrink);
  let last = 100;
  while (!shrunk) {
    if (last < count - 1) last++;
    await write([records[last]!, { key: keyOf(last - 1), value: undefined }]);
    expect(store.get(keyOf(last))).toEqual(filled(last));
  }
  await Promise.all([ended, other]);
  expect(fileBytes()).toBeLessThan(fullBytes / 20);
  expect(keysOf(store)).toEqual([...left, last]);
  if (before !== undefined) expect(keysOf(before)).toHaveLength(count);
  before?.close();
  // Shrinking can be repeated, and the result survives a restart.
  await write(records);
  await empty();
  await act(world, shrink);
  await write([{ key: keyOf(9), value: undefined }]);
  await close();
  expect(fileBytes()).toBeLessThan(fullBytes / 20);
  expect(fs.readdirSync(join(root, 'kv')).sort()).toEqual(['data.mdb', 'lock.mdb']);
  expectMode(join(root, 'kv', 'data.mdb'), 0o600);
  store = await open();
  expect(keysOf(store)).toEqual(left.slice(0, 9));
  await close();
});

test('shrinks a mostly empty store even on a nearly full volume', async () => {
  await empty();
  const fullBytes = fileBytes();
  vi.spyOn(fs, 'statfsSync').mockReturnValue({
    bavail: 256,
    bfree: 256,
    bsize: 4096,
    blocks: 1e5,
  } as fs.StatsFs);
  await act(world, shrink);
  expect(fileBytes()).toBeLessThan(fullBytes / 4);
  await close();
});

test.runIf(process.geteuid)(
  'only root shrinks into the blocks that are kept for root',
  async () => {
    await empty();
    const fullBytes = fileBytes();
    const volume = { bavail: 0, bfree: 256, bsize: 4096, blocks: 1e5 };
    vi.spyOn(fs, 'statfsSync').mockReturnValue(volume as fs.StatsFs);
    const user = vi.spyOn(process as { geteuid(): number }, 'geteuid').mockReturnValue(1000);
    expect(await failure(world, shrink)).toBe('disk-full');
    user.mockReturnValue(0);
    await act(world, shrink);
    expect(fileBytes()).toBeLessThan(fullBytes / 4);
    await close();
  },
);

test.runIf(process.platform === 'linux')('the space is free once shrinking ends', async () => {
  await empty();
  const { ino, dev } = fs.statSync(join(root, 'kv', 'data.mdb'));
  const isOpen = (): boolean =>
    fs
      .readdirSync('/proc/self/fd')
      .map((fd) => fs.statSync(`/proc/self/fd/${fd}`, { throwIfNoEntry: false }))
      .some((each) => each?.ino === ino && each.dev === dev);
  const openFile = fs.promises.open;
  // Freeing a large file takes a while.
  vi.spyOn(fs.promises, 'open').mockImplementation(async (...args) => {
    const handle = await openFile(...args);
    const { close } = handle;
    if ((await handle.stat()).ino === ino) handle.close = () => sleep(200).then(close);
    return handle;
  });
  expect(isOpen()).toBe(true);
  await act(world, shrink);
  expect(isOpen()).toBe(false);
  await close();
});

test('shrinking does not bring back records that were cleared meanwhile', async () => {
  await empty();
  const ended = act(world, shrink);
  await copying();
  await act(world, (done) => store.clear(done));
  await write([records[5]!]);
  await ended;
  expect(keysOf(store)).toEqual([5]);
  await act(world, (done) => store.clear(done));
  await act(world, shrink);
  expect(keysOf(store)).toEqual([]);
  await write([records[6]!]);
  await close();
  store = await open();
  expect(keysOf(store)).toEqual([6]);
  await close();
});

test('a failed or aborted shrink leaves the store unchanged', async () => {
  await empty();
  const renaming = vi.spyOn(fs, 'renameSync').mockImplementationOnce(() => {
    throw Object.assign(new Error('no'), { code: 'EROFS' });
  });
  expect(await failure(world, shrink)).toBe('permission-denied');
  expect(renaming).toHaveBeenCalledOnce();
  vi.spyOn(fs, 'statfsSync').mockReturnValueOnce({
    bavail: 9,
    bfree: 9,
    bsize: 9,
    blocks: 9e9,
  } as fs.StatsFs);
  expect(await failure(world, shrink)).toBe('disk-full');
  await write([records[500]!]);
  // The member closes during the copy.
  const ended = failure(world, shrink);
  const late = write([records[501]!]);
  await close();
  expect(await ended).toBe('closing');
  await late;
  // A partial copy left by a crash is discarded.
  fs.mkdirSync(join(root, 'kv', 'copy'));
  fs.writeFileSync(join(root, 'kv', 'copy', 'data.mdb'), 'half');
  store = await open();
  expect(fs.existsSync(join(root, 'kv', 'copy'))).toBe(false);
  expect(keysOf(store)).toEqual([...left, 500, 501]);
  await close();
});

test('a crash at any stage of shrinking preserves all writes', async () => {
  await empty();
  const crashes: { readonly at: string; readonly keys: readonly number[] }[] = [];
  const crash = (): void => {
    const at = join(root, `crash-${crashes.length}`);
    fs.cpSync(join(root, 'kv'), join(at, 'kv'), { recursive: true });
    crashes.push({ at, keys: keysOf(store) });
  };
  const rename = fs.renameSync;
  vi.spyOn(fs, 'renameSync').mockImplementation((from, to) => {
    crash();
    rename(from, to);
    crash();
  });
  const ended = act(world, shrink);
  await copying();
  crash();
  await write([records[70]!]);
  await ended;
  await write([records[71]!]);
  crash();
  await close();
  expect(crashes).toHaveLength(4);
  for (const { at, keys } of crashes) {
    store = await ask(world, (answer) => new NodeStores(at).open('kv', answer));
    expect(keysOf(store)).toEqual(keys);
    expect(fs.existsSync(join(at, 'kv', 'copy'))).toBe(false);
    await close();
  }
});

/** Makes renames of open files fail, as on Windows. The first `busy` renames always fail. */
function imitateWindows(busy: number): void {
  useWindowsProfile({ renameRetryMsMax: 100 });
  const rename = fs.renameSync;
  let attempts = 0;
  vi.spyOn(fs, 'renameSync').mockImplementation((from, to) => {
    const mapped = process.platform === 'linux' ? fs.readFileSync('/proc/self/maps', 'utf8') : '';
    if (++attempts <= busy || [from, to].some((file) => mapped.includes(String(file)))) {
      throw Object.assign(new Error('in use'), { code: 'EPERM' });
    }
    rename(from, to);
  });
}

test('on Windows, shrinking waits for open snapshots while reads and writes continue', async () => {
  imitateWindows(1);
  const before = store.snapshot();
  await empty();
  const fullBytes = fileBytes();
  let shrunk = false;
  const ended = act(world, shrink).finally(() => {
    shrunk = true;
  });
  for (let round = 0; round < 20; round++) await write([records[10]!]);
  expect(keysOf(before)).toHaveLength(count);
  expect(shrunk).toBe(false);
  before.close();
  while (!shrunk) {
    expect(keysOf(store)).toEqual([...left, 10]);
    await new Promise(setImmediate);
  }
  await ended;
  expect(fileBytes()).toBeLessThan(fullBytes / 5);
  await write([records[11]!]);
  await close();
  store = await open();
  expect(keysOf(store)).toEqual([...left, 10, 11]);
  await close();
});

test('on Windows the store stays usable if another program keeps its file open', async () => {
  imitateWindows(Number.POSITIVE_INFINITY);
  await empty();
  expect(await failure(world, shrink)).toBe('permission-denied');
  await write([records[10]!]);
  expect(keysOf(store)).toEqual([...left, 10]);
  await close();
});

test.skipIf(isWindows)('the replaced file is freed by an asynchronous close', async () => {
  const opened = vi.spyOn(fs.promises, 'open');
  const snapshot = store.snapshot();
  await act(world, shrink);
  const at = opened.mock.calls.findIndex(([path]) => path === join(root, 'kv', 'data.mdb'));
  const handle: fs.promises.FileHandle = await opened.mock.results[at]!.value;
  expect((await handle.stat()).nlink).toBe(0);
  snapshot.close();
  await close();
  expect(handle.fd).toBe(-1);
});
