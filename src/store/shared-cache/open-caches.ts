/** The shared caches that a store has open, and their metrics. */

import { QuorateError } from '../../base/errors.ts';
import type { Registry } from '../../member/monitoring/prometheus.ts';
import { addLocalMetric } from '../local/local-metric.ts';
import { bytesMaxDefault } from '../local/options.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';
import { type CacheSettings, CacheState } from './cache-state.ts';
import { CallWindow } from './call-window.ts';

type Given = { readonly [Name in keyof CacheSettings]?: CacheSettings[Name] | undefined };

const waitMsDefault = 250;
const openOf = perStore((core) => ({
  caches: new Map<string, CacheState>(),
  windows: { reads: new CallWindow(core), writes: new CallWindow(core) },
}));

/** @throws QuorateError `invalid-config` if the cache is open with other settings */
export function openCache(core: Core, name: string, given: Given): CacheState {
  const open = openOf(core);
  const {
    bytesMax = bytesMaxDefault,
    waitMs = waitMsDefault,
    counters,
    readLeases = false,
  } = given;
  const cache =
    open.caches.get(name) ??
    new CacheState(core, name, { bytesMax, waitMs, counters, readLeases }, open.windows);
  open.caches.set(name, cache);
  const names = Object.keys(given) as (keyof Given)[];
  if (names.every((each) => [undefined, cache.settings[each]].includes(given[each]))) return cache;
  const text = `the shared cache ${JSON.stringify(name)} is already open with ${JSON.stringify(cache.settings)}: use the same options, or another name`;
  throw new QuorateError('invalid-config', text);
}

export function addSharedCacheMetrics(core: Core, registry: Registry): void {
  const add = (name: string, help: string, read: (cache: CacheState) => number): void =>
    addLocalMetric(registry, { name: `shared_cache_${name}`, help, labelNames: ['name'] }, () =>
      Array.from(openOf(core).caches.values(), (cache) => [[cache.name], read(cache)]),
    );
  add('hits_total', 'Gets that returned a value.', ({ hits }) => hits);
  add('misses_total', 'Gets that returned nothing, also after a failure.', ({ misses }) => misses);
  add('fetches_total', 'Requests to another instance for a value.', ({ peers }) => peers.fetches);
  add('bytes', 'The memory that counts towards bytesMax.', ({ entries }) => entries.bytes);
}
