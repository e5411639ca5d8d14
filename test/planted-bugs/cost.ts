/**
 * Benchmarks the simulator: the CPU time until each planted bug is caught by the generic plans of
 * `quorate sim`. `npm run sim -- --cost [WORD] [SEED]` prints the table. WORD filters the bugs, and
 * SEED sets the first seed.
 */
import { fileURLToPath } from 'node:url';
import { plantedBugs } from './catalogue.ts';
import { plant } from './hook.ts';
import type { PlantedBug } from './planted-bug.ts';
import { runHunt } from './run-hunt.ts';

/** Each bug is caught this many times, unless its CPU budget runs out first. */
const catchesMax = 8;
const cpuMsMax = 20_000;
/** Exclude JIT warm-up, because `quorate sim` runs many seeds in one process. */
const warmUpMs = 3_000;

const script = fileURLToPath(import.meta.url);

interface Cost {
  readonly runs: number;
  readonly caught: number;
  readonly cpuMs: number;
}

/** Whether generic simulator runs can hit the bug, without a special scenario or workload. */
function isOrdinary({ subject, name }: PlantedBug): boolean {
  return subject !== 'lost copy' && subject !== 'turned bit' && !name.includes('fencing');
}

/** Runs in its own process: plants the bug before anything is loaded, and counts the catches. */
async function hunt(name: string, firstSeed: number): Promise<Cost> {
  plant(name);
  const { registerRunFor } = await import('../../src/sim/registers/register-run.ts');
  const { planOf } = await import('../../src/sim/run/plan.ts');
  const { run } = await import('../../src/sim/run/run.ts');
  let seed = firstSeed;
  const next = async (): Promise<boolean> => {
    const plan = planOf(seed++);
    return (await run(plan, registerRunFor(plan).subject)).finding !== undefined;
  };
  const cpuMs = (): number => process.cpuUsage().user / 1000;
  while (cpuMs() < warmUpMs) await next();
  const startMs = cpuMs();
  let [runs, caught] = [0, 0];
  for (; caught < catchesMax && cpuMs() - startMs < cpuMsMax; runs++)
    caught += (await next()) ? 1 : 0;
  return { runs, caught, cpuMs: cpuMs() - startMs };
}

async function table(word = '', firstSeed = '1'): Promise<void> {
  const logs: number[] = [];
  console.log(`${'bug'.padEnd(54)} CPU until caught  caught in runs`);
  for (const bug of plantedBugs.filter((each) => isOrdinary(each) && each.name.includes(word))) {
    const { runs, caught, cpuMs } = await runHunt<Cost>(script, ['--hunt', bug.name, firstSeed]);
    // A bug that was never caught counts as caught just after the budget ran out.
    const seconds = cpuMs / 1000 / Math.max(1, caught);
    logs.push(Math.log(seconds));
    const shown = `${caught === 0 ? '> ' : ''}${seconds.toFixed(2)} s`;
    console.log(`${bug.name.padEnd(54)} ${shown.padStart(16)}  ${caught} in ${runs}`);
  }
  const mean = Math.exp(logs.reduce((sum, each) => sum + each, 0) / logs.length);
  console.log(`${'geometric mean'.padEnd(54)} ${`${mean.toFixed(2)} s`.padStart(16)}`);
}

const [first, second, third] = process.argv.slice(2);
if (first === '--hunt') {
  const cost = await hunt(second!, Number(third));
  process.stdout.write(JSON.stringify(cost), () => process.exit(0));
} else await table(first, second);
