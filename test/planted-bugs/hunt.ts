/** Plants the named bug, runs seeds until it is found, and prints the result as JSON. */
import type { Plan } from '../../src/sim/run/plan.ts';
import type { RunResult } from '../../src/sim/run/run.ts';
import { plantedBugs } from './catalogue.ts';
import { plant } from './hook.ts';
import type { SubjectName } from './planted-bug.ts';

/** The result of searching for one planted bug. */
export interface Hunt {
  /** The seed that exposed the bug, if any. */
  readonly seed: number | undefined;
  readonly rule: string | undefined;
  /** A human-readable description of the violation. */
  readonly message: string | undefined;
}

const bug = plantedBugs.find(({ name }) => name === process.argv[2]);
if (bug === undefined) throw new Error(`there is no bug "${process.argv[2]}"`);
plant(bug.name);

// Only modules loaded from now on go through the hook.
const { registerRun } = await import('../../src/sim/registers/register-run.ts');
const { drawPlan, quickHardware } = await import('../../src/sim/run/plan.ts');
const { run } = await import('../../src/sim/run/run.ts');

const { ledgerSubject, Told } = await import('../member/world/ledger.ts');
const { runLostCopy, runTurnedBit } = await import('../member/world/repairs.ts');
const { runBrokenLinks, runCacheMiss } = await import('../member/world/failover.ts');
const { storedSubject } = await import('./stored.ts');

const { firstSeed = 1, seedsMax, faults, wishes, subject } = bug;
const runWith = (plan: Plan): Promise<RunResult> => {
  if (subject === 'sessions') return run(plan, ledgerSubject(new Told()));
  if (subject === 'stored') return run(plan, storedSubject());
  return run(plan, registerRun().subject);
};
let found: Hunt = { seed: undefined, rule: undefined, message: undefined };
const followers =
  subject === 'deposed pair'
    ? await import('../store/support/simulation/follower-world.ts')
    : undefined;
/** Hand-written scenarios from the member tests. Each throws on a violation. */
const worlds: Partial<Record<SubjectName, (seed: number) => Promise<unknown>>> = {
  // Imported only if needed, because it loads all of the store's modules.
  ...(subject === 'deploys' && {
    deploys: (await import('../cluster/rigs/random-deploys.ts')).runForViolations,
  }),
  ...(subject === 'recoveries' && {
    recoveries: (await import('../cluster/rigs/random-recoveries.ts')).runRecoveriesForViolations,
  }),
  ...(subject === 'parted pair' && {
    'parted pair': (await import('../cluster/rigs/parted-pair.ts')).runPartedPair,
  }),
  'deposed pair': async (seed) => followers!.runDeposedPair(seed),
  'lost copy': runLostCopy,
  'turned bit': runTurnedBit,
  'broken links': runBrokenLinks,
  'cache miss': runCacheMiss,
};
const hunted = async (seed: number, runs: (seed: number) => Promise<unknown>) => {
  try {
    await runs(seed);
    return undefined;
  } catch (error) {
    return { rule: String(subject), message: (error as Error).message };
  }
};
for (let seed = firstSeed; seed < firstSeed + seedsMax && found.seed === undefined; seed++) {
  // Fast simulated hardware completes more operations per virtual second. Fixing the hardware also
  // keeps the seeds that find each bug stable.
  const hardware = quickHardware;
  const plan = drawPlan(seed, { faultyMs: 8_000, thinkMs: 30, hardware, ...wishes, faults });
  const world = worlds[subject ?? 'registers'];
  const finding = world ? await hunted(seed, world) : (await runWith(plan)).finding;
  if (finding !== undefined) found = { seed, rule: finding.rule, message: finding.message };
}
process.stdout.write(`${JSON.stringify(found)}\n`, () => process.exit(0));
