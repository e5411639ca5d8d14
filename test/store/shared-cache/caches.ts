/** Two processes with one shared cache, on virtual time. */
import { featuresOf } from '../../../src/base/features.ts';
import { type SharedCacheOptions, type Store, text } from '../../../src/store.ts';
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
  t.cluster.memory.features = new Set(featuresOf((release) => release < 'release-0.9'));
  return t;
}
