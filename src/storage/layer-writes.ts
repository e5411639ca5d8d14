/** Writes in-memory layers to the underlying store. */
import { BytePair } from '../base/byte-pair.ts';
import type { PackedWrites } from '../ports/packed-writes.ts';
import type { LongBatch, StoreWrite } from '../ports/store.ts';
import { type Layered, type LayerView, MergedCursor } from './merged-iterator.ts';
import { Run } from './run.ts';
import type { TableCursor } from './sorted-table.ts';
import { TableSnapshot, WriteTable } from './write-table.ts';

/** One step of packing ends at either limit. It takes under a millisecond. */
const packedAtOnce = { entries: 1_000, bytes: 2 ** 19 };
/** A layer is merged with newer ones only if it has at most this many times their entries. */
const mergedSizeRatioMax = 2;

/** The writes of one flush. */
export class LayerBatch implements LongBatch {
  readonly size: number;
  readonly scatteredCount: number;
  readonly #layers: readonly LayerView[];
  readonly #packedTables: Run[] = [];

  /** @param layers newest first */
  constructor(layers: readonly LayerView[]) {
    this.#layers = layers;
    this.size = sizeOf(layers);
    this.scatteredCount = sizeOf(layers.filter((layer) => !(layer instanceof Run)));
  }

  /** Yields the merged layers in key order. */
  *[Symbol.iterator](): Generator<StoreWrite, void> {
    const cursor = new MergedCursor(this.#layers.map(borrowingCursor));
    for (; cursor.valid; cursor.advance())
      yield new BytePair(cursor.key, cursor.value ?? undefined);
  }

  *pack(): Generator<void, PackedWrites, void> {
    const parts: Uint8Array[] = [];
    for (const layer of this.#layers.toReversed()) {
      const run = layer instanceof Run ? layer : yield* this.#packTable(layer);
      for (const part of run.parts) parts.push(part);
    }
    return parts;
  }

  /** Call it once the store holds the batch, and the layers are no longer read. */
  recycle(): void {
    Run.recycle([...this.#layers.filter((layer) => layer instanceof Run), ...this.#packedTables]);
  }

  *#packTable(table: LayerView): Generator<void, Run, void> {
    const run = new Run();
    this.#packedTables.push(run);
    let stepEndBytes = packedAtOnce.bytes;
    for (const cursor = borrowingCursor(table); cursor.valid; cursor.advance()) {
      run.add(cursor.key, cursor.value);
      if (run.size % packedAtOnce.entries !== 0 && run.bytes < stepEndBytes) continue;
      stepEndBytes = run.bytes + packedAtOnce.bytes;
      yield;
    }
    return run;
  }
}

/** The same changes without `pack`, which makes a store write them in slices. */
export function unpacked(batch: LongBatch): LongBatch {
  const { scatteredCount } = batch;
  return { scatteredCount, [Symbol.iterator]: () => batch[Symbol.iterator]() };
}

function borrowingCursor(layer: LayerView): TableCursor<Layered> {
  return layer instanceof TableSnapshot ? layer.borrowingCursor() : layer.cursor();
}

/**
 * Puts new layers on those of a failed flush, and merges them, so that layers do not accumulate while
 * the disk is full. A much larger layer stays as it is, or every retry would copy the whole backlog.
 */
export function stacked({
  newer,
  older,
}: Record<'newer' | 'older', readonly LayerView[]>): readonly LayerView[] {
  const merged = [...newer];
  const kept = [...older];
  while (kept.length > 0 && kept[0]!.size <= mergedSizeRatioMax * sizeOf(merged))
    merged.push(kept.shift()!);
  return [...joined(merged), ...kept];
}

function sizeOf(layers: readonly LayerView[]): number {
  return layers.reduce((sum, { size }) => sum + size, 0);
}

/** Merges adjacent layers, except those of very large commands. */
function joined(layers: readonly LayerView[]): readonly LayerView[] {
  const staged = layers.findIndex((layer) => layer instanceof WriteTable);
  if (staged === -1) return together(layers);
  const below = joined(layers.slice(staged + 1));
  return [...together(layers.slice(0, staged)), layers[staged]!, ...below];
}

function together(layers: readonly LayerView[]): readonly LayerView[] {
  if (layers.length <= 1) return layers;
  const table = new WriteTable();
  const cursor = new MergedCursor(layers.map((layer) => layer.cursor()));
  for (; cursor.valid; cursor.advance()) table.set(cursor.key, cursor.value);
  return [table.snapshot()];
}
