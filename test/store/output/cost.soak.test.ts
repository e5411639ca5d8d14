/** The targets for a token's CPU time and delay. See `bench/output.ts`. */
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

it("a token costs half of Redis's CPU time and arrives within 100 ms, and more streams or readers cost no more", () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['scripts/bench.mjs', 'output'], {
    encoding: 'utf8',
  });
  expect(status, stdout + stderr).toBe(0);
}, 1_200_000);
