/** The options that all calls and all writes share. */
import { type NamesOf, wrongValue } from '../../base/known-options.ts';
import { fromText } from '../../primitives/byte-string.ts';
import type { FenceArgs } from '../../primitives/fence.ts';

/** Options of every call. */
export interface CallOptions {
  /** Aborts the call, which then rejects with code `aborted`. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /** How long the call may take, including retries. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
}

/** Proof of holding a lock, a leadership or a queue item. It can be sent to other processes as JSON. */
export interface Fence {
  /** The key that exists while it is held. */
  readonly key: string;
  /** Grows from holder to holder. */
  readonly fencingToken: number;
}

/** Options of every write. */
export interface WriteOptions extends CallOptions {
  /** Write only while this lock is held; otherwise reject with code `lock-lost`. Default: none. */
  readonly holding?: Fence | undefined;
}

/** Shared default options, so that a pending call does not retain an empty object of its own. */
export const noOptions = Object.freeze({});

export const callOptionNames: NamesOf<CallOptions> = { signal: 'signal', timeoutMs: 'number' };
export const writeOptionNames: NamesOf<WriteOptions> = { ...callOptionNames, holding: true };

/** @throws QuorateError `invalid-config` */
export function fenceOf(holding: Fence | undefined): FenceArgs | undefined {
  if (holding === undefined) return undefined;
  const token = Number(holding?.fencingToken);
  if (typeof holding?.key !== 'string' || !Number.isSafeInteger(token)) {
    throw wrongValue('holding', holding, 'a lock, with its key and fencingToken');
  }
  return { key: fromText(holding.key), token };
}
