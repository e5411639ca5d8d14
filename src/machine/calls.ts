/** The method types that a definition provides on a group, on a client and in a simulation. */
import type { MachineDefinition } from './definition.ts';
import type { StateShape } from './shape.ts';
import type { StandardSchema } from './standard-schema.ts';

/** A definition whose commands take any context. */
type Defined = MachineDefinition<StateShape, unknown, unknown, unknown>;

/** The input type of a command or query. */
export type InputOf<Function_> = Function_ extends (
  state: never,
  input: infer Input,
  ...rest: never[]
) => unknown
  ? Input
  : never;

/** The result type of a command or query. */
export type OutputOf<Function_> = Function_ extends (...args: never[]) => infer Output
  ? Output
  : never;

/** A command's argument type: its schema's input, or the handler's input if it has no schema. */
export type GivenOf<Schemas, Name, Function_> = Name extends keyof Schemas
  ? Schemas[Name] extends StandardSchema<infer Given, infer _Output>
    ? Given
    : never
  : InputOf<Function_>;

/** A command or query method. The input is optional if its type accepts undefined. */
export type Call<Input, Output, Options> = undefined extends Input
  ? (input?: Input, options?: Options) => Promise<Output>
  : (input: Input, options?: Options) => Promise<Output>;

/** One method for each command of a definition. */
export type CommandCalls<Definition extends Defined, Options> = {
  readonly [Name in keyof Definition['types']['commands']]: Call<
    GivenOf<Definition['types']['inputs'], Name, Definition['types']['commands'][Name]>,
    OutputOf<Definition['types']['commands'][Name]>,
    Options
  >;
};

/** One method for each query of a definition. */
export type QueryCalls<Definition extends Defined, Options> = {
  readonly [Name in keyof Definition['types']['queries']]: Call<
    InputOf<Definition['types']['queries'][Name]>,
    OutputOf<Definition['types']['queries'][Name]>,
    Options
  >;
};
