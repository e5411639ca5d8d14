/**
 * `quorate/sim`: deterministic simulation testing with virtual clocks, disks and network, and fault
 * injection. Every run can be reproduced from its seed.
 */

import { crc32c } from './base/crc32c.ts';
import { QuorateError } from './base/errors.ts';
import type { Machine } from './engine/group/machine.ts';
import { type AnyDefinition, MachineDefinition, storeDefinitions } from './machine/definition.ts';
import type { Group } from './member/groups/group.ts';
import type { TypedGroup } from './member/groups/typed-group.ts';
import { readConsolePage } from './platform/http/console-page.ts';
import { useProcessWarnings } from './platform/logging/process-warnings.ts';
import {
  coreCount,
  keepText,
  readText,
  runSelf,
  tellParent,
  writeText,
} from './platform/process/simulation-host.ts';
import { replay, seeded } from './platform/process/simulation-seed.ts';
import type { FailureReport } from './sim/run/trial.ts';
import {
  ownQueries,
  rawMachine,
  readSimulationOptions,
  type SimulateOptions,
  type SimulationSummary,
  simulateKind,
  type TypedSimulateOptions,
  typedMachine,
} from './sim/simulate.ts';

export { QuorateError } from './base/errors.ts';
export { SeededRandom } from './base/seeded-random.ts';
export type { Machine } from './engine/group/machine.ts';
export type { Ports } from './ports/ports.ts';
export { fromJsonLines, History, toJsonLines } from './sim/checkers/history.ts';
export {
  checkLinearizable,
  type Model,
  type Observed,
  type Verdict,
} from './sim/checkers/linearizability.ts';
export type { DiskFaults } from './sim/disk-faults.ts';
export { SimulationFailure } from './sim/failure.ts';
export type { LinkFaults, SimNetwork } from './sim/network.ts';
export type { FaultKind } from './sim/run/plan.ts';
export type { FailureReport } from './sim/run/trial.ts';
export type { NodeOptions, SimNode } from './sim/sim-node.ts';
export type {
  OwnQueries,
  SimulateOptions,
  SimulationSummary,
  TypedSimulateOptions,
  WorkloadContext,
} from './sim/simulate.ts';
export { trapNondeterminism } from './sim/trap.ts';
export { World, type WorldOptions } from './sim/world.ts';

/** The platform functions that `quorate sim` needs to run simulations. */
export const simulationHost = {
  coreCount,
  runSelf,
  tellParent,
  readText,
  writeText,
  /** Reads the HTML player for failed runs. Undefined if the build does not include it. */
  async readPlayer(): Promise<string | undefined> {
    return (await readConsolePage()).get('lab.html')?.text;
  },
} as const;

/**
 * Runs a state machine and workload on real members under seeded fault injection, and verifies the
 * replication guarantees and your own checks. Set the environment variable `QUORATE_SEED` to
 * reproduce one seed, and `QUORATE_PAGES` to a directory to save an HTML replay of each failure.
 *
 * @param machine a definition from `machine()`, or a function that creates a `Machine` for each
 *   member
 * @throws SimulationFailure with the seed, shortest failing schedule and timeline; its `report`
 *   includes an HTML version
 *
 * @example
 * ```ts
 * import { type Machine, simulate } from 'quorate/sim';
 *
 * declare function counter(): Machine & { total(): number };
 *
 * await simulate(counter, {
 *   members: 3,
 *   workload: ({ group, random }) => group.propose(Uint8Array.of(random.below(10))),
 *   check: (group) => group.machine.total() >= 0,
 * });
 * ```
 */
export function simulate<Definition extends AnyDefinition>(
  machine: Definition,
  options: TypedSimulateOptions<Definition>,
): Promise<SimulationSummary>;
/** Simulates a custom `Machine`, which encodes its own commands and results. */
export function simulate<State extends Machine>(
  machine: () => State,
  options: SimulateOptions<Group<State>>,
): Promise<SimulationSummary>;
/** Implements both overloads. */
export async function simulate(
  machine: AnyDefinition | (() => Machine),
  options: SimulateOptions<Group> | TypedSimulateOptions<AnyDefinition>,
): Promise<SimulationSummary> {
  useProcessWarnings();
  if (storeDefinitions.has(machine)) {
    const text =
      "simulate() runs Raft groups, and this machine is from quorate/store: test it with simulateStore() from 'quorate/testing'";
    throw new QuorateError('invalid-config', text);
  }
  options = readSimulationOptions(options);
  if (!(machine instanceof MachineDefinition)) {
    return simulateKind(rawMachine(machine), seeded(options as SimulateOptions<Group>), telling);
  }
  const { check, ...rest } = options as TypedSimulateOptions<AnyDefinition>;
  const typed: SimulateOptions<TypedGroup<AnyDefinition>> =
    check === undefined ? rest : { ...rest, check: (group) => check(ownQueries(group), group) };
  return simulateKind(typedMachine(machine), seeded(typed), telling);
}

const telling = { replay, readPlayer: simulationHost.readPlayer, keepPage };

/** Saves a failure's HTML page if requested. Returns its location, or how to request it. */
async function keepPage({ seed, text, html }: FailureReport): Promise<string> {
  const folder = process.env.QUORATE_PAGES;
  if (folder === undefined || folder === '') {
    return 'Set QUORATE_PAGES=FOLDER to save an HTML replay of this run.';
  }
  // Add a hash of the report to the file name, because other tests may fail with the same seed.
  const mark = crc32c(new TextEncoder().encode(text)).toString(16);
  const kept = keepText(folder, `quorate-sim-${seed}-${mark}.html`, html);
  return kept.then(
    (path) => `HTML replay of this run: ${path}`,
    (error: unknown) => `Could not save the HTML replay of this run: ${String(error)}`,
  );
}
