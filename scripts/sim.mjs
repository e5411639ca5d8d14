/**
 * `npm run sim`: sets up the checkout and runs the simulator with the given arguments. `--bugs`
 * injects known bugs one at a time and verifies that each is found; `--cost` reports how quickly.
 * `--clusters` runs seeds of self-managing clusters.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { builtPath, programs } from './programs.mjs';
import { root } from './set-up/root.mjs';
import { setUpOrExit } from './set-up.mjs';

await setUpOrExit();

const args = process.argv.slice(2);
const [first = ''] = args;
const testProgram = {
  '--bugs': programs.plantedBugs,
  '--cost': programs.plantedBugsCost,
  '--clusters': programs.clusterSeeds,
}[first];
const program =
  testProgram === undefined
    ? [join(root, 'dist', 'cli', 'main.js'), 'sim', ...args]
    : [builtPath(testProgram), ...args.slice(1)];
const run = spawnSync(process.execPath, program, { cwd: root, stdio: 'inherit' });
process.exitCode = run.status ?? 1;
