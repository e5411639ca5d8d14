/** Completes an item that has no steps. */

import { completeItem } from '../../primitives/queue/work.ts';
import { noOptions } from '../runtime/options.ts';
import type { HeldItem } from './held-item.ts';
import { afterBackup, hasPushes } from './push-backups.ts';

export type Completion = Parameters<typeof completeItem.run>[1];

/** Returns false if the claim has ended. */
export function completeJob(
  item: HeldItem,
  given: Completion,
  blobs: readonly Uint8Array[] | undefined,
): Promise<boolean> {
  const send = () =>
    item.context.core.executor.runFor('value', completeItem, given, noOptions, blobs);
  return hasPushes(given.changes) ? afterBackup(item, send) : send();
}
