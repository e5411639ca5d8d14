/** `close()` leaves no file open, whatever was in progress, and child processes inherit none. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { machine, map, openMember } from '../../../src/index.ts';
import { openKv } from '../../../src/kv/open-kv.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { nodePorts } from '../../../src/platform/node-ports.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { openServer, readServerSettings } from '../../../src/server.ts';
import { put } from '../../mvcc/requests.ts';
import { freePorts } from '../../processes/ports.ts';

// A worker thread needs the built package.
const built = pathToFileURL(path.resolve(import.meta.dirname, '../../../dist/src/store.js')).href;
const { openStore }: typeof import('../../../src/store.ts') = await import(built);

let dataDir = '';
beforeEach((context) => {
  context.skip(process.platform !== 'linux', 'needs /proc');
  dataDir = mkdtempSync(path.join(tmpdir(), 'quorate-closing-'));
  return () => rmSync(dataDir, { recursive: true, force: true });
});

function openFiles(): string[] {
  return readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      const target = readlinkSync(`/proc/self/fd/${descriptor}`);
      return target.startsWith(dataDir) ? [target] : [];
    } catch {
      // Closed since the listing.
      return [];
    }
  });
}

function inheritedFiles(): string[] {
  const listing = execFileSync('ls', ['-l', '/proc/self/fd/'], { encoding: 'utf8' });
  return listing.split('\n').filter((line) => line.includes(dataDir));
}

async function openService() {
  const ports = nodePorts({ dataDir, logger });
  const member = await openMemberOn(ports, { name: 'a', dataDir, requestTimeoutMs: 60_000 });
  onTestFinished(() => member.close());
  return { member, opening: openKv({ member, ports, logger, electionTimeoutMs: 1000 }) };
}

test.for([false, true])(
  'close() leaves no file open after a bulk write or during a backup, thread: %s',
  async (thread) => {
    const options = { name: 'a', dataDir, logger, thread, timeoutMs: 60_000 };
    const items = Array.from({ length: 10_000 }, (_, at) => ({
      value: `${at}`,
      delayMs: 1e8 + at,
    }));
    for (let round = 0; round < 3; round++) {
      const store = await openStore(options);
      onTestFinished(() => store.close());
      expect(await store.queue('q').size()).toBe(round * 2 * items.length);
      expect(inheritedFiles()).toEqual([]);
      await store.queue('q').pushMany(items);
      await store.queue('q').pushMany(items);
      if (round === 1) await store.backup()[Symbol.asyncIterator]().next();
      await store.close();
      expect(openFiles()).toEqual([]);
    }
  },
);

test('close() leaves no file open when called while the key-value store is opening', async () => {
  const { member, opening } = await openService();
  const failed = expect(opening).rejects.toMatchObject({ code: 'closing' });
  await member.close();
  expect(openFiles()).toEqual([]);
  await failed;
  expect(openFiles()).toEqual([]);
});

test('close() leaves no file open when called while an on-disk state machine is opening', async () => {
  const onDisk = machine({
    state: { items: map<string, string>({ on: 'disk' }) },
    commands: { add: ({ items }, key: string) => void items.set(key, '') },
  });
  const member = await openMember({ name: 'a', dataDir, logger });
  const failed = expect(member.group('g', onDisk)).rejects.toMatchObject({ code: 'closing' });
  await member.close();
  expect(openFiles()).toEqual([]);
  await failed;
  expect(openFiles()).toEqual([]);
});

test('close() during a defragmentation leaves no file open, and child processes inherit none', async () => {
  const { member, opening } = await openService();
  const kv = await opening;
  for (let at = 0; at < 20; at++) await kv.put(put(`${at}`, 'x'.repeat(200_000)));
  await kv.defragment();
  expect(inheritedFiles()).toEqual([]);
  let isDone = false;
  const second = Promise.allSettled([kv.defragment()]).then(() => {
    isDone = true;
  });
  const isCopying = (): boolean => openFiles().some((file) => file.includes('/copy/'));
  while (!isDone && !isCopying()) await new Promise(setImmediate);
  expect(isDone).toBe(false);
  expect(inheritedFiles()).toEqual([]);
  await member.close();
  expect(openFiles()).toEqual([]);
  await second;
});

test('a server leaves no file open after close(), and child processes inherit none', async () => {
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const settings = await readServerSettings([
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
  ]);
  const server = await openServer(settings, { logger });
  onTestFinished(() => server.close());
  for (let at = 0; at < 8; at++) await server.kv.put(put(`${at}`, 'x'.repeat(1_000_000)));
  expect(inheritedFiles()).toEqual([]);
  await server.close();
  expect(openFiles()).toEqual([]);
});

test('a failed openStore() leaves no file open', async () => {
  await expect(openStore({ name: 'a', dataDir, logger, timeoutMs: -1 })).rejects.toMatchObject({
    code: 'invalid-config',
  });
  expect(openFiles()).toEqual([]);
});

test('the store works without the optional koffi package', () => {
  const program = `
    import Module from 'node:module';
    const load = Module._load;
    Module._load = (name, ...rest) => {
      if (name !== 'koffi') return load(name, ...rest);
      console.log('missing');
      throw new Error('not installed');
    };
    const { openStore } = await import(${JSON.stringify(built)});
    const store = await openStore({ name: 'a', dataDir: process.argv[1], timeoutMs: 60_000 });
    await store.put('key', 'value');
    console.log(await store.get('key'));
    await store.close();`;
  const args = ['--input-type=module', '--eval', program, dataDir];
  expect(execFileSync(process.execPath, args, { encoding: 'utf8' })).toBe('missing\nvalue\n');
});
