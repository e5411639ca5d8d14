/** The disk, LMDB, the directory bucket and name resolution, as a store's worker thread runs them. */
import { execFileSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { DirectoryBucket } from '../../../src/platform/bucket/directory-bucket.ts';
import { NodeDisk } from '../../../src/platform/files/node-disk.ts';
import { NodeStores } from '../../../src/platform/files/node-stores.ts';
import { CallBoard } from '../../../src/platform/io/call-board.ts';
import { type IoCall, type IoThread, scratchBytes } from '../../../src/platform/io/io-threads.ts';
import { ioThreadsOf, systemOn } from '../../../src/platform/io/leave-pool.ts';
import { replaceSystem } from '../../../src/platform/io/system.ts';
import { threadFiles } from '../../../src/platform/io/thread-files.ts';
import { lookupWithFallback, type NameSources } from '../../../src/platform/net/fallback-lookup.ts';
import type { OrderedStore } from '../../../src/ports/store.ts';
import { bucketSuite } from '../../cluster/rigs/bucket-suite.ts';
import { diskSuite } from '../../ports/disk-suite.ts';
import { act, ask, failure, untilReal } from '../../ports/harness.ts';
import { storeSuite } from '../../ports/store-suite.ts';

const board = new CallBoard();
const threads = ioThreadsOf(board);
const system = systemOn(threads);
replaceSystem(system);

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-io-'));
const folder = () => fs.mkdtempSync(join(root, 'case-'));
const world = { until: untilReal };
afterAll(async () => {
  await Promise.all(Object.values(threads).map((each) => each.close()));
  fs.rmSync(root, { recursive: true });
});

const harness = <Port>(port: Port) => ({ port, ...world, close: async () => {} });
diskSuite('on I/O threads', async () => harness(new NodeDisk(folder())));
storeSuite('on I/O threads', async () => harness(new NodeStores(folder())));
bucketSuite('on I/O threads', () => DirectoryBucket.open(folder()));

test('a listing takes few calls, and still leaves out a damaged object', async () => {
  const directory = folder();
  const bucket = await DirectoryBucket.open(directory);
  const keys = Array.from({ length: 100 }, (_, at) => String(100 + at));
  const versions = await Promise.all(
    keys.map((key) => bucket.swap(key, Uint8Array.of(1), undefined)),
  );
  const run = vi.spyOn(threads.outside, 'run');
  onTestFinished(() => run.mockRestore());
  expect(await bucket.list('')).toEqual(keys);
  // Each takes a turn of the event loop, and a flush can wait for a listing.
  expect(run.mock.calls.length).toBeLessThan(20);
  // Far enough apart to be checked in separate calls.
  const contentOf = (at: number) =>
    join(directory, `${keys[at]}@versions`, versions[at]!, versions[at]!);
  fs.rmSync(contentOf(10));
  fs.rmSync(contentOf(50));
  fs.symlinkSync('missing', contentOf(50));
  fs.cpSync(join(directory, '191@versions'), join(directory, '190@versions'), { recursive: true });
  const damaged = ['110', '150', '190'];
  expect(await bucket.list('')).toEqual(keys.filter((key) => !damaged.includes(key)));
});

test('the first commit opens no file, and may be larger than the shared memory', async () => {
  const store = await ask<OrderedStore>(world, (then) => new NodeStores(folder()).open('kv', then));
  const run = vi.spyOn(threads.data, 'run');
  onTestFinished(() => run.mockRestore());
  const value = new Uint8Array(scratchBytes + 1).fill(7);
  await act(world, (done) => store.write([{ key: Uint8Array.of(1), value }], done));
  expect(run.mock.calls.map(([{ name }]) => name)).toEqual(['commit']);
  expect(Buffer.compare(store.get(Uint8Array.of(1))!, value)).toBe(0);
  await act(world, (done) => store.close(done));
});

test('a store does not open if its file is replaced before the I/O thread has it', async () => {
  const directory = folder();
  const file = join(directory, 'kv/data.mdb');
  const library = system.commitThreads!.lmdbPath();
  const lmdbPath = vi.spyOn(system.commitThreads!, 'lmdbPath').mockImplementation(() => {
    fs.copyFileSync(file, `${file}.copy`);
    fs.renameSync(`${file}.copy`, file);
    return library;
  });
  onTestFinished(() => lmdbPath.mockRestore());
  const stores = new NodeStores(directory);
  expect(await failure(world, (then) => stores.open('kv', then))).toBe('disk-failed');
});

test('a thread that cannot start fails the call, and names the limits', async () => {
  const { outside } = ioThreadsOf(new CallBoard());
  onTestFinished(() => outside.close());
  // Node rejects this flag for a worker.
  const execArgv = vi.spyOn(process, 'execArgv', 'get').mockReturnValue(['--allow-nothing']);
  onTestFinished(() => execArgv.mockRestore());
  const calling = threadFiles(outside).promises.stat(root);
  await expect(calling).rejects.toThrow(/could not start an I\/O thread .* threads and open files/);
});

test('a call keeps its thread while it writes its bytes, and fails if that does', async () => {
  const { data } = ioThreadsOf(new CallBoard());
  onTestFinished(() => data.close());
  const call = (more: Partial<IoCall>) =>
    new Promise<{ error: Error | null; thread: IoThread }>((resolve) => {
      const done: IoCall['done'] = (error, _value, _bytes, thread) => resolve({ error, thread });
      data.run({ name: 'mkdir', args: [folder(), { recursive: true }], ...more, done });
    });
  const { thread } = await call({});
  const events: string[] = [];
  const fillAndFail = async () => {
    await sleep(20);
    events.push('first');
    throw new Error('no bytes');
  };
  const [first, second] = await Promise.all([
    call({ thread, fill: fillAndFail }),
    call({ thread, fill: () => void events.push('second') }),
  ]);
  expect(events).toEqual(['first', 'second']);
  expect(first.error?.message).toBe('no bytes');
  expect(second.error).toBeNull();
});

test('a run of writes goes on after one that fails, a large one and another call', async () => {
  const path = join(folder(), 'file');
  const file = await system.fs.promises.open(path, 'w');
  const readOnly = await system.fs.promises.open(path, 'r');
  const large = new Uint8Array(scratchBytes + 1).fill(9);
  const far = 2 ** 32;
  for (const byte of [1, 2, 3]) await file.writeFile(Uint8Array.of(byte));
  const failed = { code: 'EBADF', syscall: 'write', message: expect.stringContaining('EBADF') };
  await expect(readOnly.write(large, 0, 1, 0)).rejects.toMatchObject(failed);
  expect(await file.write(Uint8Array.of(4, 5), 0, 2, 3)).toEqual({ bytesWritten: 2 });
  expect(await file.write(large, 0, large.length, 5)).toEqual({ bytesWritten: large.length });
  await file.write(Uint8Array.of(6), 0, 1, far);
  expect((await file.stat()).size).toBe(far + 1);
  const start = new Uint8Array(6);
  await readOnly.read(start, 0, start.length, 0);
  expect([...start]).toEqual([1, 2, 3, 4, 5, 9]);
  await Promise.all([file.close(), readOnly.close()]);
});

test('calls that hang hold up neither other calls nor the closing of a file', async (context) => {
  context.skip(process.platform === 'win32', 'Windows has no named pipes in its file system');
  const directory = folder();
  const { promises } = system.fs;
  const file = await promises.open(join(directory, 'file'), 'w');
  const pipe = join(directory, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const hung = [1, 2, 3].map(() => promises.open(pipe, 'r'));
  onTestFinished(async () => {
    const writer = fs.openSync(pipe, 'w');
    for (const handle of await Promise.all(hung)) await handle.close();
    fs.closeSync(writer);
    await expect.poll(isStillRunning).toBe(false);
  });
  expect(await promises.readdir(directory)).toEqual(['file', 'pipe']);
  const isStillRunning = board.watch();
  await file.close();
  expect(isStillRunning()).toBe(true);
});

test('a thread that stood in for a stuck one gets no calls afterwards', async (context) => {
  context.skip(process.platform === 'win32', 'Windows has no named pipes in its file system');
  const { outside } = ioThreadsOf(new CallBoard());
  onTestFinished(() => outside.close());
  const threadOf = (name: string, ...args: unknown[]) =>
    new Promise((done) => outside.run({ name, args, done: (...result) => done(result[3]) }));
  const pipe = join(folder(), 'pipe');
  execFileSync('mkfifo', [pipe]);
  const hung = threadOf('readFile', pipe);
  const spare = await threadOf('access', pipe);
  fs.writeFileSync(pipe, '');
  const first = await hung;
  expect(spare).not.toBe(first);
  // On a slow machine, any call could count as stuck.
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => clock.mockRestore());
  const used = await Promise.all([1, 2, 3].map(() => threadOf('access', pipe)));
  expect(used.filter((thread) => thread !== first)).toEqual([]);
});

describe('while the system resolver is late', () => {
  /** Answers A queries for the given names. */
  async function nameServer(known: Record<string, number[]>): Promise<string> {
    const socket = createSocket('udp4');
    socket.on('message', (query, { port, address }) => {
      const end = query.indexOf(0, 12);
      const name = query.toString('latin1', 13, end).replace(/[^\w-]/g, '.');
      const found = query.readUInt16BE(end + 1) === 1 ? known[name] : undefined;
      const head = [0x81, name in known ? 0x80 : 0x83, 0, 1, 0, found ? 1 : 0, 0, 0, 0, 0];
      const record = found ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...found] : [];
      const reply = [...query.subarray(0, 2), ...head, ...query.subarray(12, end + 5), ...record];
      socket.send(Buffer.from(reply), port, address);
    });
    await once(socket.bind(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void socket.close());
    return `127.0.0.1:${socket.address().port}`;
  }

  async function resolver() {
    const [hostsFile, resolverFile] = [join(folder(), 'hosts'), join(folder(), 'resolv.conf')];
    fs.writeFileSync(hostsFile, '# 127.0.0.9 peer\r\n127.0.0.2\tother Peer # note\r\n');
    fs.writeFileSync(resolverFile, 'search a.test b.test\noptions ndots:2\n');
    const known = { 'shop.x.b.test': [127, 0, 0, 3], 'shop.x': [127, 0, 0, 4] };
    const asked: Parameters<NameSources['system']>[2][] = [];
    const lookup = lookupWithFallback({
      ...{ hostsFile, resolverFile, servers: [await nameServer(known)] },
      system: (_host, _options, found) => void asked.push(found),
    });
    const resolve = (host: string) =>
      new Promise((done) => lookup(host, {}, (error, address) => done(error?.code ?? address)));
    return { resolve, asked };
  }

  test('names come from the hosts file, and from DNS with the search list', async () => {
    const { resolve, asked } = await resolver();
    const found = await Promise.all(['PEER', 'shop.x', 'shop.x.', 'shop.x.'].map(resolve));
    expect(found).toEqual(['127.0.0.2', '127.0.0.3', '127.0.0.4', '127.0.0.4']);
    expect(asked).toHaveLength(3);
  });

  test('a name that only it knows keeps its last address, until it says otherwise', async () => {
    const { resolve, asked } = await resolver();
    const first = resolve('printer');
    asked.pop()!(null, [{ address: '127.0.0.5', family: 4 }]);
    expect([await first, await resolve('printer')]).toEqual(['127.0.0.5', '127.0.0.5']);
    const gone = resolve('printer');
    asked.pop()!(Object.assign(new Error('gone'), { code: 'ENOTFOUND' }), []);
    expect(await gone).toBe('ENOTFOUND');
  });
});
