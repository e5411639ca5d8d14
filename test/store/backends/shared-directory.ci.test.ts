/** Processes and stores that share one data directory. */
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import net, { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { consoleListener } from '../../../src/console.ts';
import { NodeSharedDirectory } from '../../../src/platform/files/node-shared-directory.ts';
import { openLocalLink } from '../../../src/platform/net/local-link.ts';
import { nodePorts } from '../../../src/platform/node-ports.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import type { BackendCloseOptions } from '../../../src/store/backends/backend.ts';
import {
  openSharedBackend,
  type SharedBackendInit,
} from '../../../src/store/backends/share/shared-backend.ts';
import { SwitchingBackend } from '../../../src/store/backends/switching-backend.ts';
import { type OpenStoreOptions, openStore, type Store } from '../../../src/store.ts';
import { Program } from '../../processes/program.ts';
import { patienceMs, patientStore, until } from '../../processes/waiting.ts';
import { isWindows } from '../../processes/windows.ts';
import { storeSuite } from '../support/suites/store-suite.ts';

const script = fileURLToPath(new URL('../support/programs/shared-instance.mjs', import.meta.url));
const folder = fs.mkdtempSync(join(tmpdir(), 'quorate-share-'));
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));
const directory = (): string => fs.mkdtempSync(join(folder, 'data-'));
const defaults = { ...patientStore, share: true, logger, tickMs: 10 } as const;
const tryLock = (store: Store, name: string, waitMs = 0) => store.lock(name, () => 1, { waitMs });

async function open(dataDir: string, options: Partial<OpenStoreOptions> = {}): Promise<Store> {
  const store = await openStore({ dataDir, ...defaults, ...options } as OpenStoreOptions);
  onTestFinished(() => store.close());
  return store;
}

storeSuite('as a client in a shared directory', async () => {
  const options = { ...defaults, dataDir: directory() };
  const owner = await openStore(options);
  const guest = await openStore(options);
  return {
    stores: [guest, owner],
    pass: sleep,
    close: () => guest.close().then(() => owner.close()),
  };
});

it.each([false, true])(
  "the process that runs the member goes by the member's name, and no other does (worker thread: %s)",
  async (thread) => {
    const dataDir = directory();
    const stores = [await open(dataDir, { thread }), await open(dataDir, { thread })];
    const names = [];
    for (const [at, store] of stores.entries()) {
      const queue = store.queue(`q${at}`);
      void queue.work(() => {});
      const id = await queue.push(0);
      await queue.result(id);
      names.push((await queue.get(id))!.by);
    }
    const [member] = await stores[0]!.members();
    expect(names.map((name) => name === member!.name)).toEqual([true, false]);
  },
);

it.each([false, true])(
  'a process keeps its lock and keeps writing when others that share its data directory are killed (worker thread: %s)',
  async (thread) => {
    const dataDir = directory();
    const start = (label: string): Promise<Program> => {
      const args = [dataDir, label, String(thread)];
      const program = new Program(label, script, args, 'holding');
      onTestFinished(async () => void (await program.end('SIGKILL')));
      return program.ready();
    };
    const owner = await start('owner');
    const [guest, survivor] = await Promise.all([start('guest'), start('survivor')]);
    const goesOn = async (store: Store): Promise<void> => {
      const before = await store.get('survivor');
      await until('progress', async () => (await store.get('survivor')) !== before);
      await expect(tryLock(store, 'survivor')).rejects.toMatchObject({ code: 'lock-taken' });
    };
    const store = await open(dataDir, { sessionTtlMs: 3_600_000 });
    await guest.end('SIGKILL');
    await tryLock(store, 'guest', patienceMs);
    await owner.end('SIGKILL');
    await tryLock(store, 'owner', patienceMs);
    await goesOn(store);
    await store.close();
    const last = await open(dataDir);
    await goesOn(last);
    const exitCode = await survivor.end('SIGTERM');
    if (!isWindows) expect(exitCode, survivor.log).toBe(0);
    await tryLock(last, 'survivor', patienceMs);
    expect(await last.members()).toHaveLength(1);
  },
);

