/**
 * The types that make up a machine definition. They are in their own module so that code that runs
 * a definition does not import the code that builds it.
 */
import type { MachineContext } from './context.ts';
import type { Part } from './parts.ts';
import type { StandardSchema } from './standard-schema.ts';

/** The fields of a state: collections, and plain values whose total size must stay small. */
export type StateShape = Readonly<Record<string, unknown>>;

/** A state as commands and queries see it. */
export type StateOf<Shape> = {
  [Name in keyof Shape]: Shape[Name] extends Part<infer Collection> ? Collection : Shape[Name];
};

/** A command handler. It modifies the state and returns a result, or throws and is rolled back. */
export type CommandFunction<
  State = never,
  Input = never,
  Output = unknown,
  Context = MachineContext,
> = (state: State, input: Input, context: Context) => Output;

/** Input schemas by command name. */
export type SchemaTable = Readonly<Record<string, StandardSchema<unknown, unknown>>>;

/** The output type of a schema. */
export type SchemaOutput<Schema> =
  Schema extends StandardSchema<infer _Given, infer Output> ? Output : never;

/** Command handlers by name. A command with a schema receives the schema's output. */
export type CommandTable<
  State = never,
  Schemas = Record<never, never>,
  Context = MachineContext,
> = {
  readonly [Name in keyof Schemas]?: CommandFunction<
    State,
    SchemaOutput<Schemas[Name]>,
    unknown,
    Context
  >;
} & { readonly [Name in string]: CommandFunction<State, never, unknown, Context> | undefined };

/** A query handler, which has read-only access to the state. */
export type QueryFunction<State = never> = (state: State, input: never) => unknown;

/** Queries by name. */
export type QueryTable<State = never> = Readonly<Record<string, QueryFunction<State>>>;

/** The internal form of a command. */
export interface DefinedCommand {
  readonly name: string;
  /** The machine version that introduced or last changed the command. */
  readonly since: number;
  readonly schema: StandardSchema<unknown, unknown> | undefined;
  readonly run: (state: unknown, input: unknown, context: MachineContext) => unknown;
}

/** The properties of a definition that are needed to run it. */
export interface DefinitionFacts {
  readonly version: number;
  /** The oldest version that this definition supports. */
  readonly base: number;
  readonly state: StateShape;
  readonly commands: ReadonlyMap<string, DefinedCommand>;
  readonly queries: ReadonlyMap<string, (state: unknown, input: unknown) => unknown>;
  readonly migrate: ((before: unknown, state: unknown) => void) | undefined;
  readonly prefill: boolean;
  readonly changesKeptMax: number;
  /** Whether the state is stored on disk. */
  readonly onDisk: boolean;
  /** This definition and its predecessors, newest first. */
  readonly chain: readonly DefinitionFacts[];
}
