/** Writes in-memory layers to the underlying store. */
import { BytePair } from '../base/byte-pair.ts';
import type { StoreWrite } from '../ports/store.ts';
import { type LayerView, MergedCursor } from './merged-iterator.ts';
import { TableSnapshot, WriteTable } from './write-table.ts';

/** Yields the writes of one batch: `head`, then the merged layers in key order. */
export function* writesOf(
  head: readonly StoreWrite[],
  layers: readonly LayerView[],
): Generator<StoreWrite, void> {
  yield* head;
  const only = layers.length === 1 ? layers[0] : undefined;
  const cursor =
    only instanceof TableSnapshot
      ? only.borrowingCursor()
      : (only?.cursor() ?? new MergedCursor(layers));
  for (; cursor.valid; cursor.advance()) {
    yield new BytePair(cursor.key, cursor.value ?? undefined);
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
    if (above instanceof TableSnapshot && layer instanceof TableSnapshot) {
      all[all.length - 1] = together(above, layer);
    } else all.push(layer);
  }
  return all;
}

function together(above: LayerView, below: LayerView): LayerView {
  const table = new WriteTable();
  for (const layer of [below, above]) {
    for (const cursor = layer.cursor(); cursor.valid; cursor.advance()) {
      table.set(cursor.key, cursor.value);
    }
  }
  return table.snapshot();
}
