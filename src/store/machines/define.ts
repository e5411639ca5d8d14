/** `machine()` with the types of `store.machine()`, and the check of what a store cannot run. */
import { wrongValue } from '../../base/known-options.ts';
import { invalid } from '../../machine/check-init.ts';
import { MachineDefinition, type MachineInit, storeDefinitions } from '../../machine/definition.ts';
import type {
  CommandTable,
  DefinitionFacts,
  QueryTable,
  SchemaTable,
  StateOf,
  StateShape,
} from '../../machine/shape.ts';
import type { StoreCommandContext } from './context.ts';

/**
 * Defines a state machine for `store.machine()`. It is the `machine()` of `quorate`, with commands that get
 * a {@link StoreCommandContext}.
 *
 * @throws QuorateError `invalid-config`
 *
 * @example
 * ```ts
 * import { machine, map } from 'quorate/store';
 *
 * export const visits = machine({
 *   state: { lastSeen: map<string, Date>() },
 *   commands: { visit: ({ lastSeen }, user: string, { time }) => void lastSeen.set(user, time) },
 *   queries: { lastSeen: ({ lastSeen }, user: string) => lastSeen.get(user) },
 * });
 * ```
 */
export function machine<
  Shape extends StateShape,
  Commands extends CommandTable<StateOf<Shape>, Schemas, StoreCommandContext>,
  Queries extends QueryTable<StateOf<Shape>> = Record<never, never>,
  Schemas extends SchemaTable = Record<never, never>,
>(
  init: Pick<
    MachineInit<Shape, Commands, Queries, Schemas>,
    'state' | 'inputs' | 'commands' | 'queries' | 'retired'
  >,
): MachineDefinition<Shape, Commands, Queries, Schemas> {
  const definition = new MachineDefinition<Shape, Commands, Queries, Schemas>(init);
  storeDefinitions.add(definition);
  return definition;
}

/** What a store needs of a definition. */
export interface StoreDefinition extends DefinitionFacts {
  readonly retired: readonly string[];
}

/** @throws QuorateError `invalid-config` */
export function checkDefinition(definition: unknown): asserts definition is StoreDefinition {
  if (!(definition instanceof MachineDefinition))
    throw wrongValue(
      'the definition',
      definition,
      'the result of machine(), imported from the same copy of the package as the store',
    );
  for (const option of ['from', 'migrate'] as const) {
    if (!definition[option]) continue;
    const text = `store.machine() has no versions, so remove \`${option}\`: to change the state's shape, add a field and fill it with a command`;
    throw invalid(option, text);
  }
  if (!definition.onDisk) return;
  const text =
    "store.machine() keeps a copy of the state in memory, so remove `on: 'disk'`: put large data in a keyspace";
  throw invalid('on', text);
}
