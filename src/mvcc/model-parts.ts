/** The components of a model, which share one store. */

import type { LayeredStore } from '../storage/layered-store.ts';
import { Heads } from './heads.ts';
import { KeyCounts } from './key-counts.ts';
import { KeyIndex } from './key-index.ts';
import { defaultPageLimits, KeyPages } from './key-pages.ts';
import type { ModelParts } from './key-writer.ts';
import { Leases } from './leases.ts';
import { Metadata } from './metadata.ts';

/** The components of the model's committed state, as opposed to those of a staged write. */
export interface PresentParts extends ModelParts {
  readonly storage: LayeredStore;
  readonly metadata: Metadata;
}

/** Loads a model's parts from a store. */
export function partsOf(storage: LayeredStore, pageLimits = defaultPageLimits): PresentParts {
  const metadata = new Metadata(storage);
  const counts = new KeyCounts(storage);
  return {
    storage,
    metadata,
    heads: Heads.of(storage),
    index: new KeyIndex(storage, metadata.layers),
    counts,
    leases: new Leases(storage),
    pages: new KeyPages(storage, counts, pageLimits),
  };
}
