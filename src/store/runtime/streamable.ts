/** What the iterators of outputs and live queries offer to `eventStream()`. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import type { Core } from './core.ts';

/** Registered, because a bundler may give a route its own copy of the package. */
export const streamable: unique symbol = Symbol.for('quorate.streamable');

export interface Streamable {
  readonly core: Pick<Core, 'phase' | 'logger'>;
  /** The caller's, which ends the iterator. */
  readonly signal?: CancelSignal | undefined;
  /** Opens the same output after a cursor, or where the caller began. A live query has no cursors. */
  reopen?(after: string | undefined): AsyncIterator<unknown> & { hasMore(): Promise<boolean> };
}
