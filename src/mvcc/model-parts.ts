/** The components of a model, which share one store. */
import type { LayeredStore } from '../storage/layered-store.ts';
import { Facts } from './facts.ts';
import { KeyCounts } from './key-counts.ts';
import { KeyIndex } from './key-index.ts';
import { defaultPageLimits, KeyPages } from './key-pages.ts';
import type { ModelParts } from './key-writer.ts';
import { Leases } from './leases.ts';

/** A model's committed parts, as opposed to those of a staged write. */
export interface PresentParts extends ModelParts {
  readonly store: LayeredStore;
  readonly facts: Facts;
}

/** Loads a model's parts from a store. */
export function partsOf(store: LayeredStore, pageLimits = defaultPageLimits): PresentParts {
  const facts = new Facts(store);
  const counts = new KeyCounts(store);
  return {
    store,
    facts,
    index: new KeyIndex(store, facts.layers),
    counts,
    leases: new Leases(store),
    pages: new KeyPages(store, counts, pageLimits),
  };
}
