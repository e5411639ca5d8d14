/** Queries about queues and their items, for the API, metrics, the console and the CLI. */

import { QuorateError } from '../../base/errors.ts';
import { latin1 } from '../../base/latin1.ts';
import { type ByteString, endOf } from '../byte-string.ts';
import { queuePrefix } from '../record-keys.ts';
import * as is from '../shape.ts';
import { type OptimisticView, rule, type View } from '../view.ts';
import { journalOf, type Step, type StoredEvent, stepsOf } from '../workflow/journal.ts';
import { retryRunsNoStep } from '../workflow/retry-effect.ts';
import { abridged } from '../workflow/step-record.ts';
import { wasCancelled } from './claims.ts';
import { keptStateOf } from './kept-ids.ts';
import { dueMsOf, parseItem, placeAt } from './key-layout.ts';
import { claimRefShape, type Item, type ItemState, itemStates } from './lifecycle.ts';
import { ownerOf } from './notices.ts';
import { oldestAgeMs } from './oldest-age.ts';
import { authorizeQueue, openNativeQueue } from './open-queue.ts';
import { emptyQueue, isFinished, type QueueState, type RecordItem } from './queue-state.ts';
import { queueNames, RecordLayout } from './record-layout.ts';
import { isAttached, type SavedOutcome, savedOutcome } from './tickets.ts';

export interface Stats extends Pick<QueueState, 'counts' | 'totals' | 'settings'> {
  /** How long the oldest waiting item has been due. See `oldest-age.ts`. */
  readonly oldestAgeMs: number;
  /** How many tenants are paused, or have items that their limits hold. Absent if it never had a tenant. */
  readonly heldTenants?: number;
  /** How many items wait for newer code. Absent if none do. */
  readonly awaitingCode?: number;
  readonly freedIds?: number;
  readonly droppedEvents?: number;
}

/** An item with the index of its attached payload. */
export interface Described extends Item, Partial<Omit<RecordItem, keyof Item>> {
  readonly state: ItemState;
  readonly blob: number | undefined;
  readonly steps?: readonly Step[];
  readonly events?: readonly StoredEvent[] | undefined;
  readonly retryRunsNoStep?: true;
}

export interface Page {
  readonly items: readonly Described[];
  /** Continues the listing; absent at its end. */
  readonly cursor?: string | undefined;
}

const pageBytesMax = 2 ** 20;
const pageItemsMax = 100;
/** Reading an item loads its payload. Counted for finished items, and for unfinished ones with tickets. */
const loadedBytesMax = 2 * 2 ** 20;

export const queueStats = rule({
  name: 'queue-stats',
  since: 'always',
  query: true,
  args: is.name,
  run(view, queue): Stats {
    authorizeQueue(view, 'read', queue);
    if (!view.native) return statsOfKeys(view, `${queuePrefix}${queue}/`);
    const layout = RecordLayout.of(view, queue);
    const {
      counts,
      totals,
      settings,
      lanes = [],
      deferred = 0,
      droppedEvents,
      freedIds,
      tenancy,
    } = layout.state;
    const awaitingCode = lanes.reduce((sum, { count }) => sum + count, deferred);
    return {
      counts,
      totals,
      settings,
      oldestAgeMs: oldestAgeMs(layout),
      ...(tenancy && { heldTenants: tenancy.held }),
      ...(freedIds && { freedIds }),
      ...(awaitingCode > 0 && { awaitingCode }),
      ...(droppedEvents && { droppedEvents }),
    };
  },
});

/** The next queues that the caller may read. An empty list ends the listing. */
export const listQueues = rule({
  name: 'queues',
  since: 'always',
  query: true,
  args: is.object({ after: is.optional(is.name) }),
  run(view, { after }): readonly ByteString[] {
    if (!view.native) {
      const from = after === undefined ? queuePrefix : endOf(`${queuePrefix}${after}/`);
      const { kvs } = view.scan(from, endOf(queuePrefix), { limit: 1, keysOnly: true });
      return kvs.map(({ key }) => latin1(key, queuePrefix.length).split('/')[0]!);
    }
    for (let cursor = after ?? ''; ;) {
      const names = queueNames(view).slice(cursor, pageItemsMax);
      const readable = names.filter((name) => ownerOf(name) === name && mayRead(view, name));
      if (readable.length > 0 || names.length === 0) return readable;
      cursor = names.at(-1)!;
    }
  },
});

