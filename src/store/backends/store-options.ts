/** The options that a store takes on every backend. */
import type { NamesOf } from '../../base/known-options.ts';

/** Options common to all backends. */
export interface StoreOptions {
  /** The timeout of calls that do not set their own. Default 10,000. */
  readonly timeoutMs?: number;
  /**
   * How long an instance may be unresponsive before the cluster releases its locks. An instance
   * that cannot reach the cluster treats its locks as lost slightly earlier. At least 1,000.
   * Default 10,000.
   */
  readonly sessionTtlMs?: number;
  /**
   * How many bytes the pending calls may hold, counting about 1 KiB each plus their data. Further calls
   * reject with `store-overloaded`, except those that finish work or release locks. May be Infinity.
   * Default: 90% of the process's heap limit.
   */
  readonly pendingBytesMax?: number;
}

export const storeOptionNames: NamesOf<StoreOptions> = {
  timeoutMs: 'number',
  sessionTtlMs: 'number',
  pendingBytesMax: 'number',
};
