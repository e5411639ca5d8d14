/**
 * An application's state machine definition: its state, commands and queries. The call types of
 * groups, clients and the simulator are inferred from it.
 *
 * A definition has a version, and may name its predecessor (`from`) and a migration (`migrate`). An
 * upgraded member runs the old version until the log activates the new one (see
 * `typed-machine.ts`), so all replicas switch at the same entry.
 */
import { checkKeptFields, invalid, readInit } from './check-init.ts';
import type { MachineContext } from './context.ts';
import { Part } from './parts.ts';
import type {
  CommandTable,
  DefinedCommand,
  DefinitionFacts,
  QueryTable,
  SchemaTable,
  StateOf,
  StateShape,
} from './shape.ts';
import { TypedMachine, type TypedMachineOptions } from './typed-machine.ts';

/** Any state machine definition. */
export type AnyDefinition = MachineDefinition<StateShape, CommandTable, QueryTable, SchemaTable>;

/** The argument of {@link machine}. */
export interface MachineInit<
  Shape extends StateShape,
  Commands,
  Queries,
  Schemas = SchemaTable,
  Before extends StateShape = StateShape,
> {
  readonly state: Shape;
  /**
   * Input schemas by command name. Any Standard Schema works, such as valibot, zod or arktype. The
   * proposer validates the input before replication, and the command receives the schema's output
   * on every replica. Default: no validation.
   */
  readonly inputs?: Schemas;
  readonly commands: Commands;
  /** Read-only query handlers, by name. Default: none. */
  readonly queries?: Queries & QueryTable<StateOf<Shape>>;
  /** 1 … 2^31; larger than that of `from`. Default 1. */
  readonly version?: number;
  /** The previous version, which members run until they are upgraded. Default: none. */
  readonly from?: MachineDefinition<Before, CommandTable, QueryTable, SchemaTable>;
  /**
   * Builds this version's state from the previous one, and must be deterministic. Collections with
   * the same name and kind are shared by both states and need no migration. Default: none.
   */
  readonly migrate?: (before: StateOf<Before>, state: StateOf<Shape>) => void;
  /**
   * Whether plain values (non-collection fields) start with the previous version's value of the
   * same name before `migrate` runs. With `false` they start with their initial value.
   * Default `true`. Does not affect a migration that has already run.
   */
  readonly prefill?: boolean;
  /** Commands whose input differs from that of the previous version. Default: none. */
  readonly changed?: readonly (keyof Commands & string)[];
  /** How many recent commands are retained for `changes()`. Default 1,000. */
  readonly changesKeptMax?: number;
  /**
   * Fields that were removed on purpose, and not renamed. A group's new version deletes their data after
   * `migrate`, and `store.machine()` ignores it. Default: none.
   */
  readonly retired?: readonly string[];
}

/** A {@link MachineInit} with any shape for the previous version's state. */
type AnyInit<Shape extends StateShape, Commands, Queries, Schemas> = Omit<
  MachineInit<Shape, Commands, Queries, Schemas>,
  'migrate'
> & { readonly migrate?: (before: never, state: StateOf<Shape>) => void };

/** The default number of commands retained for `changes()`. */
const changesKeptMaxDefault = 1000;

/**
 * A state machine definition, created by {@link machine}. `_Context` lets a function that takes a
 * definition say which context the commands of an inline one get.
 */
export class MachineDefinition<
  out Shape extends StateShape,
  out Commands,
  out Queries,
  out Schemas,
  _Context = MachineContext,
