/** Two processes with one shared cache, on virtual time. */

import type { Release } from '../../../src/base/features.ts';
import { CacheRows } from '../../../src/primitives/cache-rows.ts';
import { type SharedCacheOptions, type Store, text } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { rig } from '../support/rig.ts';

export function caches(options: SharedCacheOptions = {}, t = rig()) {
  const open = (store: Store) => store.sharedCache('c', text, options);
  /** The counters of tags and of older levels, and then an empty name for each row. */
  const counters = () => {
    const rows = CacheRows.toRead(t.cluster.memory.machine.store.records, 'quorate/counter/c%!');
    const others = t.records().filter((key) => /^(quorate\/counter|#cache)\/c%![kt]/.test(key));
    return [...others, ...Array<string>(rows?.totals.size ?? 0).fill('')];
  };
  return { ...t, open, counters, here: open(t.store), there: open(t.other) };
}

/** A cluster in the rollback window of this release. */
export function belowLevel(release: Release = 'release-0.9') {
  const t = rig();
  t.cluster.memory.features = featuresBefore(release);
  return t;
}
