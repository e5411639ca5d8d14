/**
 * Range reads at the current or an earlier revision. As in etcd, `count` ignores the limit and
 * revision filters. Filters apply first, then sorting, then the limit; `more` indicates truncation.
 *
 * To read few records, counting uses only the index and unsorted scans stop at the limit. A
 * historical count is derived from the current count and later changes if that is cheaper.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import type { StoreView } from '../ports/store.ts';
import { countLive, type KeyCounts } from './key-counts.ts';
import { type IndexPair, type KeyBounds, readEntry, scanIndex } from './key-index.ts';
import { type KeyPages, type PagedPairs, paddingBytes } from './key-pages.ts';
import { rangeEndOf, revisionKey, revisionsEnd } from './layout.ts';
import { readPairs } from './pair-bytes.ts';
import { sizeCost } from './read-cost.ts';
import { decodeEntry, decodeRecord } from './record.ts';
import type { KeyValue, RangeRequest, RangeResponse, SortTarget } from './request.ts';
import { keyValue, recordAt, stateAt } from './states.ts';

/** A readable state: the current one, or a snapshot. */
export interface Readable {
  readonly view: StoreView;
  /** The latest revision in this state. */
  readonly revision: number;
  /** Earlier revisions cannot be read; −1 if nothing was compacted. */
  readonly compactRevision: number;
  /** The key counts of the current state; a snapshot has none. */
  readonly counts: KeyCounts | undefined;
  /** The page cache of the current state; a snapshot has none. */
  readonly pages: KeyPages | undefined;
}

/** Up to this many changes, deriving a historical count from them is cheaper than an index scan. */
const changesMax = 10_000;

interface ScanOptions {
  /** The number of keys in the range, if known. */
  readonly count: number | undefined;
  /** Called with the `sizeCost` of each scanned row. It may throw to end the read. */
  onRow(cost: number): void;
}

const unlimited: ScanOptions = { count: undefined, onRow() {} };

/** @throws QuorateError `compacted`, `future-revision` */
export function readRange(state: Readable, request: RangeRequest, scan = unlimited): RangeResponse {
  const revision = request.revision <= 0 ? state.revision : request.revision;
  checkRevision(state, revision);
  const end = rangeEndOf(request.rangeEnd);
  const answer = (kvs: readonly KeyValue[], count: number, more: boolean): RangeResponse => ({
    type: 'range',
    revision: state.revision,
    kvs,
    count,
    more,
  });
  if (end === 'one key') {
    const found = oneKey(state, request.key, revision);
    const count = found === undefined ? 0 : 1;
    if (found === undefined || request.countOnly || !withinBounds(request, found)) {
      return answer([], count, false);
    }
    return answer([request.keysOnly ? withoutValue(found) : found], count, false);
  }
  const to = end === 'no end' ? undefined : end;
  const from = request.key;
  if (to !== undefined && compareBytes(from, to) >= 0) return answer([], 0, false);
  if (request.countOnly) return answer([], countAt(state, { from, to }, revision, scan), false);

  const plan = planOf(request);
  const { sorted, reverse, cutFirst } = plan;
  const plain = !sorted && !reverse && plan.endsWithLimit && !request.keysOnly;
  if (plain && revision === state.revision) {
    const found = state.pages?.read(from, to, request.limit);
    if (found !== undefined) {
      return encodedAnswer(revision, {
        ...found,
        more: request.limit > 0 && found.count > request.limit,
      });
    }
  }
  const enough = request.limit > 0 && cutFirst ? request.limit + 1 : Number.POSITIVE_INFINITY;
  const kvs: KeyValue[] = [];
  let met = 0;
  for (const pair of scanAt(state, { from, to, reverse }, revision)) {
    scan.onRow(0);
    const found = visitKey(state.view, pair, plan, revision);
    if (found === 'absent') continue;
    met++;
    if (found === 'outside') continue;
    kvs.push(found);
    if (kvs.length >= enough) break;
  }
  const cutShort = kvs.length >= enough;
  const count = cutShort ? countAt(state, { from, to }, revision, scan) : met;
  if (sorted) kvs.sort(comparePairs(plan));
  const more = request.limit > 0 && kvs.length > request.limit;
  if (more) kvs.length = request.limit;
  return answer(request.keysOnly ? kvs.map(withoutValue) : kvs, count, more);
}

