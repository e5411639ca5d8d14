/**
 * Runs a cluster, its clients and its faults from one plan. The first phase injects faults and
 * checks that no guarantee is violated (safety). The second heals a majority while the other
 * members stay down, and checks that all pending work finishes (liveness). Finally the whole
 * history is checked.
 */
import type { Machine } from '../../engine/group/machine.ts';
import type { Finding } from '../checkers/findings.ts';
import { compareSessions } from '../checkers/sessions.ts';
import type { Recorder } from '../record/recorder.ts';
import type { AppliedCommand, MachineDescriber } from '../report/last-commands.ts';
import { SimulationError } from '../scheduler.ts';
import { type Application, SimCluster } from './cluster.ts';
import { describeMembers } from './describe-members.ts';
import { Faults } from './faults.ts';
import { type FaultKind, type Plan, quickHardware } from './plan.ts';
import type { StoryEvent } from './story.ts';

/** The application under test, and its checks in addition to the built-in ones. */
export interface Subject<Service> {
  readonly application: Application<Service>;
  /** Creates a fresh machine, on which the whole run is replayed. */
  readonly fresh: (() => Machine) | undefined;
  /** How a failure report formats the machine's commands. */
  readonly describer?: MachineDescriber | undefined;
  /** Runs at the end on every running member. It fails by throwing or returning the problem. */
  readonly check?: ((service: Service, member: string) => unknown) | undefined;
  /** Once all members are healthy, whether they have reached the expected state. */
  readonly awaits?: ((services: readonly Service[]) => boolean) | undefined;
  /** Checks the clients' history at the end. */
  readonly judge?: (() => readonly Finding[]) | undefined;
}

/** The result of a run. */
export interface RunResult {
  readonly plan: Plan;
  /** The first violation, if any. */
  readonly finding: Finding | undefined;
  readonly findings: readonly Finding[];
  readonly story: readonly StoryEvent[];
  /** The applied commands, if the run failed. */
  readonly applied: readonly AppliedCommand[];
  /** Each member's final state, if the run failed. */
  readonly memberStates: readonly string[];
  readonly events: number;
  readonly virtualMs: number;
  /** A hash of the run's events. The same plan gives the same digest. */
  readonly digest: string;
  readonly faults: ReadonlyMap<FaultKind, number>;
  readonly operations: { done: number; failed: number; unknown: number; placed: number };
  /** The number of rejected client steps, by error code. */
  readonly refusals: ReadonlyMap<string, number>;
  /** How many results were compared between replicas. */
  readonly compared: number;
  readonly entriesChecked: number;
}

/** The time limit for each liveness condition after faults end. */
const finishMsMax = 60_000;
/** How long clients keep running after a majority is healed. */
const healthyMs = 1_500;

/** Runs a plan. A recorder does not affect the run. */
export async function run<Service>(
  plan: Plan,
  subject: Subject<Service>,
  onEvent?: (line: string) => void,
  recorder?: Recorder,
): Promise<RunResult> {
  const { seed, members, clientsPerMember, thinkMs, hardware = quickHardware } = plan;
  const { application } = subject;
  const { snapshotAfterBytes = 8192 } = plan;
  const cluster = new SimCluster({
    seed,
    members,
    application,
    clientsPerMember,
    thinkMs,
    hardware,
    onEvent,
    recorder,
    engineSettings: { snapshotAfterBytes },
  });
  cluster.checkers.states.describeCommand = subject.describer?.command;
  const faults = new Faults(cluster, plan);
  let thrown: unknown;
  try {
    await cluster.pass(plan.faultyMs);
    if (!cluster.findings.any) await checkLiveness(cluster, faults, subject.awaits);
    if (!cluster.findings.any) runFinalChecks(cluster, subject);
  } catch (error) {
    thrown = error;
  }
  if (thrown !== undefined) reportThrown(cluster, thrown);
  const { findings, story, world, checkers } = cluster;
  return {
    plan,
    finding: findings.all[0],
    findings: findings.all,
    story: story.events,
    applied: findings.any ? checkers.states.applied(application.group) : [],
    memberStates: findings.any ? describeMembers(cluster) : [],
    events: world.steps,
    virtualMs: world.nowMs,
    digest: world.digest,
    faults: faults.counts,
    operations: { ...checkers.order.counts, placed: checkers.order.placed },
    refusals: cluster.refusals,
    compared: checkers.states.compared,
    entriesChecked: checkers.consensus.entriesChecked,
  };
}

