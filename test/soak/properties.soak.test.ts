/** Runs every test file that uses fast-check with new seeds, for as long as the soak lasts. */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { soakDurationMs } from './duration.ts';

const root = join(import.meta.dirname, '../..');

function propertyTestFiles(): string[] {
  return ['src', 'test']
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((path) =>
        join(folder, path),
      ),
    )
    .filter((path) => path.endsWith('.test.ts') && !path.endsWith('.soak.test.ts'))
    .filter((path) => readFileSync(join(root, path), 'utf8').includes("from 'fast-check'"));
}

test('the property tests pass with new seeds', async () => {
  const files = propertyTestFiles();
  expect(files.length).toBeGreaterThan(0);
  const args = [join('node_modules', 'vitest', 'vitest.mjs'), 'run', ...files];
  const endMs = Date.now() + soakDurationMs;
  for (let seed = Math.floor(Date.now() / 1000); Date.now() < endMs; seed++) {
    const env = { ...process.env, QUORATE_TIER: 'ci', QUORATE_PROPERTY_SEED: String(seed) };
    await promisify(execFile)(process.execPath, args, { cwd: root, env }).catch((cause) => {
      throw new Error(`QUORATE_PROPERTY_SEED=${seed} fails:\n${cause.stderr}`, { cause });
    });
  }
});
