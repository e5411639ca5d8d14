/** Records the end of work that ran under a lock, together with the handler's writes. */
import { fromText } from '../../primitives/byte-string.ts';
import { write } from '../../primitives/keys.ts';
import { hasCode, isRejection, mayBeApplied, withOutcome } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import { fenceOf } from '../runtime/options.ts';
import type { EncodedWrites } from '../writes/write-buffer.ts';
import type { HeldLock } from './lock.ts';

export interface Completion {
  /** The store's own records. The first is guarded by `revision` and expires after `keepMs`. */
  readonly puts: readonly (readonly [key: string, value: Uint8Array])[];
  /**
   * The first key's current revision, or 0. The write requires it, which keeps a retry from
   * committing the writes twice.
   */
  readonly revision: number;
  readonly keepMs?: number | undefined;
  readonly writes?: EncodedWrites | undefined;
}

/**
 * Retries for as long as the lock is held, and works in a full native store.
 * @returns the new revision; undefined if the lock was lost or the first key changed, which an earlier
 *   attempt of this call may have caused: read the key to find out
 * @throws QuorateError if the writes are rejected, or the lock is lost during an outage
 */
export async function commitCompletion(
  { client, executor }: Core,
  held: HeldLock,
  { puts, revision, keepMs, writes }: Completion,
): Promise<number | undefined> {
  const keys = puts.map(([key]) => fromText(key));
  const args = {
    changes: { ...writes?.changes, puts: keys.concat(writes?.changes.puts ?? []), keepMs },
    holding: fenceOf(held),
    unchanged: [{ key: keys[0]!, revision }],
    completion: true,
  };
  const blobs = [...puts.map(([, value]) => value), ...(writes?.blobs ?? [])];
  let maybeApplied = false;
  const isFinal = (error: unknown): boolean => {
    maybeApplied ||= mayBeApplied(error);
    return isRejection(error) || held.lost;
  };
  try {
    const task = { action: 'record a completed run', fields: { key: puts[0]![0] }, isFinal };
    const reply = await client.supervise(task, () => executor.run(write, args, {}, blobs));
    return reply.value ? reply.revision : undefined;
  } catch (error) {
    if (hasCode(error, 'lock-lost')) return undefined;
    throw withOutcome(error, maybeApplied);
  }
}
