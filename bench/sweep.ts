/**
 * Checks that cost grows linearly: the CPU time per unit of each workload, at one size and at ten times
 * that, for an embedded and a connected store. It fails if that time more than doubles.
 *
 * `npm run bench -- sweep [--only REGEX]`. `--only` matches a row, such as `queues, connected`.
 */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { only } from './store/flags.ts';
import { workloads } from './sweep/workloads.ts';

const ratioMax = 2;
const worker = fileURLToPath(new URL('./sweep/worker.js', import.meta.url));

/** Runs each row in its own process, so that no row pays for collecting another's garbage. */
function measure(name: string, mode: string): [smallUs: number, largeUs: number] {
  const args = ['--expose-gc', worker, name, mode];
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
}

console.log('| | Size | CPU µs per unit | At ten times the size | Ratio |\n|---|--:|--:|--:|--:|');
const failed: string[] = [];
for (const [name, { size }] of Object.entries(workloads)) {
  for (const mode of ['embedded', 'connected']) {
    const row = `${name}, ${mode}`;
    if (!only.test(row)) continue;
    const [small, large] = measure(name, mode);
    const cells = [small, large, large / small].map((each) => Number(each.toPrecision(3)));
    console.log(`| ${[row, size, ...cells].join(' | ')} |`);
    if (large > ratioMax * small) failed.push(row);
  }
}
if (failed.length > 0) {
  console.error(`\nCPU per unit more than doubled for: ${failed.join('; ')}`);
  process.exitCode = 1;
}
