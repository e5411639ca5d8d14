/** `queue.list()`, which reads page by page. */

import { checkNumber } from '../../base/check-number.ts';
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import { fromText, toText } from '../../primitives/byte-string.ts';
import { type Described, listItems, type Page } from '../../primitives/queue/inspect.ts';
import { type ItemState, itemStates } from '../../primitives/queue/lifecycle.ts';
import { entryOf, type RecordItem } from '../../primitives/queue/queue-state.ts';
import { ifGiven } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Reply } from '../runtime/calls.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';
import { type ItemInfo, itemInfo } from './item-info.ts';

/** Options of `list()`. */
export interface ListOptions extends CallOptions {
  /** The most items to return. Default: all. */
  readonly limit?: number;
  /** Newest first. Default false. */
  readonly reverse?: boolean;
  /** Continues after the item that had this `cursor`, even if it is gone. Default: from the start. */
  readonly after?: string | undefined;
}

/** An item as `list()` returns it. */
export interface ListedItem<Value> extends ItemInfo<Value> {
  /** Its position among the items of its state, for the option `after`. */
  readonly cursor: string;
}

const listOptionNames: NamesOf<ListOptions> = {
  ...callOptionNames,
  limit: 'number',
  reverse: 'boolean',
  after: 'text',
};
const pageItems = 100;

export async function* listOf<Value>(
  context: QueueContext<Value>,
  state: ItemState,
  options: ListOptions,
  tenant?: string,
): AsyncGenerator<ListedItem<Value>, void> {
  const { core, queue } = context;
  options = readOptions(options, listOptionNames);
  if (!itemStates.includes(state))
    throw wrongValue('state', state, `one of ${itemStates.join(', ')}`);
  checkNumber('limit', options.limit);
  let cursor = ifGiven('after', options.after, (_, given) => positionOf(state, given));
  const reverse = Boolean(options.reverse);
  let bound: ListBound | undefined;
  for (let left = Math.floor(options.limit ?? Number.POSITIVE_INFINITY); left > 0;) {
    const args = { queue, state, cursor, limit: Math.min(left, pageItems), reverse, tenant };
    const reply: Reply<Page> = await core.executor.run(listItems, args, options);
    const { items } = reply.value;
    cursor = reply.value.cursor;
    // Plain etcd lists by id, so an item keeps its place there.
    if (
      bound === undefined &&
      cursor !== undefined &&
      left > items.length &&
      core.executor.cluster.isNative
    ) {
      const last = { queue, state, limit: 1, reverse: true, tenant };
      bound = new ListBound((await core.executor.run(listItems, last, options)).value.items[0]);
    }
    const unmet = bound?.unmet(items, reply.nowMs) ?? items;
    // Convert the whole page now: its dates depend on the clock, which moves on under a slow consumer.
    yield* await Promise.all(
      unmet.map(async (item) => ({
        ...(await itemInfo(context, item, reply)),
        cursor: cursorOf(item),
      })),
    );
    left -= unmet.length;
    if (cursor === undefined || (!reverse && bound?.isPassedBy(cursor))) return;
  }
}

/** Members' estimates of the cluster's time differ by less. */
const clockMarginMs = 1_000;

/** Ends a list where it ended at its start, because an item that the loop retries or moves joins the end again. */
class ListBound {
  readonly #last: string;
  readonly #lastMs: number;
  /** An item that returns within the last one's millisecond can land before it. */
  readonly #met = new Set<string>();

  constructor(last: Described | undefined) {
    this.#last = last === undefined ? '' : entryOf(last as RecordItem);
    this.#lastMs = last?.sinceMs ?? 0;
  }

  isPassedBy(position: string): boolean {
    return position > this.#last;
  }

  unmet(page: readonly Described[], nowMs: number): Described[] {
    const items = page.filter(
      (item) => !this.isPassedBy(entryOf(item as RecordItem)) && !this.#met.has(item.id),
    );
    if (nowMs <= this.#lastMs + clockMarginMs) for (const { id } of items) this.#met.add(id);
    return items;
  }
}

/** On plain etcd, the id is the position. */
function cursorOf(item: Described): string {
  const position = item.sinceMs === undefined ? item.id : entryOf(item as RecordItem);
  return `${item.state}:${toText(position)}`;
}

/** An invalid cursor must not be ignored, or a loop over the pages would never end. */
function positionOf(state: ItemState, cursor: string): string {
  const prefix = `${state}:`;
  if (typeof cursor === 'string' && cursor.startsWith(prefix))
    return fromText(cursor.slice(prefix.length));
  throw wrongValue('after', cursor, `the \`cursor\` of a ${state} item from list()`);
}
