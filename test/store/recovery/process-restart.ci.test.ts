/** A process that replaces another one in the same data directory. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../src/ports/logger.ts';
import { type OpenStoreOptions, openStore, type Store } from '../../../src/store.ts';
import { Program } from '../../processes/program.ts';
import { patienceMs, until } from '../../processes/waiting.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-restart-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const directory = (): string => mkdtempSync(join(folder, 'data-'));
const tryLock = (store: Store, waitMs = 0) => store.lock('held', () => 'acquired', { waitMs });

async function open(dataDir: string, options: Partial<OpenStoreOptions> = {}): Promise<Store> {
  const store = await openStore({ name: 'a', dataDir, timeoutMs: patienceMs, ...options });
  onTestFinished(() => store.close());
  return store;
}

async function killedHolder(thread = false): Promise<string> {
  const dataDir = directory();
  const holder = new Program(
    'holder',
    'test/store/support/programs/restarted-instance.mjs',
    [dataDir, String(thread)],
    'holding',
  );
  await holder.ready().finally(() => holder.end('SIGKILL'));
  return dataDir;
}

describe.each([false, true])('with thread: %s', (thread) => {
  it('frees the lock of a killed previous process without waiting for its session to expire', async () => {
    expect(await tryLock(await open(await killedHolder(thread), { thread }), patienceMs)).toBe(
      'acquired',
    );
  });

  it('waits under PM2 for the old process to release the data directory', async () => {
    const dataDir = directory();
    const old = await open(dataDir);
    await old.put('key', 'value');
    vi.stubEnv('pm_id', '0');
    onTestFinished(() => void vi.unstubAllEnvs());
    const info = vi.fn();
    const opening = open(dataDir, { thread, logger: { ...silentLogger, info } });
    await until('the wait to be logged', () => info.mock.calls.length > 0);
    await old.close();
    expect(await (await opening).get('key')).toBe('value');
  });
});

it("does not end the previous process's session if the directory was copied or the host rebooted", async () => {
  const [original, copy] = [await killedHolder(), directory()];
  cpSync(original, copy, { recursive: true, filter: (path) => !/^lock\.\d/.test(basename(path)) });
  const file = join(original, 'session');
  writeFileSync(file, readFileSync(file, 'utf8').replace(/ \d+ /, ' 60000 '));
  for (const dataDir of [copy, original]) {
    await expect(tryLock(await open(dataDir))).rejects.toMatchObject({ code: 'lock-taken' });
  }
});

it('stops waiting after directoryWaitMs, or when the signal fires', async () => {
  const dataDir = directory();
  await open(dataDir);
  const startMs = performance.now();
  await expect(open(dataDir, { directoryWaitMs: 200 })).rejects.toMatchObject({
    code: 'directory-locked',
  });
  expect(performance.now() - startMs).toBeGreaterThanOrEqual(200);
  const options = { directoryWaitMs: Number.POSITIVE_INFINITY, signal: AbortSignal.timeout(100) };
  await expect(open(dataDir, options)).rejects.toMatchObject({ code: 'aborted' });
});
