/** One seeded run of members, clients and faults. A failure includes the command to repeat it. */
import { Faults } from './faults.ts';
import { MemberWorld } from './member-world.ts';

/** How long faults are injected, in virtual time. */
const faultyMs = 12_000;

/** Statistics of a run, so that tests can check that it exercised enough. */
export interface RunSummary {
  readonly done: number;
  readonly failed: number;
  readonly unknown: number;
  readonly faults: number;
  readonly digest: string;
}

/** Injects faults, then heals. Nothing acknowledged may be lost, and everything must finish. */
export async function runSeed(seed: number): Promise<RunSummary> {
  const world = new MemberWorld({ seed });
  const faults = new Faults(world);
  try {
    faults.begin(800);
    await world.pass(faultyMs);
    faults.heal();
    await world.finish();
  } catch (error) {
    const replay = `QUORATE_SEED=${seed} npm test -- --tier ci member/world`;
    const story = [replay, ...faults.log, (error as Error).message];
    throw new Error(story.join('\n'), {
      cause: error,
    });
  }
  const { history } = world;
  return {
    done: history.count('done'),
    failed: history.count('failed'),
    unknown: history.count('unknown') + history.count('under way'),
    faults: faults.log.length,
    digest: world.world.digest,
  };
}

/**
 * Returns `QUORATE_SEED` if it is set, or else `seeds`.
 *
 * @param more additional seeds that run only in CI
 */
export function seedsOr(seeds: readonly number[], more: readonly number[] = []): readonly number[] {
  const asked = process.env.QUORATE_SEED;
  if (asked !== undefined) return [Number(asked)];
  return process.env.CI === 'true' ? [...seeds, ...more] : seeds;
}
