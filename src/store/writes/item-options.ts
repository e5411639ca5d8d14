/** The options of a pushed item. A transaction's writes can push too, so they are below the queues. */

/** Options of one item. */
export interface ItemOptions {
  /** How long to wait before the item may start. Default 0. */
  readonly delayMs?: number;
  /**
   * Bounds a debounce: pushes with `ifExists: 'replace'` put the item off by at most this long after the first.
   * A later push becomes its successor. Default: no bound.
   */
  readonly delayMaxMs?: number;
  /** When the item may start, by this process's clock. With `delayMs`, the later one counts. Default: now. */
  readonly runAt?: Date | number;
  /** Identifies the item, and stays taken for a day by default after it completes. Default: a generated id. */
  readonly id?: string;
  /**
   * What happens if the id is in use. `replace` replaces a waiting or finished item, and queues one
   * successor behind a running one. `replace-finished` replaces only a finished one.
   * `throw` rejects with `item-exists`. Default `ignore`, but `throw` for a handler's own id.
   */
  readonly ifExists?: 'ignore' | 'replace' | 'replace-finished' | 'throw';
  /** The kind of job, up to 256 characters, for the handler, logs and the console. Default: none. */
  readonly name?: string;
  /** This item's first backoff. Default: the worker's if it sets one, or else this queue's. */
  readonly retryMs?: number;
  /** Whether this item's backoff doubles. Default: the worker's if it sets one, or else this queue's. */
  readonly backoff?: 'fixed' | 'exponential';
  /** With false, the item is deleted when it completes or is cancelled. Default: the queue's retention. */
  readonly keepCompleted?: boolean;
  /** With false, the item is deleted when it fails. Default: the queue's retention. */
  readonly keepFailed?: boolean;
  /** How often this item is started before it is dead-lettered. Default: the worker's if it sets one, or else this queue's. */
  readonly attempts?: number;
  /** An integer; lower numbers start first. Default 0. */
  readonly priority?: number;
  /** Groups take turns, and `groupConcurrency` applies to each. Default: no group. */
  readonly group?: string;
  /**
   * Tenants take turns, and the queue's `tenants` limits each. With that option, a push needs a tenant, or
   * `null` for none. Default: no tenant.
   */
  readonly tenant?: string | null;
}
