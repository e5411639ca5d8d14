/** See "Large values" in src/storage/README.md. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';

const script = fileURLToPath(new URL('./short-lived-values.mjs', import.meta.url));

test('the free list is saved whole if a transaction deletes large values that it wrote', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-free-list-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  // LMDB reports this fault only on the process's standard error.
  const { stderr } = await promisify(execFile)(process.execPath, [script, directory]);
  expect(stderr).toBe('');
});
