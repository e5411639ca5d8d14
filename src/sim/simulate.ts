/**
 * Simulation testing for application state machines: runs the user's workload on real members under
 * fault injection, and checks the replication guarantees. If replicas return different results, it
 * reports the command.
 */

import { type NamesOf, readOptions, wrongValue } from '../base/known-options.ts';
import type { Machine } from '../engine/group/machine.ts';
import type { InputOf, OutputOf } from '../machine/calls.ts';
import type { AnyDefinition } from '../machine/definition.ts';
import type { Group } from '../member/groups/group.ts';
import type { TypedGroup } from '../member/groups/typed-group.ts';
import type { Random } from '../ports/random.ts';
import { SimulationFailure } from './failure.ts';
import type { MachineDescriber } from './report/last-commands.ts';
import { typedCommand, typedState } from './report/typed-descriptions.ts';
import { type FaultKind, faultKinds, planOf } from './run/plan.ts';
import type { Subject } from './run/run.ts';
import { Tally } from './run/tally.ts';
import { attempt, type FailureReport, type TrialOptions } from './run/trial.ts';

/** The argument of a workload step. */
export interface WorkloadContext<Service> {
  /** The group on this client's member. */
  readonly group: Service;
  /** This client's seeded generator. Use no other source of randomness. */
  readonly random: Random;
  /** The client's number, unique within the run. */
  readonly client: number;
}

/** Options of `simulate()`. */
export interface SimulateOptions<Service> {
  /**
   * One step of a client, called repeatedly. A `QuorateError` or `Refusal` ends only the step. Any
   * other error fails the run, as does a runtime error such as a TypeError in a command.
   */
  readonly workload: (context: WorkloadContext<Service>) => Promise<unknown>;
  /**
   * Checks each member's local state after the cluster has recovered. To fail the run, throw, or
   * return false or a description of the problem. Default: none.
   */
  readonly check?: (group: Service) => unknown;
  /**
   * Called before each run. Reset any state that `workload` keeps outside the state machine here:
   * there is one run per seed, and many more to shrink a failure. Default: none.
   */
  readonly beforeRun?: () => void;
  /** The cluster size. Default: 3 or 5, chosen by the seed. */
  readonly members?: number;
  /** The kinds of faults to inject; an empty array disables faults. Default: all. */
  readonly faults?: readonly FaultKind[];
  /** The first seed, in 0 … 2^53 − 1. Default 1. */
  readonly seed?: number;
  /** The number of seeds to run. Default 10. */
  readonly seeds?: number;
  /** How long faults are injected, in virtual milliseconds. Default: chosen by the seed. */
  readonly faultyMs?: number;
  /** The maximum number of runs used to shrink a failure. Default 40. */
  readonly shrinkRunsMax?: number;
}

const simulateOptionNames: NamesOf<SimulateOptions<unknown>> = {
  workload: 'function',
  check: 'function',
  members: 'number',
  faults: 'list',
  seed: 'number',
  seeds: 'number',
  faultyMs: 'number',
  shrinkRunsMax: 'number',
  beforeRun: 'function',
};

/** @throws QuorateError `invalid-config`, before anything is run */
export function readSimulationOptions<
  Options extends Pick<SimulateOptions<never>, 'members' | 'faults'> & {
    readonly workload?: unknown;
  },
>(options: Options): Options {
  options = readOptions(options, simulateOptionNames);
  const { workload, members = 1, faults = [] } = options;
  if (typeof workload !== 'function') throw wrongValue('workload', workload, 'a function');
  if (members < 1) throw wrongValue('members', members, '1 or more');
  const unknown = faults.find((kind) => !faultKinds.includes(kind));
  if (unknown !== undefined) {
    throw wrongValue('a fault kind', unknown, `one of ${faultKinds.join(', ')}`);
  }
  return options;
}

/** Calls a query synchronously on one member's local state. */
type OwnCall<Input, Output> = undefined extends Input
  ? (input?: Input) => Output
  : (input: Input) => Output;

/** A definition's queries, run synchronously against one member's local state. */
export type OwnQueries<Definition extends AnyDefinition> = {
  readonly [Name in keyof Definition['types']['queries']]: OwnCall<
    InputOf<Definition['types']['queries'][Name]>,
    OutputOf<Definition['types']['queries'][Name]>
  >;
};

/** Options of `simulate()` for a definition from `machine()`. */
export interface TypedSimulateOptions<Definition extends AnyDefinition>
  extends Omit<SimulateOptions<TypedGroup<Definition>>, 'check'> {
  /**
   * Checks each member's local state through its queries after the cluster has recovered. To fail
   * the run, throw, or return false or a description of the problem. Default: none.
   */
  readonly check?: (queries: OwnQueries<Definition>, group: TypedGroup<Definition>) => unknown;
}

