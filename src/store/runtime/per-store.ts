/** State that a feature keeps for each store. The runtime so needs to know no feature. */
import type { Core } from './core.ts';

/** Returns a getter, which creates the state when a store first needs it. */
export function perStore<State>(create: (core: Core) => State): (core: Core) => State {
  const states = new WeakMap<Core, State>();
  return (core) => {
    const known = states.get(core);
    if (known !== undefined) return known;
    const state = create(core);
    states.set(core, state);
    return state;
  };
}