> implements DefinitionFacts
{
  /** Carries the command and query types. It does not exist at run time. */
  declare readonly types: {
    readonly state: Shape;
    readonly commands: Commands;
    readonly queries: Queries;
    readonly inputs: Schemas;
  };
  readonly version: number;
  /** The oldest version that this definition supports. */
  readonly base: number;
  readonly state: Shape;
  readonly commands: DefinitionFacts['commands'];
  readonly queries: DefinitionFacts['queries'];
  readonly from: DefinitionFacts | undefined;
  readonly migrate: DefinitionFacts['migrate'];
  readonly prefill: boolean;
  readonly changesKeptMax: number;
  readonly onDisk: boolean;
  /** @internal */
  readonly retired: readonly string[];

  /** @throws QuorateError `invalid-config` */
  constructor(init: AnyInit<Shape, Commands, Queries, Schemas>) {
    init = readInit(init);
    const {
      state,
      inputs = {},
      commands,
      queries = {},
      version = 1,
      from,
      migrate,
      changed = [],
    } = init;
    if (!Number.isInteger(version) || version < 1 || version > 2 ** 31) {
      throw invalid('version', "a machine's `version` must be a positive integer");
    }
    if (from !== undefined && !(from instanceof MachineDefinition)) {
      throw invalid('from', '`from` must be the previous version of the machine');
    }
    if (from !== undefined && from.version >= version) {
      throw invalid(
        'version',
        `machine version ${version} must be greater than the version of \`from\`, which is ${from.version}`,
      );
    }
    this.version = version;
    this.base = from?.base ?? version;
    this.state = state;
    this.onDisk = Object.values(state).some((part) => part instanceof Part && part.on === 'disk');
    if (from !== undefined && from.onDisk !== this.onDisk) {
      throw invalid(
        'from',
        'all versions of a machine must use the same storage, either memory or disk',
      );
    }
    this.from = from;
    this.migrate = migrate as DefinitionFacts['migrate'];
    this.prefill = init.prefill ?? true;
    this.changesKeptMax = init.changesKeptMax ?? changesKeptMaxDefault;
    this.retired = [...(init.retired || [])];
    if (from !== undefined) checkKeptFields(from.state, this);
    this.queries = new Map(Object.entries(queries as Readonly<Record<string, DefinedQuery>>));
    this.commands = new Map(
      Object.entries(commands as Readonly<Record<string, DefinedCommand['run']>>).map(
        ([name, run]) => {
          const known = (changed as readonly string[]).includes(name)
            ? undefined
            : from?.commands.get(name);
          const schema = Object.hasOwn(inputs as SchemaTable, name)
            ? (inputs as SchemaTable)[name]
            : undefined;
          return [name, { name, since: known?.since ?? version, schema, run }];
        },
      ),
    );
    const stray = Object.keys(inputs as SchemaTable).find((name) => !this.commands.has(name));
    if (stray !== undefined)
      throw invalid('inputs', `the machine does not define the command ${stray}`);
  }

  /** This definition and its predecessors, newest first. */
  get chain(): readonly DefinitionFacts[] {
    return [this, ...(this.from?.chain ?? [])];
  }

  /** Creates the state machine of one replica, for the engine or a simulation to run. */
  create(options: TypedMachineOptions = {}): TypedMachine<Shape, Commands, Queries, Schemas> {
    return new TypedMachine(this, options);
  }
}

type DefinedQuery = (state: unknown, input: unknown) => unknown;

/**
 * Defines a replicated state machine.
 *
 * @throws QuorateError `invalid-config`
 *
 * @example
 * ```ts
 * import { machine, map } from 'quorate';
 *
 * export const counters = machine({
 *   state: { values: map<bigint, bigint>() },
 *   commands: {
 *     inc({ values }, { key, by }: { key: bigint; by: bigint }) {
 *       const next = (values.get(key) ?? 0n) + by;
 *       values.set(key, next);
 *       return next;
 *     },
 *   },
 *   queries: { get: ({ values }, key: bigint) => values.get(key) },
 * });
 * ```
 */
export function machine<
  Shape extends StateShape,
  Commands extends CommandTable<StateOf<Shape>, Schemas, Context>,
  Queries extends QueryTable<StateOf<Shape>> = Record<never, never>,
  Schemas extends SchemaTable = Record<never, never>,
  Before extends StateShape = StateShape,
  Context = MachineContext,
>(
  init: MachineInit<Shape, Commands, Queries, Schemas, Before>,
): MachineDefinition<Shape, Commands, Queries, Schemas, Context> {
  return new MachineDefinition(init);
}

/** The definitions from the `machine()` of `quorate/store`. @internal */
export const storeDefinitions = new WeakSet<object>();
