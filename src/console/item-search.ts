/**
 * Searches the items of one state, newest first, so that it ends while items keep arriving. It reads the
 * pages of `list()`, between which a member serves other calls, and returns after a slice of time.
 */
import type { Place } from '../operator/item-changes.ts';
import { matcherOf } from '../operator/item-filter.ts';
import type { Clock } from '../ports/clock.ts';
import { nextSlice, sleep } from '../ports/sleep.ts';
import { listItems, type Page } from '../primitives/queue/inspect.ts';
import { itemStates } from '../primitives/queue/lifecycle.ts';
import { entryOf, type RecordItem } from '../primitives/queue/queue-state.ts';
import { nameOfWire } from '../store/backends/key-layout.ts';
import type { Reply } from '../store/runtime/calls.ts';
import type { Fields } from './fields.ts';
import { pageItems, type SearchSlice } from './queue-protocol.ts';

const sliceMs = 200;
/** Short reads with a rest after each keep the delay of other calls small. */
const [itemsPerRead, restMs] = [40, 1];

export async function searchItems(
  { core, queue }: Place,
  fields: Fields,
  clock: Clock,
): Promise<SearchSlice> {
  const state = fields.oneOf('state', itemStates);
  const limit = Math.min(pageItems, fields.integer('limit', pageItems));
  const matches = matcherOf({
    text: fields.optionalText('text'),
    sinceMs: fields.optionalInteger('sinceMs'),
    untilMs: fields.optionalInteger('untilMs'),
  });
  const endMs = clock.monotonicMs() + sliceMs;
  const ids: string[] = [];
  let scanned = 0;
  let cursor = fields.optionalText('cursor');
  do {
    const args = { queue, state, cursor, limit: itemsPerRead, reverse: true };
    const { value, blobs, nowMs }: Reply<Page> = await core.executor.run(listItems, args);
    const offsetMs = core.clock.wallMs() - nowMs;
    for (const item of value.items) {
      scanned++;
      const id = nameOfWire(item.id);
      const { name, error, stack, steps, blob = -1, pushedMs } = item;
      // Reading a step's error is costly, and a run can have thousands.
      if (steps?.some(({ failure }) => failure !== undefined)) await nextSlice(clock);
      if (
        !matches({
          id,
          name,
          error,
          stack,
          steps,
          value: blobs[blob],
          pushedMs: pushedMs! + offsetMs,
        })
      )
        continue;
      if (ids.push(id) >= limit) return { ids, scanned, next: entryOf(item as RecordItem) };
    }
    cursor = value.cursor;
    if (cursor !== undefined) await sleep(clock, restMs);
  } while (cursor !== undefined && clock.monotonicMs() < endMs);
  return { ids, scanned, next: cursor };
}