export const getItem = rule({
  name: 'item',
  since: 'always',
  query: true,
  args: is.object({ queue: is.name, id: is.name }),
  run(view, { queue, id }): Described | null {
    const layout = openNativeQueue(view, 'read', queue, 'get() on a queue');
    const item = layout.find(id);
    return item === undefined ? null : describe(layout, item);
  },
});

export const listItems = rule({
  name: 'items',
  since: 'always',
  query: true,
  args: is.object({
    queue: is.name,
    state: is.oneOf(itemStates),
    limit: is.between(1, pageItemsMax),
    cursor: is.optional(is.text),
    reverse: is.optional(is.flag),
    tenant: is.optional(is.name),
  }),
  needs: ({ tenant }) => (tenant === undefined ? undefined : 'tenants'),
  run(view, { queue, state, limit, cursor, reverse, tenant }): Page {
    if (!view.native && state === 'failed' && !reverse && tenant === undefined) {
      return failedKeys(view, `${queuePrefix}${queue}/failed/`, limit, cursor);
    }
    const layout = openNativeQueue(view, 'read', queue, 'list() on a queue');
    // Read one extra entry to learn whether there is another page.
    const own = tenant === undefined ? undefined : layout.order.tenants.items(tenant, state);
    const entries =
      (reverse
        ? own?.sliceBack(cursor ?? '\xff', limit + 1)
        : own?.slice(cursor ?? '', limit + 1)) ?? layout.entries(state, limit + 1, cursor, reverse);
    const read = (): Page => pageOf(layout, state, entries, limit);
    // The first page is the one that is read again and again.
    return cursor === undefined ? read() : layout.view.records.scan(read);
  },
});

function pageOf(
  layout: RecordLayout,
  state: ItemState,
  entries: readonly string[],
  limit: number,
): Page {
  const items: Described[] = [];
  let bytes = 0;
  for (const [at, entry] of entries.entries()) {
    const item = layout.at(state, entry);
    if (item !== undefined) items.push(describe(layout, item));
    bytes += item?.bytes ?? 0;
    const isFull = bytes > pageBytesMax || at + 1 === limit;
    if (isFull && at + 1 < entries.length) return { items, cursor: entry };
  }
  return { items };
}

export interface Outcome extends Omit<SavedOutcome, 'state'> {
  readonly id: ByteString;
  readonly ticket?: number | undefined;
  /** Absent if there is no such item. */
  readonly state?: ItemState | undefined;
}

interface Outcomes {
  readonly outcomes: Outcome[];
  readonly finished: number | null;
  /** Whether `result()` has been called for an unfinished one. Absent before release 0.8. */
  readonly isAwaited?: true;
}

/**
 * The outcomes of those items that are finished or unknown. `finished` is null if the response was cut
 * short. Clients then ask again at once for all that is unanswered, so only outcomes may cut it short.
 */
export const itemOutcomes = rule({
  name: 'outcomes',
  since: 'always',
  query: true,
  args: is.object({
    queue: is.name,
    ids: is.list(is.name),
    /** For each id, the ticket that `awaitItems` returned for it, or 0. */
    tickets: is.optional(is.list(is.count)),
  }),
  needs: ({ tickets }) => (tickets === undefined ? undefined : 'result-tickets'),
  run(view, { queue, ids, tickets }): Outcomes {
    const layout = openNativeQueue(view, 'read', queue, 'result()');
    const outcomes: Outcome[] = [];
    let bytes = 0;
    let finishedBytes = 0;
    let unfinishedBytes = 0;
    let isAwaited = false;
    for (const [at, id] of ids.entries()) {
      if (bytes > pageBytesMax || finishedBytes > loadedBytesMax)
        return { outcomes, finished: null };
      const ticket = tickets?.[at];
      if (unfinishedBytes > loadedBytesMax && ticket && isPending(layout, id, ticket)) continue;
      const saved = ticket ? savedOutcome(layout.view, queue, ticket) : undefined;
      const found = saved === undefined ? layout.find(id) : undefined;
      if (found !== undefined && !isFinished(found.state)) {
        unfinishedBytes += found.bytes;
        isAwaited ||= found.tickets !== undefined;
        continue;
      }
      finishedBytes += found?.bytes ?? 0;
      const item = saved ?? found ?? keptOutcome(layout, id);
      const [result, error, stack, errorDetails] = [
        item?.result,
        item?.error,
        item?.stack,
        item?.errorDetails,
      ];
      outcomes.push({ id, ticket, state: item?.state, result, error, stack, errorDetails });
      for (const text of [id, result, error, stack, errorDetails]) bytes += text?.length ?? 0;
    }
    return { outcomes, finished: finishedTotal(layout), ...(isAwaited && { isAwaited }) };
  },
});

