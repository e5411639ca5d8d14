/** The top layer of a `LayeredStore`: entries that their owner keeps as objects, and writes directly. */
import type { LayerView } from './merged-iterator.ts';

export interface DecodedLayer extends LayerView {
  /** The number of changed entries. The others equal those of lower layers, so reads may ignore them. */
  readonly size: number;
  /** Whether anything was changed since the last commit. */
  readonly uncommitted: boolean;
  /** Forgets a key as part of the current command, because a lower layer is about to get it. */
  drop(key: Uint8Array): void;
  commit(): void;
  rollback(): void;
  /** Returns a lasting view of the changed entries, which then count as unchanged. */
  takeChanged(): LayerView;
  /** Returns a view of the current entries that later changes do not affect. */
  snapshot(): LayerView;
  clear(): void;
}
