/** The targets for live queries and for the CPU time of commands. See `bench/live-queries.ts`. */
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

it('1,000 viewers keep memory flat and commands fast, and commands cost what they did in 0.7', () => {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    ['scripts/bench.mjs', 'live-queries'],
    { encoding: 'utf8' },
  );
  expect(status, stdout + stderr).toBe(0);
}, 1_200_000);