/**
 * Waits until the total of finished, or of cancelled, items differs from `known`, and returns it. A
 * worker checks all of its claims when the latter changes, so only a running item wakes that wait.
 */
export const whenFinished = rule({
  name: 'queue-finished',
  since: 'always',
  query: true,
  args: is.object({ queue: is.name, known: is.count, onlyCancelled: is.optional(is.flag) }),
  channel: ({ queue, onlyCancelled }) => `${onlyCancelled ? 'cancelled' : 'finished'}/${queue}`,
  run(view, { queue, known, onlyCancelled }): number | null {
    const layout = openNativeQueue(view, 'read', queue, 'long polls');
    const total = onlyCancelled ? layout.state.totals.cancelled : finishedTotal(layout);
    return total === known ? null : total;
  },
});

/** Whether a claim is still valid and, if not, whether its item was cancelled. */
export const claimStatus = rule({
  name: 'claim-status',
  since: 'always',
  query: true,
  args: is.object({ queue: is.name, claim: claimRefShape }),
  isEssential: () => true,
  run(view, { queue, claim }): 'held' | 'cancelled' | 'lost' {
    const layout = openNativeQueue(view, 'read', queue, 'cancel()');
    if (layout.claimed(claim) !== undefined) return 'held';
    return wasCancelled(layout, claim) ? 'cancelled' : 'lost';
  },
});

/** An empty result is one that was not kept. */
function keptOutcome(layout: RecordLayout, id: ByteString): SavedOutcome | undefined {
  const state = keptStateOf(layout, id);
  return state && { state, result: '' };
}

/** Recognizes an unfinished item without loading it. For a small item, loading it is cheaper. */
function isPending(layout: RecordLayout, id: ByteString, ticket: number): boolean {
  if (!isAttached(layout.view, layout.name, ticket)) return false;
  // Cancelled items share the table of completed ones.
  return (layout.completedOrCancelled(id) ?? layout.failed(id)) === undefined;
}

function finishedTotal({ state: { totals } }: RecordLayout): number {
  return totals.completed + totals.failed + totals.cancelled;
}

function describe(layout: RecordLayout, item: RecordItem): Described {
  const body = layout.bodyOf(item);
  const [steps, events] = [abridged(stepsOf(layout, item)), journalOf(layout, item)?.events];
  let described: Described = { ...item, blob: body && layout.view.attach(body), steps };
  if (retryRunsNoStep(layout, item)) described = { ...described, retryRunsNoStep: true };
  return events?.length ? { ...described, events } : described;
}

function mayRead(view: View, queue: ByteString): boolean {
  try {
    authorizeQueue(view, 'read', queue);
    return true;
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'access-denied') return false;
    throw error;
  }
}

function statsOfKeys(view: OptimisticView, prefix: ByteString): Stats {
  const scan = (from: string, to: string) =>
    view.scan(prefix + from, prefix + to, { limit: 1, keysOnly: true });
  const now = `waiting/${placeAt(view.nowMs + 1, '')}`;
  const due = scan('waiting/', now);
  const { counts, totals, settings } = emptyQueue();
  counts.running = Math.min(due.count, scan('worker/', endOf('worker/')).count);
  counts.waiting = due.count - counts.running;
  counts.delayed = scan(now, endOf('waiting/')).count;
  counts.failed = scan('failed/', endOf('failed/')).count;
  const oldestMs =
    counts.waiting === 0
      ? view.nowMs
      : dueMsOf(latin1(due.kvs[0]!.key, `${prefix}waiting/`.length));
  return { counts, totals, settings, oldestAgeMs: view.nowMs - oldestMs };
}

/** etcd cannot bound a response by size, so pages are short. */
function failedKeys(view: OptimisticView, prefix: ByteString, limit: number, cursor = ''): Page {
  const from = `${prefix}${cursor}\0`;
  const { kvs, count } = view.scan(from, endOf(prefix), { limit: Math.min(limit, 16) });
  const items = kvs.map(parseItem).map(({ place, attempts, error, body }): Described => {
    return { id: place, state: 'failed', attempts, error, blob: view.attach(body) };
  });
  return { items, cursor: count > kvs.length ? items.at(-1)!.id : undefined };
}
