/**
 * A run's fault schedule, generated up front from the seed: the kinds of faults, and each one's
 * time, target and duration. Faults are generated independently, so shrinking can remove one
 * without changing the others.
 */
import { SeededRandom } from '../../base/seeded-random.ts';

/** All kinds of faults; see `fault-kinds.ts`. */
export const faultKinds = [
  'crash',
  'crash-at-step',
  'crash-again',
  'power-cut',
  'pause',
  'partition',
  'one-way-partition',
  'isolate-leader',
  'clog',
  'half-open',
  'bad-network',
  'clock',
  'slow-disk',
  'broken-disk',
  'full-disk',
  'bit-rot',
  'misdirected-write',
  'restart',
  'rolling-restart',
  'join',
  'remove',
  'replace',
  'wipe',
  'old-backup',
  'transfer',
  'lost-tail',
  'rolling-upgrade',
  'clone',
] as const;

/** A kind of fault. */
export type FaultKind = (typeof faultKinds)[number];

/** A scheduled fault. */
export interface PlannedFault {
  /** The fault's position in the original schedule. Removing other faults does not change it. */
  readonly id: number;
  readonly kind: FaultKind;
  readonly atMs: number;
  /** How long the fault, or the downtime that it causes, lasts. */
  readonly forMs: number;
  /** The target: an index into the present members, modulo their count. */
  readonly member: number;
  /** Whether it targets the leader instead, if there is one. */
  readonly atLeader?: boolean | undefined;
  /** Random values in 0 … 1 for the fault's other parameters. */
  readonly dice: readonly [number, number, number];
}

/**
 * The speed of a run's machines, from one fast rack to distant machines with slow disks. Long turns
 * and latencies batch more work into each turn, write and message.
 */
export interface Hardware {
  /** The maximum duration of an event loop turn. */
  readonly turnMsMax: number;
  /** Multipliers for disk and network latencies. */
  readonly diskSlowness: number;
  readonly networkSlowness: number;
}

/** Idle machines in one rack, with disks that sync in less than half a millisecond. */
export const quickHardware: Hardware = { turnMsMax: 0.02, diskSlowness: 1, networkSlowness: 1 };

/** The description of one run. It is JSON-serializable. */
export interface Plan {
  readonly seed: number;
  readonly members: number;
  readonly clientsPerMember: number;
  /** Mean time between two steps of a client. */
  readonly thinkMs: number;
  /** How long faults are injected before everything is healed. */
  readonly faultyMs: number;
  readonly faults: readonly PlannedFault[];
  /** Default: fast hardware. */
  readonly hardware?: Hardware | undefined;
  /** The bytes written between a machine's snapshots. Default 8 KiB. */
  readonly snapshotAfterBytes?: number | undefined;
}

/** Options for a plan. Omitted ones are chosen by the seed. */
export interface PlanOptions {
  readonly members?: number | undefined;
  readonly clientsPerMember?: number | undefined;
  readonly thinkMs?: number | undefined;
  readonly faultyMs?: number | undefined;
  /** The allowed kinds of faults; an empty array disables faults. Default: all. */
  readonly faults?: readonly FaultKind[] | undefined;
  readonly hardware?: Hardware | undefined;
  /** Each allowed kind is enabled with probability 1 / `oneKindOf`. Default 3. */
  readonly oneKindOf?: number | undefined;
}

/** Kinds added later are chosen separately, so that most seeds keep their earlier plans. */
function isAddedLater(kind: FaultKind): boolean {
  return kind === 'lost-tail' || kind === 'rolling-upgrade';
}

/** The maximum duration of a fault. */
const durationMsMax = 4_000;

/**
 * Returns a seed's default plan, using the parameters of {@link drawPlan} that find the most bugs
 * per CPU second. Requests take nearly all the CPU time, and running thousands before a fault does
 * not find more bugs. So most plans have just enough load for logs to differ when a fault hits, and
 * a few have enough to fill batches. Faults are biased toward the leader.
 */
