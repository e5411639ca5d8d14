/**
 * Reads and writes many keys of a shared cache in one call. Each also returns the **versions** that its values
 * depend on: the head's revision, and the counters of their tags.
 */
import { latin1 } from '../base/latin1.ts';
import type { ByteString } from './byte-string.ts';
import { cacheShape, freedPerWrite, freeOldCounters, lingerMs } from './cache-keys.ts';
import { CacheRows, headOf, slotsMax, tagKey } from './cache-rows.ts';
import { readCounter } from './counter.ts';
import * as is from './shape.ts';
import { type NativeView, native, rule, type View } from './view.ts';

export const countersRange = { min: 8, default: 2 ** 18, max: slotsMax } as const;
/** The most rows of one call, and the most tags. */
export const cacheCallMax = { rows: 512, tags: 4_096 } as const;
/** What a row or a tag takes from an entry's budget. It may load a record. */
const chargedBytes = 1_000;

/** The slots of a value's tags. A load's also has the versions from before it began. */
const tagSetShape = is.tuple(is.list(is.between(0, slotsMax)), is.nullable(is.text));
export type TagSet = is.Infer<typeof tagSetShape>;
const tagSetsShape = (value: unknown): value is readonly TagSet[] =>
  rowsOf(tagSetShape)(value) && tagsIn(value) <= cacheCallMax.tags;

/** An address, a write id (0 deletes), a TTL (0 for none), a tag set, and for a load the `lastOrder` of its read. */
const rowShape = is.tuple(is.count, is.count, is.duration, is.count, is.nullable(is.count));
export type CacheRow = is.Infer<typeof rowShape>;

export interface CacheVersions {
  /** The head's revision, and its number of counters. Both are 0 if it is missing. */
  readonly head: readonly [revision: number, counters: number];
  /** For each tag set. */
  readonly versions: readonly string[];
  readonly isFull: boolean;
}

export interface CacheRead extends CacheVersions {
  readonly rows: readonly (readonly [writeId: number, leftMs: number | null, lastWrite: number])[];
  /** Null if the cache has no rows yet, so that a write might leave no trace in them. */
  readonly lastOrder: number | null;
}

export interface CacheWritten extends CacheVersions {
  /** The positions of the loads that a write has overtaken. */
  readonly rejected: readonly number[];
}

export const readCache = rule({
  name: 'cache-read',
  since: 'cache-rows',
  query: true,
  args: is.tuple(cacheShape, tagSetsShape, rowsOf(is.count)),
  run(anyView, [cache, tagSets, addresses]): CacheRead {
    const view = native(anyView, 'a shared cache');
    authorizeCache(view, 'read', cache);
    view.charge(chargedBytes * addresses.length);
    const table = CacheRows.toRead(view.records, cache);
    const rows = addresses.map((address) => {
      const [writeId, expiresMs, lastWrite] = table?.get(address) ?? [0, Infinity, 0];
      return [writeId, expiresMs === Infinity ? null : expiresMs - view.nowMs, lastWrite] as const;
    });
    const { lastOrder = null, wasFull = false } = table?.totals ?? {};
    return { ...versionsOf(view, cache, tagSets), isFull: wasFull, rows, lastOrder };
  },
});

/**
 * Applies the rows in order. It changes nothing unless the head has this number of counters, on which the
 * addresses depend. A full store removes each key's row instead.
 */
export const writeCache = rule({
  name: 'cache-write',
  since: 'cache-rows',
  args: is.tuple(cacheShape, tagSetsShape, rowsOf(rowShape), is.between(1, slotsMax)),
  run(anyView, [cache, tagSets, rows, counters]): CacheWritten {
    const view = native(anyView, 'a shared cache');
    authorizeCache(view, 'write', cache);
    view.charge(chargedBytes * rows.length);
    const { nowMs, isFull } = view;
    const { head, versions } = versionsOf(view, cache, tagSets);
    const rejected: number[] = [];
    if (head[1] !== counters) return { head, versions, isFull, rejected };
    const table = CacheRows.toWrite(view, cache)!;
    const isOvertaken = (address: number, tagSet: number, readAt: number): boolean =>
      tagSets[tagSet]?.[1] !== versions[tagSet] ||
      readAt > table.totals.lastOrder ||
      readAt < table.get(address)[2];
    for (let at = 0; at < rows.length; at++) {
      const [address, writeId, ttlMs, tagSet, readAt] = rows[at]!;
      if (readAt !== null && isOvertaken(address, tagSet, readAt)) rejected.push(at);
      else if (writeId !== 0 && !isFull)
        table.set(address, writeId, ttlMs === 0 ? Number.POSITIVE_INFINITY : nowMs + ttlMs);
      else if (readAt === null) table.delete(address);
      // A full store gets its space back at the rate of the sets.
      for (let left = freedPerWrite; left > 0; left--)
        if (table.totals.size > counters || (isFull && writeId !== 0)) table.evict(nowMs);
    }
    table.freeExpired(nowMs - lingerMs, freedPerWrite * rows.length);
    freeOldCounters(view.records, cache, freedPerWrite * rows.length);
    return { head, versions, isFull, rejected };
  },
});

/** Also for a retry, whose result has the versions. */
export function authorizeCache(view: View, access: 'read' | 'write', cache: ByteString): void {
  view.authorize('read', headOf(cache));
  view.authorize('read', `${cache}k`, `${cache}u`);
  if (access === 'write') view.authorize('write', `${cache}k`, `${cache}l`);
}

/** The number of counters in a head's value, or 0 if it is unreadable. */
export function countersIn(head: Uint8Array = new Uint8Array()): number {
  const count = Number(/"counters":(\d+)/.exec(latin1(head.subarray(0, 256)))?.[1]);
  return count >= countersRange.min && count <= countersRange.max ? count : 0;
}

function versionsOf(view: NativeView, cache: ByteString, tagSets: readonly TagSet[]) {
  view.charge(chargedBytes * tagsIn(tagSets));
  const found = view.get(headOf(cache));
  const revision = found?.modRevision ?? 0;
  const versions = tagSets.map(
    ([slots]) =>
      `${revision} ${slots.map((slot) => readCounter(view, tagKey(cache, slot))).join()}`,
  );
  return { head: [revision, countersIn(found?.value)] as const, versions };
}

function tagsIn(tagSets: readonly TagSet[]): number {
  return tagSets.reduce((sum, [slots]) => sum + slots.length, 0);
}

function rowsOf<Row>(shape: is.Shape<Row>): is.Shape<readonly Row[]> {
  const list = is.list(shape);
  return (value): value is readonly Row[] => list(value) && value.length <= cacheCallMax.rows;
}
