/** The options and results of `simulateStore()`. */
import { checkInteger, checkNumber } from '../base/check-number.ts';
import { type NamesOf, readOptions, readValue, wrongValue } from '../base/known-options.ts';
import type { Random } from '../ports/random.ts';
import type { Store } from '../store/store.ts';

export const faultKinds = [
  'crash',
  'lost-reply',
  'partition',
  'deploy',
  'recovery',
  'give-up',
] as const;

/** A kind of fault. */
export type StoreFaultKind = (typeof faultKinds)[number];

/** The second argument of `start`. */
export interface StartContext {
  /** Wraps a fake of another system, an object or a function, so that faults can strike at its calls. */
  readonly outside: <Fake extends object>(fake: Fake) => Fake;
  /**
   * Registers what the outside world does when this instance dies or exits, such as closing its connections,
   * which releases their locks and rolls back their transactions.
   */
  readonly onCrash: (end: () => unknown) => void;
  /** The instance's name. Each replacement has a new one. */
  readonly instance: string;
}

/** The argument of `workload`. */
export interface StoreWorkloadContext<App> {
  /** What `start` returned on the instance that gets this call. */
  readonly app: App;
  /** Gives the same values again when the call is repeated. */
  readonly random: Random;
  /** The call's number within the run, from 0. */
  readonly call: number;
}

/** How one attempt of a workload call ended. A call is repeated after an `unknown` attempt, unless its client gives up. */
export type WorkloadOutcome<Value> = { readonly call: number } & (
  | { readonly state: 'confirmed'; readonly value: Value; readonly error?: undefined }
  | { readonly state: 'rejected' | 'unknown'; readonly value?: undefined; readonly error?: unknown }
);

/** The argument of `check`. */
export interface StoreCheckContext<App, Value> {
  /** What `start` returned on a running instance. */
  readonly app: App;
  /** In the order in which they ended. */
  readonly outcomes: readonly WorkloadOutcome<Value>[];
}

/** Options of `simulateStore()`. */
export interface SimulateStoreOptions<App, Value> {
  /** Called at each start of an instance. It starts the workers, and returns the `app`. */
  readonly start: (store: Store, context: StartContext) => App | Promise<App>;
  /** One request of a client. A programming error, an `invalid-config` or a failed assertion fails the run. */
  readonly workload: (context: StoreWorkloadContext<App>) => Value | Promise<Value>;
  /** Called at the end of each run. It passes only by returning `true`. To say why it fails, throw or return a text. Default: none. */
  readonly check?: (context: StoreCheckContext<App, Value>) => unknown;
  /** Resets your fakes before each of the many runs. Default: none. */
  readonly beforeRun?: () => unknown;
  /** The number of instances. Default 3. */
  readonly instances?: number;
  /** The workload calls of a run. Default: 6, and up to 20 when faults are combined. */
  readonly calls?: number;
  /** The kinds of faults to inject. Default: all, but no `recovery` with `recover: 'manual'`. */
  readonly faults?: readonly StoreFaultKind[];
  /** Your `cluster.recover`. Default `auto`. */
  readonly recover?: 'auto' | 'manual';
  /** `check` runs once nothing runs, or is due within this much virtual time. Default 120,000. */
  readonly settleMs?: number;
  /** The first seed, in 0 … 2^53 − 1. Default 1. */
  readonly seed?: number;
  /** The number of seeds. Each has up to a few hundred runs. Default 1. */
  readonly seeds?: number;
}

/** The result of `simulateStore()`. */
export interface StoreSimulationSummary {
  readonly seeds: number;
  readonly runs: number;
  /** The single faults that were not tried, because the application is too large for a seed's budget. */
  readonly skippedPoints: number;
  /** The attempts of all runs. If few were confirmed, the simulation tested little. */
  readonly outcomes: Readonly<Record<WorkloadOutcome<unknown>['state'], number>>;
  /** Faults injected, by kind. */
  readonly faults: Readonly<Partial<Record<StoreFaultKind, number>>>;
}

/** The `report` of a failed `simulateStore()`. */
export interface StoreFailureReport {
  readonly seed: number;
  readonly rule: 'check' | 'error' | 'real-io' | 'never-settles';
  readonly message: string;
  /** The fewest faults that cause the failure. */
  readonly faults: readonly { readonly kind: StoreFaultKind; readonly text: string }[];
  /** The report as plain text. */
  readonly text: string;
}

type AnyOptions = SimulateStoreOptions<unknown, unknown>;
export type Settings = AnyOptions & Required<Omit<AnyOptions, 'check' | 'beforeRun' | 'calls'>>;

const optionNames: NamesOf<AnyOptions> = {
  start: 'function',
  workload: 'function',
  check: 'function',
  beforeRun: 'function',
  instances: 'number',
  calls: 'number',
  faults: 'list',
  recover: ['auto', 'manual'],
  settleMs: 'number',
  seed: 'number',
  seeds: 'number',
};

/** @throws QuorateError `invalid-config` */
export function readSettings(given: AnyOptions): Settings {
  const options = readOptions(given, optionNames);
  const { instances = 3, recover = 'auto', settleMs = 120_000, seed = 1, seeds = 1 } = options;
  const { faults = faultKinds.filter((kind) => kind !== 'recovery' || recover === 'auto') } =
    options;
  for (const name of ['start', 'workload'] as const)
    if (options[name] === undefined) throw wrongValue(name, undefined, 'a function');
  for (const kind of faults) readValue('a fault kind', String(kind), faultKinds);
  if (faults.length > 0 && faults.every((kind) => kind === 'give-up'))
    throw wrongValue(
      'the only fault',
      'give-up',
      "combined with one that cuts requests off, as in ['crash', 'give-up']",
    );
  checkInteger('instances', instances, 1);
  checkInteger('calls', options.calls, 1);
  checkNumber('settleMs', settleMs, { max: 365 * 86_400_000 });
  checkInteger('seed', seed, 0);
  checkInteger('seeds', seeds, 1);
  return { ...options, instances, faults, recover, settleMs, seed, seeds };
}
