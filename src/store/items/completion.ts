/** Completes an item that has no steps. */

import { completeItem } from '../../primitives/queue/work.ts';
import type { HeldItem } from './held-item.ts';
import { backUpPush, hasPushes, needsBackup } from './push-backups.ts';

export type Completion = Parameters<typeof completeItem.run>[1];

/** Returns false if the claim has ended. */
export async function completeJob(
  item: HeldItem,
  given: Completion,
  blobs: readonly Uint8Array[] | undefined,
): Promise<boolean> {
  if (hasPushes(given.changes) && needsBackup(item)) await backUpPush(item);
  return (await item.context.core.executor.run(completeItem, given, {}, blobs)).value;
}