/** The liveness phase: ends the faults, after which all pending work must finish. */
async function checkLiveness<Service>(
  cluster: SimCluster<Service>,
  faults: Faults,
  awaits: Subject<Service>['awaits'],
): Promise<void> {
  // Without faults there is nothing to heal.
  const dead = faults.planned ? chooseDead(cluster, faults) : new Set<string>();
  const alive = () => cluster.present.filter((name) => !dead.has(name));
  const rest = dead.size === 0 ? '' : `, but ${[...dead].join(' and ')} will not come back`;
  const ending = faults.planned ? `faults end${rest}: ` : '';
  cluster.story.record('phase', undefined, `${ending}everything must finish`);
  if (faults.planned) faults.heal(dead);
  await requireEventually(
    cluster,
    'a majority is healthy, but not all of its members are participating',
    () => alive().every((name) => cluster.running(name) !== undefined),
  );
  // Membership changes are retried, and with the faults healed they must now finish.
  await requireEventually(cluster, 'a membership change did not finish', () =>
    faults.repairs.settledBut(dead),
  );
  await cluster.pass(healthyMs);
  cluster.clientsActive = false;
  await requireEventually(cluster, 'requests did not complete', () => cluster.settled(alive()));
  await requireEventually(cluster, 'replicas did not converge', () =>
    hasConverged(cluster, alive()),
  );
  // Skip this check if members stay down, because the application versions that they support are
  // unknown.
  if (awaits === undefined || dead.size > 0) return;
  await requireEventually(cluster, 'members did not reach the expected state', () =>
    awaits(alive().flatMap((name) => cluster.running(name)?.service ?? [])),
  );
}

/** Runs until a condition holds, and reports a liveness violation if it does not. */
async function requireEventually<Service>(
  cluster: SimCluster<Service>,
  failureMessage: string,
  condition: () => boolean,
): Promise<void> {
  if (cluster.findings.any) return;
  try {
    await cluster.until(condition, finishMsMax);
  } catch (error) {
    if (!(error instanceof SimulationError) || !error.timedOut) throw error;
    const message = `${failureMessage}, even after ${finishMsMax / 1000} s without faults`;
    cluster.findings.report('liveness', message);
  }
}

/**
 * Chooses a minority of voters to stay down. After a membership change, this is safe only if all
 * survivors have persisted that it was committed, which happens with the next batch. Otherwise they
 * could need the previous configuration's majority, which may include members that stay down.
 */
function chooseDead(cluster: SimCluster<unknown>, faults: Faults): Set<string> {
  if (!faults.repairs.idle) return new Set();
  const { present } = cluster;
  const random = cluster.world.randomFor('dead');
  const shuffled = [...present].sort(() => random.fraction() - 0.5);
  const deadCount = Math.floor((present.length - 1) / 2);
  const dead = shuffled.slice(0, deadCount);
  const isSafe = !faults.repairs.changed || changesArePersisted(cluster, shuffled.slice(deadCount));
  return new Set(isSafe ? dead : []);
}

/** Whether these members have persisted that each group's last membership change is committed. */
function changesArePersisted(cluster: SimCluster<unknown>, names: readonly string[]): boolean {
  const engines = names.flatMap((name) => cluster.running(name)?.engine ?? []);
  const groups = engines[0]?.system.state.groups ?? [];
  return [0, ...groups.map(({ id }) => id)].every((id) => {
    const lastChange = cluster.checkers.consensus.lastChange(id);
    return engines.every(({ log }) => {
      const { hardState, base } = log.group(id)?.written ?? unwritten;
      return log.idle && Math.max(hardState.commit, base.index) >= lastChange;
    });
  });
}

/** The state of a group that is absent from the log. */
const unwritten = { hardState: { commit: 0 }, base: { index: 0 } };

/** Whether all replicas have applied everything that was committed. */
function hasConverged(cluster: SimCluster<unknown>, names: readonly string[]): boolean {
  const { consensus } = cluster.checkers;
  return names.every((name) => {
    const engine = cluster.running(name)?.engine;
    if (engine === undefined) return false;
    return [0, ...engine.system.state.groups.map(({ id }) => id)].every(
      (id) => (engine.replica(id)?.appliedIndex ?? 0) >= consensus.committedIndex(id),
    );
  });
}

function runFinalChecks<Service>(cluster: SimCluster<Service>, subject: Subject<Service>): void {
  const { findings, checkers } = cluster;
  for (const { rule, message } of subject.judge?.() ?? []) findings.report(rule, message);
  if (subject.fresh !== undefined) {
    checkers.states.replay(subject.application.group, subject.fresh());
  }
  const running = cluster.present.flatMap((name) => {
    const engine = cluster.running(name)?.engine;
    return engine === undefined ? [] : [{ name, replicas: engine.replicas() }];
  });
  compareSessions(findings, running);
  for (const name of cluster.present) {
    const incarnation = cluster.running(name);
    if (incarnation === undefined || subject.check === undefined) continue;
    try {
      const result = subject.check(incarnation.service, name);
      const hasFailed = result === false || typeof result === 'string';
      if (hasFailed) findings.report('check', `the check fails on ${name}: ${result}`);
    } catch (error) {
      findings.report('check', `the check fails on ${name}: ${(error as Error).message}`);
    }
  }
}

/** Reports an error thrown by simulated code, the nondeterminism trap or an assertion. */
function reportThrown(cluster: SimCluster<unknown>, error: unknown): void {
  const cause = error instanceof SimulationError ? (error.cause ?? error) : error;
  const text = cause instanceof Error ? cause.message : String(cause);
  cluster.findings.report('thrown', text);
}