/** The index rows of a range, which include every key that existed at the revision. */
export function scanAt(state: Readable, bounds: KeyBounds, revision: number): Iterable<IndexPair> {
  const counts = revision === state.revision ? state.counts : undefined;
  return counts?.scanLive(bounds) ?? scanIndex(state.view, bounds);
}

const encoded = new WeakMap<RangeResponse, Uint8Array>();

/**
 * A response's pairs in the encoding of `pair-bytes.ts`, if available, padded on both sides by
 * `paddingBytes` of `key-pages.ts`. The sender of the response owns the buffer.
 */
export function encodedPairs(response: RangeResponse): Uint8Array | undefined {
  return encoded.get(response);
}

/** Most responses are sent in their cached encoding, so `kvs` is decoded only on access. */
export function encodedAnswer(
  revision: number,
  { bytes, count, more }: PagedPairs & { readonly more: boolean },
): RangeResponse {
  let kvs: readonly KeyValue[] | undefined;
  const response: RangeResponse = {
    type: 'range',
    revision,
    get kvs() {
      kvs ??= readPairs(bytes, paddingBytes, bytes.length - paddingBytes);
      return kvs;
    },
    count,
    more,
  };
  encoded.set(response, bytes);
  return response;
}

/** @throws QuorateError `compacted`, `future-revision` */
export function checkRevision(state: Readable, revision: number): void {
  if (revision > state.revision) {
    throw new QuorateError('future-revision', `revision ${revision} is a future revision`, {
      details: { revision: state.revision },
    });
  }
  if (revision < state.compactRevision) {
    throw new QuorateError('compacted', `revision ${revision} has been compacted`, {
      details: { compactRevision: state.compactRevision },
    });
  }
}

const nothing = new Uint8Array(0);

function oneKey(state: Readable, key: Uint8Array, revision: number): KeyValue | undefined {
  if (key.length === 0) return undefined;
  const entry = readEntry(state.view, key);
  if (entry === undefined) return undefined;
  const found = stateAt(state.view, entry, revision);
  return found && keyValue(found.at, found.record);
}

function countAt(
  state: Readable,
  { from, to }: KeyBounds,
  revision: number,
  scan: ScanOptions,
): number {
  if (scan.count !== undefined) return scan.count;
  const { counts, view } = state;
  if (revision === state.revision) return counts?.count(from, to) ?? countLive(view, from, to);
  if (counts !== undefined) {
    const changes = changeSince(state, { from, to }, revision);
    let step = changes.next();
    for (; step.done !== true; step = changes.next()) {
      try {
        scan.onRow(step.value);
      } catch (error) {
        changes.throw(error);
      }
    }
    if (step.value !== undefined) return counts.count(from, to) - step.value;
  }
  let count = 0;
  for (const { entry: bytes } of scanIndex(view, { from, to })) {
    scan.onRow(0);
    const entry = decodeEntry(bytes);
    if (entry.latest.main <= revision) {
      if (!entry.deleted) count++;
    } else if (stateAt(view, entry, revision) !== undefined) count++;
  }
  return count;
}

/**
 * The net change in a range's key count since a revision; undefined if there are too many changes.
 * Yields the `sizeCost` of each change.
 */
export function* changeSince(
  state: Pick<Readable, 'view' | 'revision'>,
  { from, to }: KeyBounds,
  revision: number,
): Generator<number, number | undefined> {
  if (state.revision - revision > changesMax) return undefined;
  let left = changesMax;
  let grown = 0;
  const changes = state.view.range({ from: revisionKey(revision + 1, 0), to: revisionsEnd });
  for (const { value } of changes) {
    if (left-- === 0) return undefined;
    yield sizeCost(value);
    const { key, deleted, version } = decodeRecord(value);
    if (compareBytes(key, from) < 0 || (to !== undefined && compareBytes(key, to) >= 0)) continue;
    if (deleted) grown--;
    else if (version === 1) grown++;
  }
  return grown;
}

