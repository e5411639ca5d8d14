/**
 * The host's log interface: synchronous reads of stable entries. The core itself tracks entries
 * that are not yet reported durable.
 */
import type { ConfigurationState } from './configuration.ts';
import type { Entry, HardState, Snapshot } from './entry.ts';

/** The stable log of one group. All reads are synchronous, from memory or a cache. */
export interface LogStorage {
  /** Returns the persisted state, or zeros and an empty configuration for a new member. */
  initialState(): { readonly hardState: HardState; readonly configuration: ConfigurationState };
  /** The index of the first entry that can still be read; the one before it has a known term. */
  firstIndex(): number;
  /** The index of the last entry, or `firstIndex() − 1`. */
  lastIndex(): number;
  /** The term at `index` in firstIndex() − 1 … lastIndex(). It must always be available. */
  term(index: number): number;
  /**
   * Returns the entries in [`from`, `to`), limited to `bytesMax` as measured by `entryBytes`, but
   * at least one. Both bounds are in firstIndex() … lastIndex() + 1. Returns undefined on a cache
   * miss; the host then loads the entries and steps `storage-ready`.
   */
  entries(from: number, to: number, bytesMax: number): readonly Entry[] | undefined;
  /** The latest snapshot, with an index of at least firstIndex() − 1. Undefined if unavailable. */
  snapshot(): Snapshot | undefined;
}
