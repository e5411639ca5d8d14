/** Lets only one limiter of a store use an adapter's default prefix. Two would share their counts. */

import { QuorateError } from '../base/errors.ts';
import type { Cancel } from '../ports/callbacks.ts';
import { perStore } from '../store/runtime/per-store.ts';
import type { Store } from '../store/store.ts';

const ownersOf = perStore(() => new Map<string, object>());

/**
 * Does nothing if the prefix is given: limiters with the same one share their counts on purpose.
 *
 * @returns a function that frees the default prefix
 * @throws QuorateError `invalid-config`
 */
export function claimDefaultPrefix(
  store: Store,
  adapter: string,
  options: { readonly local?: boolean; readonly prefix?: unknown; readonly keyPrefix?: unknown },
  setting: 'prefix' | 'keyPrefix' = 'prefix',
): Cancel {
  if (options[setting] !== undefined) return () => {};
  const owners = ownersOf(store.core);
  // Local and exact counts are stored apart.
  const name = options.local ? `local ${adapter}` : adapter;
  if (owners.has(name)) {
    const text = `this store already has a limiter of ${adapter} without a \`${setting}\`, and a second would share its counts: give each its own \`${setting}\`, or the same one to share them`;
    throw new QuorateError('invalid-config', text, { details: { setting } });
  }
  const owner = {};
  owners.set(name, owner);
  return () => {
    if (owners.get(name) === owner) owners.delete(name);
  };
}
