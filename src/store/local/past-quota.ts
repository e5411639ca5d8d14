/** Lets a full store take the writes that withdraw something: invalidations and logouts. */
import { rangeRequest } from '../../mvcc/make-request.ts';
import { type ByteString, toBytes } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import { write } from '../../primitives/keys.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions } from '../runtime/options.ts';

export interface KeyWrite {
  readonly changes: Changes;
  readonly unchanged?: { key: ByteString; revision: number }[];
}

/**
 * Repeats a write that failed with `no-space`, in the bounded margin that the store keeps for finished work.
 * Every release grants that margin only to a fenced write, so this one is fenced by its own key.
 *
 * @throws QuorateError `no-space` once the margin is used up too
 */
export async function writePastQuota(
  { client, executor }: Pick<Core, 'client' | 'executor'>,
  key: ByteString,
  args: KeyWrite,
  value: Uint8Array | Uint8Array[],
  options: CallOptions,
): Promise<Reply<boolean>> {
  for (;;) {
    const { kvs } = await client.range(rangeRequest(toBytes(key), { keysOnly: true }), options);
    const holding = { key, token: kvs[0]?.createRevision ?? 0 };
    try {
      return await executor.run(
        write,
        { ...args, holding, completion: true },
        options,
        [value].flat(),
      );
    } catch (error) {
      // The key was created or deleted in between.
      if (!hasCode(error, 'lock-lost')) throw error;
    }
  }
}
