/**
 * `npm run sim -- --bugs [WORD]` injects each known bug, runs the simulator until it finds the bug,
 * and prints a table. WORD filters the bugs by name.
 */
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { plantedBugs } from './catalogue.ts';
import type { Hunt } from './hunt.ts';
import { runHunt } from './run-hunt.ts';

const script = fileURLToPath(new URL('./hunt.js', import.meta.url));

const [word = ''] = process.argv.slice(2);
const bugs = plantedBugs.filter(({ name }) => name.includes(word));
const waiting = [...bugs];
let missed = 0;
console.log(`${'bug'.padEnd(52)} ${'caught by'.padEnd(20)} seed  needed  allowed`);
const worker = async (): Promise<void> => {
  for (let bug = waiting.shift(); bug !== undefined; bug = waiting.shift()) {
    const { seed, rule } = await runHunt<Hunt>(script, [bug.name]);
    if (seed === undefined) missed++;
    const caught = (rule ?? 'NOT CAUGHT').padEnd(20);
    const needed = seed === undefined ? '-' : String(seed - (bug.firstSeed ?? 1) + 1);
    console.log(
      `${bug.name.padEnd(52)} ${caught} ${String(seed ?? '-').padStart(4)}  ${needed.padStart(6)}  ${String(bug.seedsMax).padStart(7)}`,
    );
  }
};
await Promise.all(Array.from({ length: availableParallelism() }, worker));
console.log(`${bugs.length - missed} passed, ${missed} failed`);
process.exitCode = missed === 0 && bugs.length > 0 ? 0 : 1;
