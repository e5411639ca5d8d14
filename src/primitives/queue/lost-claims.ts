/** A worker that outlives its session proves that its items did not crash it. Their attempts stay used. */
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { editJournal, journalOf } from '../workflow/journal.ts';
import { storedInstance } from './item-texts.ts';
import { claimRefShape } from './lifecycle.ts';
import { openNativeQueue } from './open-queue.ts';
import type { Claim, RecordItem } from './queue-state.ts';
import type { RecordLayout } from './record-layout.ts';
import { clearSuspicion } from './suspect-claims.ts';

const lostAttemptsMax = 8;

/** It can arrive before the session has expired, while the item waits, or once it runs again. */
export const reportLostClaim = rule({
  name: 'claim-lost',
  since: 'lost-claim-reports',
  args: is.object({ queue: is.name, claim: claimRefShape }),
  isEssential: () => true,
  run(view, { queue, claim: { id, token } }): null {
    const layout = openNativeQueue(view, 'write', queue, 'queue workers');
    const item = layout.unfinished(id);
    if (item?.claim?.token === token) {
      layout.touch(item);
      item.claim.hasSurvived = true;
    } else if (item?.lostToken === token) acquit(layout, item);
    return null;
  },
});

/** Call it once the item of an ended session is back in its queue. */
export function noteLostClaim(layout: RecordLayout, item: RecordItem, claim: Claim): void {
  const attempt = {
    startedMs: item.startedMs!,
    endedMs: layout.view.nowMs,
    by: item.by && storedInstance(item.by),
  };
  item.lostAttempts = [...(item.lostAttempts ?? []), attempt].slice(-lostAttemptsMax);
  item.lostToken = claim.token;
  if (claim.hasSurvived) acquit(layout, item);
}

function acquit(layout: RecordLayout, item: RecordItem): void {
  if (journalOf(layout, item)?.lost !== undefined)
    editJournal(layout, item).lost!.hasSurvived = true;
  if (item.state === 'running') clearSuspicion(layout, item);
  else if (item.isSuspect) layout.reindex(item, { crashes: undefined, suspicion: undefined });
}