it('a second store on a shared data directory with a long path supports all APIs, before and after the first store closes', async () => {
  const dataDir = join(directory(), 'd'.repeat(150));
  const [owner, guest] = [await open(dataDir), await open(dataDir)];
  expect(guest.core.instance).not.toBe(owner.core.instance);
  const [{ name } = { name: '' }] = await owner.members();
  const listener = consoleListener({ store: guest, authorize: () => 'read' });
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/api/session`;
  const changes = guest.watch({ prefix: 'key' });
  for (const value of ['before', 'after']) {
    await guest.put('key', value);
    expect((await changes.next()).value).toMatchObject({ value });
    expect(await guest.health({ timeoutMs: patienceMs })).toMatchObject({ ok: true });
    expect(await guest.members()).toMatchObject([{ name }]);
    expect(await guest.metrics()).toMatch(/^quorate_store_quota_bytes \d/m);
    let bytes = 0;
    for await (const chunk of guest.backup()) bytes += chunk.length;
    expect(bytes).toBeGreaterThan(0);
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' };
    expect(await (await fetch(url, request)).json()).toMatchObject({ member: name });
    await owner.close();
  }
  listener.close();
});

it('names the cause if the directory is held without `share`, or by another Quorate version', async () => {
  const [plain, shared] = [directory(), directory()];
  await open(plain, { name: 'a', share: false });
  await expect(open(plain)).rejects.toThrow(/locked by another process.*share: true/);
  await open(shared);
  const path = join(shared, 'share', 'owner');
  if (!isWindows) expect(fs.statSync(path).mode & 0o077).toBe(0);
  const owner = JSON.parse(fs.readFileSync(path, 'utf8'));
  fs.writeFileSync(path, JSON.stringify({ ...owner, version: '9.9.9' }));
  await expect(open(shared)).rejects.toThrow(/quorate 9\.9\.9/);
});

it('both ends of a local connection reject it if their authentication keys differ', async () => {
  const server = net.createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const dialer = net.connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [accepted] = await once(server, 'connection');
  const outcomes = await Promise.allSettled([
    openLocalLink(dialer, Uint8Array.of(1), 'dialer'),
    openLocalLink(accepted, Uint8Array.of(2), 'listener'),
  ]);
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
});

/** Shares a backend that only records how it is closed. */
function recording() {
  const dataDir = directory();
  const ports = nodePorts({ dataDir, logger });
  const closes: BackendCloseOptions[] = [];
  const attach = (more: Partial<SharedBackendInit> = {}) =>
    openSharedBackend({
      ...{ ports, directory: new NodeSharedDirectory(dataDir), needsLastClose: true },
      serveConsoles: () => {},
      open: async () =>
        new SwitchingBackend(ports, {
          retire: () => {},
          close: async (how) => void closes.push(how),
        }),
      ...more,
    });
  return { closes, attach };
}

it('when stores that share a directory close concurrently, only the last one gives up the cluster membership', async () => {
  for (let round = 0; round < 36; round += 3) {
    const { closes, attach } = recording();
    const backends = await Promise.all([attach(), attach(), attach(), attach()]);
    const closeSoon = (at: number) => sleep((at * round * 7) % (1 + 2 * round));
    await Promise.all(backends.map((backend, at) => closeSoon(at).then(() => backend.close())));
    expect(closes.pop(), `round ${round}`).toEqual({ keepsPlace: false });
    expect(closes.filter(({ keepsPlace }) => !keepsPlace)).toEqual([]);
  }
});

it('the store that runs the member keeps the cluster membership when it closes before another store, whose takeover can be aborted', async () => {
  const { closes, attach } = recording();
  const owner = await attach();
  const stop = new AbortController();
  let isOpening = false;
  const successor = await attach({
    signal: stop.signal,
    open: async ({ signal }) => {
      isOpening = true;
      await once(signal, 'abort');
      throw signal.reason;
    },
  });
  await owner.close();
  await until('the takeover', () => isOpening);
  await expect(attach({ signal: AbortSignal.timeout(100) })).rejects.toMatchObject({
    code: 'aborted',
  });
  stop.abort();
  await successor.close();
  expect(closes).toEqual([{ keepsPlace: true }]);
});