/** The result of `simulate()`. */
export interface SimulationSummary {
  readonly seeds: number;
  readonly events: number;
  /** The total virtual time of all runs. */
  readonly virtualMs: number;
  readonly operations: { readonly done: number; readonly failed: number; readonly unknown: number };
  /**
   * Rejected workload steps by error code, from the state machine or the cluster. If nearly all
   * steps were rejected, the simulation tested little.
   */
  readonly refusals: Readonly<Record<string, number>>;
  /** Faults injected, by kind. */
  readonly faults: Readonly<Record<string, number>>;
}

/** Adapts one kind of state machine, typed or custom, to the simulator. */
export interface MachineKind<Service> {
  readonly open: Subject<Service>['application']['open'];
  readonly fresh: (() => Machine) | undefined;
  readonly describer?: Pick<MachineDescriber, 'command' | 'state'>;
  /** Wraps a standalone machine, which has no member, so that the user's check can run on it. */
  readonly alone: (machine: Machine) => Service;
}

const groupName = 'simulated';
const seedsDefault = 10;
const shrinkRunsDefault = 40;

/** Adapts a custom `Machine`, with a new instance for each replica. */
export function rawMachine<State extends Machine>(make: () => State): MachineKind<Group<State>> {
  return {
    open: (member, { timeoutMs }) => member.group(groupName, make(), { timeoutMs }),
    fresh: make,
    alone: (machine) => ({ machine }) as Group<State>,
  };
}

/** Adapts a definition from `machine()`. */
export function typedMachine<Definition extends AnyDefinition>(
  definition: Definition,
): MachineKind<TypedGroup<Definition>> {
  return {
    open: (member, { timeoutMs }) => member.group(groupName, definition, { timeoutMs }),
    // On-disk state is compared across members but not replayed, which would need a store.
    fresh: definition.onDisk ? undefined : () => definition.create({ name: groupName }),
    describer: { command: typedCommand, state: typedState },
    alone: (machine) => ({ machine }) as TypedGroup<Definition>,
  };
}

/** A typed machine's queries, run against one member's local state. */
export function ownQueries<Definition extends AnyDefinition>({
  machine,
}: TypedGroup<Definition>): OwnQueries<Definition> {
  const calls: Record<string, (input?: unknown) => unknown> = Object.create(null);
  for (const name of machine.definition.queries.keys()) {
    calls[name] = (input) => machine.ask(name, input);
  }
  return Object.freeze(calls) as OwnQueries<Definition>;
}

/** Runs seeds in sequence, and throws on the first failure. */
export async function simulateKind<Service>(
  kind: MachineKind<Service>,
  options: SimulateOptions<Service>,
  reporting: Pick<TrialOptions, 'replay' | 'readPlayer'> & {
    /** Saves a failure's HTML page if requested. Returns a note for the error message. */
    readonly keepPage: (failure: FailureReport) => Promise<string>;
  },
): Promise<SimulationSummary> {
  const { workload, check, beforeRun, seed = 1, seeds = seedsDefault } = options;
  const { shrinkRunsMax = shrinkRunsDefault, members, faults, faultyMs } = options;
  const tally = new Tally();
  const subject: Subject<Service> = {
    application: {
      group: groupName,
      open: kind.open,
      step: (group, { random, client }) => workload({ group, random, client }),
    },
    fresh: kind.fresh,
    check: check === undefined ? undefined : (group) => check(group),
    describer: {
      ...kind.describer,
      fresh: kind.fresh,
      check: check === undefined ? undefined : (machine) => check(kind.alone(machine)),
    },
  };
  const begin = (): Subject<Service> => {
    beforeRun?.();
    return subject;
  };
  for (let at = 0; at < seeds; at++) {
    const plan = planOf(seed + at, { members, faults, faultyMs });
    const { result, failure } = await attempt(plan, begin, { shrinkRunsMax, ...reporting });
    if (failure !== undefined) {
      const page = await reporting.keepPage(failure);
      throw new SimulationFailure({ ...failure, text: `${failure.text}\n\n${page}` });
    }
    const { events, virtualMs, operations } = result;
    const numbers = { seed: plan.seed, events, virtualMs, realMs: 0, operations, checked: 0 };
    tally.add({ ...numbers, faults: [...result.faults], refusals: [...result.refusals] });
  }
  const { events, virtualMs, operations } = tally;
  const refusals = Object.fromEntries([...tally.refusals].sort((a, b) => b[1] - a[1]));
  const byKind = Object.fromEntries(tally.faults);
  return { seeds: tally.seeds, events, virtualMs, operations, refusals, faults: byKind };
}
