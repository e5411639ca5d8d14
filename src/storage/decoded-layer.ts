/** The top layer of a `LayeredStore`: entries that their owner keeps as objects, and writes directly. */
import type { LayerView } from './merged-iterator.ts';
import type { Run } from './run.ts';

export interface DecodedLayer extends LayerView {
  /** The number of entries that no other layer has yet. */
  readonly changedCount: number;
  /** Whether anything was changed since the last commit. */
  readonly uncommitted: boolean;
  /** Forgets a key as part of the current command, because a lower layer is about to get it. */
  drop(key: Uint8Array): void;
  commit(): void;
  rollback(): void;
  /** Encodes the changed entries, which then count as unchanged. */
  takeChanged(): Run;
  /** Returns a view of the current entries that later changes do not affect. */
  snapshot(): LayerView;
  clear(): void;
}
