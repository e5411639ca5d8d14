/** Opening a store whose disk has no free block. */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '../../../src/ports/logger.ts';
import { openStore } from '../../../src/store.ts';

test('a store restarts on a full disk by deleting its ballast file, and otherwise names the remedy', async () => {
  const dataDir = fs.mkdtempSync(join(tmpdir(), 'quorate-full-'));
  onTestFinished(() => fs.rmSync(dataDir, { recursive: true, force: true }));
  const open = () =>
    openStore({ dataDir, share: true, listen: '127.0.0.1:0', logger: silentLogger });
  const first = await open();
  await first.put('k', 'kept');
  await first.close();
  let isFull = () => fs.existsSync(join(dataDir, 'reserve'));
  expect(isFull()).toBe(true);
  const { writeFileSync } = fs;
  const spy = vi.spyOn(fs, 'writeFileSync').mockImplementation((path, ...rest) => {
    if (String(path).endsWith('owner.tmp') && isFull())
      throw Object.assign(new Error('no space left'), { code: 'ENOSPC' });
    writeFileSync(path, ...rest);
  });
  onTestFinished(() => spy.mockRestore());
  const second = await open();
  expect(await second.get('k').finally(() => second.close())).toBe('kept');
  isFull = () => true;
  await expect(open()).rejects.toMatchObject({
    code: 'disk-full',
    message: expect.stringContaining('enlarge the volume'),
  });
});
