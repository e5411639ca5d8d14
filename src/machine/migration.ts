/** Migrates a state to a later version by running each version's `migrate` in turn. */
import { refusalFrom } from './answer.ts';
import { Refusal } from './refusal.ts';
import type { DefinitionFacts } from './shape.ts';
import type { MachineState } from './state.ts';

/** The version to migrate to, and how to treat non-collection fields. */
export interface MigrationTarget {
  readonly version: number;
  /**
   * Whether non-collection fields carry over by name from the previous version, as collections do.
   */
  readonly keepsPlain?: boolean;
}

/** Creates a version's initial state on top of the previous version's. */
export type MakeState = (definition: DefinitionFacts, before: MachineState) => MachineState;

/**
 * The next version to activate on the way from `active` to `latest`. The log entry records the
 * `prefill` setting, so that editing the definition never changes a replay. One entry can therefore
 * span only versions with the same setting.
 */
export function nextTarget(
  { chain }: DefinitionFacts,
  active: number,
  latest: number,
): Required<MigrationTarget> {
  const steps = chain.filter(({ version }) => version > active && version <= latest).reverse();
  const keepsPlain = steps[0]?.prefill ?? true;
  const other = steps.findIndex(({ prefill }) => prefill !== keepsPlain);
  return { version: other < 0 ? latest : steps[other - 1]!.version, keepsPlain };
}

/** @throws Refusal that names the version whose migration failed, and its error */
export function migrated(
  before: MachineState,
  { chain }: DefinitionFacts,
  { version, keepsPlain = false }: MigrationTarget,
  make: MakeState,
  isStrict: boolean,
): MachineState {
  const steps = chain.filter(
    (each) => each.version > before.definition.version && each.version <= version,
  );
  return steps.reduceRight((old, next) => {
    const state = make(next, old);
    if (keepsPlain) state.takeOverPlain(old);
    try {
      old.run(isStrict ? 'source' : 'lenient', (source) =>
        state.run(isStrict ? 'command' : 'lenient', (target) => next.migrate?.(source, target)),
      );
    } catch (error) {
      const { code, message } = refusalFrom(error, isStrict);
      const text = `the migration to version ${next.version} failed: ${message}`;
      throw new Refusal(code, text, { cause: error });
    }
    return state;
  }, before);
}
