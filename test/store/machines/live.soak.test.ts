/** The targets for live queries. See `bench/live-queries.ts`. */
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

it('1,000 viewers keep memory flat and commands fast', () => {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    ['scripts/bench.mjs', 'live-queries', '--only', 'viewers'],
    { encoding: 'utf8' },
  );
  expect(status, stdout + stderr).toBe(0);
}, 1_200_000);
