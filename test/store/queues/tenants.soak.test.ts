/** What a throttled tenant, and one tenant's 100,000 items, cost the others. It runs `bench/tenants.ts`. */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const bench = path.resolve(import.meta.dirname, '../../../bench/tenants.ts');

test('a throttled tenant starts each job once, and a backlog holds up no other tenant', {
  timeout: 1_800_000,
}, async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [bench, '--json']);
  console.log(stdout);
  const { startsPerJob, aloneP99Ms, besideP99Ms } = JSON.parse(stdout);
  expect.soft(startsPerJob).toBe(1);
  expect.soft(besideP99Ms / aloneP99Ms).toBeLessThanOrEqual(2);
});
