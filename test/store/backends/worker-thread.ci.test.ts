/** A store whose member runs on a worker thread. The worker always loads from dist. */

import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'rolldown';
import { expect, it, onTestFinished } from 'vitest';
import { consoleListener } from '../../../src/console.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { pack, unpack } from '../../../src/store/backends/thread/cloning.ts';
import { type OpenStoreOptions, openStore, QuorateError, type Store } from '../../../src/store.ts';
import { patientStore } from '../../processes/waiting.ts';
import { storeSuite } from '../support/suites/store-suite.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const defaults = { ...patientStore, name: 'a', tickMs: 10, logger: silentLogger, thread: true };
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

async function directory(): Promise<string> {
  const made = await temporaryDirectory();
  onTestFinished(() => made.remove());
  return made.path;
}

async function open(options: Partial<OpenStoreOptions> = {}): Promise<Store> {
  const store = await openStore({ ...defaults, dataDir: await directory(), ...options });
  onTestFinished(() => store.close());
  return store;
}

storeSuite('on a worker thread', async () => {
  const made = await temporaryDirectory();
  const store = await openStore({ ...defaults, dataDir: made.path });
  return {
    stores: [store, store],
    pass: sleep,
    close: () => store.close().then(() => made.remove()),
  };
});

it.each([
  // The worker thread must renew the session in time, so this TTL allows for a process pause.
  [60_000, false, 10_000],
  [100, true, 3_000],
])(
  'whether a lock is lost when the main thread blocks for longer than the session TTL, with blockedMsMax %i: %s',
  async (blockedMsMax, expected, sessionTtlMs) => {
    const store = await open({ sessionTtlMs, blockedMsMax });
    let lost: boolean | undefined;
    const [outcome] = await Promise.allSettled([
      store.lock('busy', async ({ signal }) => {
        block(sessionTtlMs + 1_500);
        await sleep(1);
        await store.put('after', 'blocking');
        lost = signal.aborted;
      }),
    ]);
    expect(lost).toBe(expected);
    if (!expected) expect(outcome.status).toBe('fulfilled');
  },
);

it('a step that blocks the main thread for longer than the visibility timeout runs once', async () => {
  const flow = (await open()).workflow('w', undefined, { visibilityMs: 1_500, attempts: 1 });
  let runs = 0;
  void flow.work((_, run) => run.step('s', () => ++runs && block(2_500), { timeoutMs: 60_000 }));
  expect([await flow.result(await flow.push(1)), runs]).toEqual(['timed-out', 1]);
});

it('delivers every change to a slow watcher', async () => {
  const store = await open();
  const changes = store.watch({ prefix: 'k/' });
  for (let round = 0; round < 30; round++) {
    await Promise.all(Array.from({ length: 100 }, (_, n) => store.put(`k/${round}/${n}`, 'x')));
  }
  const keys = new Set<unknown>();
  for await (const { key } of changes) if (keys.add(key).size === 3_000) break;
  expect(keys.size).toBe(3_000);
});

it('forwards logs, metrics and errors, and closes on its signal', async () => {
  const lines: string[] = [];
  const logger = { ...silentLogger, info: (_: object, line: string) => void lines.push(line) };
  const stop = new AbortController();
  const dataDir = await directory();
  const store = await open({ dataDir, logger, signal: stop.signal });
  expect(lines).not.toEqual([]);
  expect(await store.metrics()).toMatch(/^quorate_\w+_bucket\{.*\} \d/m);
  await expect(open({ dataDir })).rejects.toMatchObject({ code: 'directory-locked' });
  stop.abort();
  await store.closed;
});

it('serves the console with the rights that the application grants', async () => {
  const store = await open();
  let rights: 'none' | 'read' | 'write' = 'none';
  const listener = consoleListener({ store, authorize: () => rights });
  const server = createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const headers = { 'content-type': 'application/json' };
  const call = (name: string, fields = {}) =>
    fetch(`${url}api/${name}`, { method: 'POST', headers, body: JSON.stringify(fields) });
  const put = { key: btoa('k'), value: btoa('v'), modRevision: 0 };
  expect((await fetch(url)).status).toBe(403);
  rights = 'read';
  expect(await (await fetch(url)).text()).toContain('<html');
  expect((await call('put', put)).status).toBe(403);
  rights = 'write';
  expect((await call('put', put)).status).toBe(200);
  expect(await store.get('k')).toBe('v');
  await store.put('large', 'x'.repeat(900_000));
  expect((await (await call('snapshot')).arrayBuffer()).byteLength).toBeGreaterThan(900_000);
  expect(await (await call('live')).json()).toMatchObject({ members: [{ name: 'a' }] });
  listener.close();
  await store.close();
  expect((await fetch(url)).status).toBe(503);
});

it('aborts opening when its signal fires', async () => {
  await expect(open({ signal: AbortSignal.timeout(10) })).rejects.toMatchObject({
    code: 'aborted',
  });
});

it('rejects options that contain functions', async () => {
  await expect(open({ deadMembers: { decide: () => 'keep' } })).rejects.toThrow(
    'deadMembers.decide',
  );
});

it('keeps the class, fields, stack and cause of an error that is passed between threads', () => {
  const facts = { maybeApplied: true, details: { id: 1n }, cause: new Error('inner') };
  const error = new QuorateError('timeout', 'late', facts);
  const copy = unpack(structuredClone(pack(error)));
  expect(copy).toBeInstanceOf(QuorateError);
  expect(copy).toMatchObject({
    code: 'timeout',
    maybeApplied: true,
    details: { id: 1n },
    stack: error.stack,
    cause: { stack: facts.cause.stack },
  });
});

it('the large modules, whose source each thread keeps, take one byte per character', () => {
  const folder = join(root, 'dist', 'lib');
  const wide = readdirSync(folder).filter((name) => {
    const source = name.endsWith('.js') ? readFileSync(join(folder, name), 'utf8') : '';
    return source.length > 100_000 && /[\u0100-\uffff]/.test(source);
  });
  expect(wide).toEqual([]);
});

it.each(['esm', 'cjs', 'bundle'])(
  'a program with a threaded store runs and exits when it is loaded as %s',
  async (kind) => {
    const cwd = await directory();
    mkdirSync(join(cwd, 'node_modules'));
    symlinkSync(root, join(cwd, 'node_modules', 'quorate'), 'junction');
    const main = `openStore({ name: 'a', dataDir: 'data', thread: true }).then(async (store) => {
    await store.lock('l', () => store.put('k', 'works'));
    console.log(await store.get('k'));
    await store.close();
  });`;
    const esm = `import { openStore } from 'quorate/store'; ${main}`;
    const file = join(cwd, 'app.cjs');
    if (kind === 'cjs') {
      writeFileSync(
        file,
        `const { openStore } = require('./node_modules/quorate/dist/cjs/store.cjs'); ${main}`,
      );
    } else if (kind === 'bundle') {
      const input = join(cwd, 'app.mjs');
      writeFileSync(input, esm);
      await build({
        input,
        platform: 'node',
        external: ['lmdb', 'koffi'],
        output: { file, format: 'cjs', codeSplitting: false },
      });
    }
    const args = kind === 'esm' ? ['--input-type=module', '-e', esm] : [file];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, timeout: 60_000 });
    expect(stdout).toBe('works\n');
  },
);
