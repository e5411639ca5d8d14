/** The public types of an output's readers. */

/** What a handler or step has written with one `write()`. */
export interface OutputChunk<Chunk> {
  /** Tells the events apart. */
  readonly type: 'chunk';
  /** Pass it as `after`, on any replica, to continue behind this event. */
  readonly cursor: string;
  /** `handler`, or a step's branch, name and occurrence, such as `speak/0`. */
  readonly writer: string;
  /** The value that was written. */
  readonly value: Chunk;
}

/** How an item has ended. */
export type OutputState = 'completed' | 'failed' | 'cancelled';

/** A chunk, a `reset` that voids the earlier chunks of its writer or else of all writers, or the `end`. */
export type OutputEvent<Chunk> =
  | OutputChunk<Chunk>
  | { readonly type: 'reset'; readonly cursor: string; readonly writer?: string }
  | { readonly type: 'end'; readonly cursor: string; readonly state: OutputState };

/** Options of `output()`. */
export interface OutputOptions {
  /** The cursor of the last event that the caller has. Default: none, as with null or an empty text. */
  readonly after?: string | null | undefined;
  /** Ends the iteration, without an `end`. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

/** The events of one output. */
export interface OutputReader<Chunk> extends AsyncIterableIterator<OutputEvent<Chunk>> {
  /**
   * False if `after` is the cursor of the end. It makes the iterator's first read, and waits for no chunk.
   * @throws what the iterator would
   */
  hasMore(): Promise<boolean>;
}

/** The result of `outputSoFar()`. */
export interface OutputSoFar<Chunk> {
  /** The chunks that are not void, in order. */
  readonly chunks: OutputChunk<Chunk>[];
  /** Pass it to `output()` for what follows, including the end. */
  readonly cursor: string;
  /** Undefined unless the item has ended. */
  readonly state: OutputState | undefined;
}
