/** Every planted bug is caught, each in its own process, as `npm run sim -- --bugs` reports. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { plantedBugs } from './catalogue.ts';

const program = fileURLToPath(new URL('../../dist/test/planted-bugs/main.js', import.meta.url));

describe('bugs injected into the built code', () => {
  // If this gets slow, set `firstSeed` anew for the bugs that need several seeds in the table.
  it('are all caught by the simulator', { timeout: 1_200_000 }, () => {
    expect(existsSync(program)).toBe(true);
    const { stdout, status } = spawnSync(process.execPath, [program], { encoding: 'utf8' });
    expect(stdout).toMatch(new RegExp(`\\n${plantedBugs.length} passed, 0 failed\\n$`));
    expect(stdout).not.toContain('NOT CAUGHT');
    expect(status).toBe(0);
  });
});
