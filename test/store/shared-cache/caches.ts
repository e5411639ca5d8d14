/** Two processes with one shared cache, on virtual time. */

import { type SharedCacheOptions, type Store, text } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { rig } from '../support/rig.ts';

export function caches(options: SharedCacheOptions = {}, t = rig()) {
  const open = (store: Store) => store.sharedCache('c', text, options);
  const counters = () =>
    t.records().filter((key) => /^(quorate\/counter|#cache)\/c%![kt]/.test(key));
  return { ...t, open, counters, here: open(t.store), there: open(t.other) };
}

/** A cluster in the rollback window after an upgrade from 0.8. */
export function belowLevel() {
  const t = rig();
  t.cluster.memory.features = featuresBefore('release-0.9');
  return t;
}