export function planOf(seed: number, options: PlanOptions = {}): Plan {
  const random = new SeededRandom(seed).fork().fork();
  const pick = <T>(from: readonly T[]): T => from[random.below(from.length)]!;
  const isBusy = random.below(16) === 0;
  const members = options.members ?? pick([3, 3, 3, 3, 3, 3, 3, 5]);
  const clientsPerMember = options.clientsPerMember ?? pick([1, 2, 3]);
  const perSecond = isBusy ? 1_000 : pick([50, 100, 100, 200, 200, 300]);
  const thinkMs = options.thinkMs ?? Math.round((1_000 * members * clientsPerMember) / perSecond);
  const faultyMs = options.faultyMs ?? (isBusy ? 5_000 : undefined);
  const oneKindOf = options.oneKindOf ?? pick([1, 1, 3]);
  // Even with few requests, most runs should take snapshots and restart from them.
  const snapshotAfterBytes = pick([2_048, 2_048, 8_192]);
  const drawn = { ...options, members, clientsPerMember, thinkMs, faultyMs, oneKindOf };
  const plan = drawPlan(seed, drawn);
  const faults = plan.faults.map((fault) => ({ ...fault, atLeader: random.below(3) === 0 }));
  return { ...plan, faults, snapshotAfterBytes };
}

/** Generates a plan from the full parameter space. */
export function drawPlan(seed: number, options: PlanOptions = {}): Plan {
  const random = new SeededRandom(seed).fork();
  const pick = <T>(from: readonly T[]): T => from[random.below(from.length)]!;
  const members = options.members ?? pick([3, 3, 3, 5]);
  const clientsPerMember = options.clientsPerMember ?? pick([1, 2, 3]);
  const thinkMs = options.thinkMs ?? pick([10, 40, 100]);
  const faultyMs = options.faultyMs ?? pick([5_000, 10_000, 15_000]);
  const meanMs = pick([300, 600, 1_200]);
  const allowed = options.faults ?? faultKinds.filter((kind) => kind !== 'clone');
  const { oneKindOf = 3 } = options;
  // Enable only some kinds of faults: such a run explores them more deeply than one with all kinds.
  const separateRandom = new SeededRandom(seed).fork();
  const chosen = allowed.filter((kind) =>
    isAddedLater(kind) ? separateRandom.below(3) === 0 : random.below(oneKindOf) === 0,
  );
  const kinds = chosen.length > 0 ? chosen : allowed;
  const faults: PlannedFault[] = [];
  if (kinds.length > 0) {
    for (let atMs = meanMs * random.fraction(); atMs < faultyMs;) {
      const fork = random.fork();
      const dice = [fork.fraction(), fork.fraction(), fork.fraction()] as const;
      const forMs = Math.round(durationMsMax * fork.fraction() ** 2) + 20;
      const kind = kinds[fork.below(kinds.length)]!;
      const member = fork.below(60);
      faults.push({ id: faults.length, kind, atMs: Math.round(atMs), forMs, member, dice });
      atMs += 2 * meanMs * random.fraction() + 1;
    }
  }
  // Choose the hardware last, so that its random draws do not change the rest of the schedule.
  const hardware = options.hardware ?? drawHardware(random.fork());
  if (options.faults === undefined)
    faults.push(...drawClone(random.fork(), faults.length, faultyMs));
  return { seed, members, clientsPerMember, thinkMs, faultyMs, faults, hardware };
}

/**
 * One plan in three gets a `clone` fault, drawn separately so that the seed's other faults stay the
 * same.
 */
function drawClone(random: SeededRandom, id: number, faultyMs: number): PlannedFault[] {
  if (random.below(3) !== 0) return [];
  const atMs = Math.floor(faultyMs * random.fraction() ** 2);
  const dice = [random.fraction(), random.fraction(), random.fraction()] as const;
  return [{ id, kind: 'clone', atMs, forMs: 0, member: random.below(60), dice }];
}

function drawHardware(random: SeededRandom): Hardware {
  const pick = (from: readonly number[]): number => from[random.below(from.length)]!;
  return {
    turnMsMax: pick([0.02, 0.2, 1, 5]),
    diskSlowness: pick([1, 1, 5, 20]),
    networkSlowness: pick([1, 1, 5, 20]),
  };
}
