import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Store } from '../store/store.ts';
import { openStore } from '../store.ts';
import { commands } from './commands.ts';

test('`quorate finalize` calls store.finalize() on the given cluster, can be repeated, and rejects stray arguments', async () => {
  const dataDir = mkdtempSync(path.join(tmpdir(), 'quorate-finalize-'));
  const store = await openStore({ name: 'a', dataDir, listen: '127.0.0.1:0' });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await store.close();
    rmSync(dataDir, { recursive: true });
  });
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  const finalize = vi.spyOn(Store.prototype, 'finalize');
  const { run } = await commands.finalize!();
  const access = ['--member', `127.0.0.1:${store.served!.member.address.port}`];

  await expect(run([...access, 'now'])).rejects.toMatchObject({ code: 'invalid-config' });
  expect(finalize).not.toHaveBeenCalled();

  expect(await run(access)).toBe(0);
  expect(await run([...access, '--json'])).toBe(0);
  expect(finalize).toHaveBeenCalledTimes(2);
  expect(log.mock.calls).toEqual([['The store is finalized.'], ['{"finalized":true}']]);
});