/** How a range is read. */
export interface RangePlan {
  readonly target: SortTarget;
  readonly descending: boolean;
  /** Whether the result needs sorting, because key order is not enough. */
  readonly sorted: boolean;
  /** Whether keys are scanned in reverse. */
  readonly reverse: boolean;
  /** Whether the limit is applied before sorting. */
  readonly cutFirst: boolean;
  /** Whether the scan may stop once it reaches the limit. */
  readonly endsWithLimit: boolean;
  readonly valueNeeded: boolean;
  /** The revision filters, or undefined if there are none. */
  readonly bounds: RangeRequest | undefined;
}

export function planOf(request: RangeRequest): RangePlan {
  const { sortTarget: target, sortOrder, keysOnly } = request;
  const bounded =
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0;
  // Targets other than the key are sorted ascending if no order is given.
  const descending = sortOrder === 'descend';
  // A scan in the requested order may stop at the limit. Given a target but no order, etcd
  // truncates in key order and then sorts what is left, so we do the same.
  const sorted = target !== 'key';
  const cutFirst = !sorted || (sortOrder === 'none' && !bounded);
  return {
    target,
    descending,
    sorted,
    reverse: !sorted && descending,
    cutFirst,
    endsWithLimit: cutFirst && !bounded,
    valueNeeded: !keysOnly || target === 'value',
    bounds: bounded ? request : undefined,
  };
}

/**
 * Reads an indexed key at a revision. Returns `absent` if it did not exist then, or `outside` if
 * the revision filters exclude it.
 */
export function visitKey(
  view: StoreView,
  pair: IndexPair,
  { bounds, valueNeeded }: RangePlan,
  revision: number,
): KeyValue | 'absent' | 'outside' {
  const entry = decodeEntry(pair.entry);
  if (entry.latest.main > revision) {
    const past = stateAt(view, entry, revision);
    if (past === undefined) return 'absent';
    const found = keyValue(past.at, past.record);
    return bounds === undefined || withinBounds(bounds, found) ? found : 'outside';
  }
  if (entry.deleted) return 'absent';
  const { createRevision, version, lease } = entry;
  const modRevision = entry.latest.main;
  if (bounds !== undefined && !withinBounds(bounds, { modRevision, createRevision })) {
    return 'outside';
  }
  if (valueNeeded) return keyValue(entry.latest, recordAt(view, entry.latest));
  return { key: pair.key, value: nothing, createRevision, modRevision, version, lease };
}

/** The comparator for a range's results. */
export function comparePairs({
  target,
  descending,
}: RangePlan): (a: KeyValue, b: KeyValue) => number {
  return descending ? (a, b) => compareBy(target, b, a) : (a, b) => compareBy(target, a, b);
}

function compareBy(target: SortTarget, a: KeyValue, b: KeyValue): number {
  switch (target) {
    case 'key':
      return compareBytes(a.key, b.key);
    case 'version':
      return a.version - b.version;
    case 'create':
      return a.createRevision - b.createRevision;
    case 'mod':
      return a.modRevision - b.modRevision;
    case 'value':
      return compareBytes(a.value, b.value);
  }
}

function withinBounds(
  request: RangeRequest,
  { modRevision, createRevision }: { modRevision: number; createRevision: number },
): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return (
    (maxModRevision === 0 || modRevision <= maxModRevision) &&
    (minModRevision === 0 || modRevision >= minModRevision) &&
    (maxCreateRevision === 0 || createRevision <= maxCreateRevision) &&
    (minCreateRevision === 0 || createRevision >= minCreateRevision)
  );
}

export function withoutValue(kv: KeyValue): KeyValue {
  if (kv.value.length === 0) return kv;
  const { key, createRevision, modRevision, version, lease } = kv;
  return { key, value: nothing, createRevision, modRevision, version, lease };
}
