/** Writes in-memory layers to the underlying store. */
import { PageTree } from '../base/page-tree.ts';
import type { StoreWrite } from '../ports/store.ts';
import { type Layered, type LayerView, MergedCursor } from './merged-iterator.ts';
import { type SortedView, sortedTable } from './sorted-table.ts';

/** Yields the writes of one batch: `head`, then the merged layers in key order. */
export function* writesOf(
  head: readonly StoreWrite[],
  layers: readonly LayerView[],
): Generator<StoreWrite, void> {
  yield* head;
  const cursor = layers.length === 1 ? layers[0]!.cursor() : new MergedCursor(layers);
  for (; cursor.valid; cursor.advance()) {
    yield { key: cursor.key, value: cursor.value ?? undefined };
  }
}

/**
 * Merges adjacent layers, except those of very large commands, so that layers do not accumulate
 * while the disk is full.
 */
export function joined(layers: readonly LayerView[]): readonly LayerView[] {
  const all: LayerView[] = [];
  for (const layer of layers) {
    const above = all.at(-1);
    if (above instanceof PageTree && layer instanceof PageTree) {
      all[all.length - 1] = together(above, layer);
    } else all.push(layer);
  }
  return all;
}

function together(above: SortedView<Layered>, below: SortedView<Layered>): SortedView<Layered> {
  const table = sortedTable<Layered>();
  for (const layer of [below, above]) {
    for (const cursor = layer.cursor(); cursor.valid; cursor.advance()) {
      table.set(cursor.key, cursor.value);
    }
  }
  return table;
}
