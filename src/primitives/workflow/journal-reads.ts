/** Reads a journal in parts, so that no response blocks the event loop for long. */

import { openNativeQueue } from '../queue/open-queue.ts';
import { requireClaim } from '../queue/work.ts';
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { type Journal, journalOf, readPage, type Step, stepCount } from './journal.ts';
import { rejectIfKeysDiffer, type StepKeys, stepKeysOf } from './step-keys.ts';
import type { Recorded } from './steps.ts';

/** A response ends after the page that reaches one of these. */
const partMax = { steps: 256, size: 512 * 1024 };

export interface JournalPart extends Recorded {
  /** The page at which to continue. Absent in the last part. */
  readonly next?: number | undefined;
  readonly version?: number | undefined;
  readonly epoch?: number | undefined;
  readonly count?: number;
  /** The last `order` that the handler had when it last suspended, unless that may have been early. */
  readonly seen?: number | undefined;
  readonly passed?: number | undefined;
  readonly isMarked?: true | undefined;
  /** The latest execution that ended with its session. */
  readonly lost?: Journal['lost'] | undefined;
  /** Only in the first part that a worker reads. */
  readonly keys?: StepKeys | undefined;
}

/** Steps can change between the parts. The `ended` and `version` of the first say how far all are read. */
export const readJournal = rule({
  name: 'journal',
  since: 'branches',
  query: true,
  args: is.object({
    queue: is.name,
    id: is.name,
    /** The claim that must still be valid. */
    token: is.optional(is.count),
    /** What the caller has read before, and needs only the changes to. */
    known: is.optional(is.object({ ended: is.count, version: is.count })),
    page: is.count,
    /** The worker knows `keys` and `formerId`. */
    readsKeys: is.optional(is.flag),
  }),
  needs: ({ readsKeys }) => (readsKeys === undefined ? undefined : 'step-keys'),
  // Only the worker that resumes a run passes its claim's token.
  isEssential: (args) => Object.hasOwn(args, 'token'),
  run(view, { queue, id, token, known, page: first, readsKeys }): JournalPart {
    const layout = openNativeQueue(view, 'read', queue, 'durable steps');
    const item = token === undefined ? layout.find(id) : requireClaim(layout, { id, token });
    const journal = item && journalOf(layout, item);
    if (journal === undefined) return { steps: [] };
    const isFirstRead = token !== undefined && known === undefined && first === 0;
    if (isFirstRead && !readsKeys) rejectIfKeysDiffer(layout, item!);
    const { pages = [], lingerMs, ended, lost, version, epoch, suspended, passed } = journal;
    const after = known?.ended ?? 0;
    const isNew = ({ order }: Step): boolean => order === undefined || order > after;
    const steps: Step[] = [];
    let page = first;
    for (let size = 0; page < pages.length; page++) {
      if (steps.length >= partMax.steps || size >= partMax.size) break;
      const summary = pages[page]!;
      if (known && summary.order <= after && (summary.version ?? 0) <= known.version) continue;
      steps.push(...readPage(layout, item!, page).filter(isNew));
      size += summary.size;
    }
    const isLast = page >= pages.length;
    return {
      steps: isLast ? steps.concat(journal.steps.filter(isNew)) : steps,
      next: isLast ? undefined : page,
      lingerMs,
      ended,
      hasCrashed: lost?.isSettled === false,
      lost,
      version,
      epoch,
      count: stepCount(journal),
      seen: lingerMs === undefined ? suspended?.seen : undefined,
      passed,
      isMarked: journal.isMarked,
      keys: isFirstRead ? stepKeysOf(layout, item!) : undefined,
    };
  },
});
