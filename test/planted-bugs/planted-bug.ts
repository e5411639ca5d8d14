/** The types that describe a planted bug. The bugs are listed in `catalogue.ts`. */
import type { FaultKind, PlanOptions } from '../../src/sim/run/plan.ts';

/**
 * The workload: registers, commands in sessions, or a machine with on-disk state. There are also
 * hand-written scenarios. In `member/world/repairs.ts`, a member loses entries that only it and a
 * dead leader have, or has a bit flipped in its log. In `member/world/failover.ts`, a healthy
 * leader loses connections or has no entry cache.
 */
export type SubjectName =
  | 'registers'
  | 'sessions'
  | 'stored'
  | 'lost copy'
  | 'turned bit'
  | 'broken links'
  | 'cache miss'
  /** Reads on the followers of a store (`store/support/simulation/follower-world.ts`). */
  | 'deposed pair'
  /** Self-managing clusters (`cluster/rigs/random-deploys.ts`). */
  | 'deploys'
  /** The same with `recover: 'auto'` (`cluster/rigs/random-recoveries.ts`). */
  | 'recoveries'
  /** Two voters that both try to take over (`cluster/rigs/parted-pair.ts`). */
  | 'parted pair';

/** A piece of code and its replacement. */
export interface Plant {
  /** Relative to src/, without the extension. */
  readonly module: string;
  /** Matched against the built JavaScript. */
  readonly find: string;
  readonly replace: string;
}

/** A bug, and how to plant it. */
export interface PlantedBug {
  readonly name: string;
  /** Usually one patch. More if another safeguard would mask the bug, or if it spans two places. */
  readonly plants: readonly Plant[];
  /** The first seed to try, which is the first one known to find the bug. Default 1. */
  readonly firstSeed?: number;
  /** Within how many seeds it must be found. */
  readonly seedsMax: number;
  /** The workload. Default: registers. */
  readonly subject?: SubjectName;
  /** Additional options for the runs' plans. */
  readonly wishes?: Omit<PlanOptions, 'faults'>;
  /** The faults needed to trigger it. Default: all. */
  readonly faults?: readonly FaultKind[];
}
