/**
 * Reads a very large range incrementally from a snapshot. Reading and encoding a hundred thousand
 * keys at once would block the event loop for half a second. Sorting is incremental too.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import { sortedInSteps } from '../base/sorted-in-steps.ts';
import type { StoreView } from '../ports/store.ts';
import type { KeyCounts } from './key-counts.ts';
import { type IndexPair, scanIndex } from './key-index.ts';
import { paddingBytes } from './key-pages.ts';
import { rangeEndOf } from './layout.ts';
import { PairWriter } from './pair-bytes.ts';
import {
  changeSince,
  comparePairs,
  encodedAnswer,
  planOf,
  type RangePlan,
  visitKey,
  withoutValue,
} from './range.ts';
import { metered, sizeCost } from './read-cost.ts';
import type { KeyValue, RangeRequest, RangeResponse } from './request.ts';

/** Ranges with fewer keys are read at once. */
export const longRangeKeysMin = 10_000;

/** Pairs are collected in chunks of about this size, which are copied once. */
const chunkBytes = 2 ** 20;

/** The current key count of a range that must be read incrementally; otherwise undefined. */
export function longCount(
  counts: KeyCounts,
  request: RangeRequest,
  keysMin: number,
): number | undefined {
  if (counts.total < keysMin || !canBeLong(request, keysMin)) return undefined;
  const end = rangeEndOf(request.rangeEnd);
  const count = counts.count(request.key, typeof end === 'string' ? undefined : end);
  return count < keysMin ? undefined : count;
}

function canBeLong(request: RangeRequest, keysMin: number): boolean {
  const { key, rangeEnd, limit } = request;
  const end = rangeEndOf(rangeEnd);
  if (end === 'one key' || (end !== 'no end' && compareBytes(key, end) >= 0)) return false;
  // A count at the current revision needs no scan, so only a count at an earlier one can be slow.
  if (request.countOnly) return request.revision > 0;
  return !(limit > 0) || limit >= keysMin || !planOf(request).endsWithLimit;
}

/** The snapshot to read from, taken at the time of the request. */
export interface LongRangeState {
  readonly snapshot: StoreView;
  /** The snapshot's revision, and the requested revision, which it contains. */
  readonly present: number;
  readonly revision: number;
  /** The number of keys in the range, if known. */
  readonly count: number | undefined;
  /** The same at the snapshot's revision. */
  readonly presentCount?: number;
}

/** An incremental range read. The caller must close it. */
export class LongRange {
  readonly #request: RangeRequest;
  readonly #plan: RangePlan;
  readonly #state: LongRangeState;
  readonly #closed: () => void;
  readonly #walk: IterableIterator<IndexPair>;
  readonly #work: Generator<void, RangeResponse>;
  readonly #writer = new PairWriter();
  readonly #chunks: Uint8Array[] = [];
  /** How many more keys this step may visit. */
  #keysLeft = 0;
  #changes: ReturnType<typeof changeSince> | undefined;
  #answer: RangeResponse | undefined;

  /** @param closed called on close, when the snapshot is no longer needed */
  constructor(request: RangeRequest, state: LongRangeState, closed: () => void) {
    const end = rangeEndOf(request.rangeEnd);
    this.#request = request;
    this.#plan = planOf(request);
    this.#state = state;
    this.#closed = closed;
    this.#walk = scanIndex(state.snapshot, {
      from: request.key,
      to: typeof end === 'string' ? undefined : end,
      reverse: this.#plan.reverse,
    });
    this.#work = this.#read();
  }

  /** Visits some keys or assembles part of the response. Returns whether there is more to do. */
  step(keysMax: number): boolean {
    this.#keysLeft = keysMax;
    const { done, value } = this.#work.next();
    if (done === true) this.#answer = value;
    return done !== true;
  }

  /** The response. Available once `step` has returned false. */
  answer(): RangeResponse {
    return this.#answer!;
  }

  close(): void {
    this.#walk.return?.();
    this.#changes?.return(undefined);
    this.#closed();
  }

  *#read(): Generator<void, RangeResponse> {
    const { countOnly } = this.#request;
    const { sorted, endsWithLimit, cutFirst } = this.#plan;
    const limit = this.#request.limit > 0 ? this.#request.limit : Number.POSITIVE_INFINITY;
    // If the result is sorted afterwards, etcd first truncates it to limit + 1 keys.
    const most = cutFirst ? limit + (sorted ? 1 : 0) : Number.POSITIVE_INFINITY;
    const toSort: KeyValue[] = [];
    const view = metered(this.#state.snapshot, (cost) => {
      this.#keysLeft -= cost;
    });
    const counting = { ...this.#plan, valueNeeded: false };
    const count = this.#state.count ?? (yield* this.#pastCount());
    let met = 0;
    let fitting = 0;
    for (const pair of this.#walk) {
      if (countOnly && count !== undefined) break;
      if (this.#keysLeft-- <= 0) yield;
      const plan = countOnly || fitting >= most ? counting : this.#plan;
      const found = visitKey(view, pair, plan, this.#state.revision);
      if (found === 'absent') continue;
      met++;
      if (found === 'outside' || countOnly) continue;
      // Keys beyond the limit are still counted.
      if (++fitting > most) {
        if (endsWithLimit && count !== undefined) break;
      } else if (sorted) toSort.push(found);
      else this.#add(found);
    }
    if (sorted) {
      const ordered = yield* sortedInSteps(toSort, comparePairs(this.#plan));
      for (const found of ordered.slice(0, limit)) {
        if (this.#keysLeft-- <= 0) yield;
        this.#keysLeft -= sizeCost(found.value);
        this.#add(found);
      }
    }
    const bytes = yield* this.#joined();
    return encodedAnswer(this.#state.present, {
      bytes,
      count: count ?? met,
      more: fitting > limit,
    });
  }

  /** Derives the count from the later changes, if that saves visiting every key. */
  *#pastCount(): Generator<void, number | undefined> {
    const { snapshot: view, present, revision, presentCount } = this.#state;
    const { key: from, rangeEnd, limit, countOnly } = this.#request;
    if (presentCount === undefined || presentCount < present - revision) return undefined;
    if (!countOnly && !(limit > 0 && this.#plan.endsWithLimit)) return undefined;
    const end = rangeEndOf(rangeEnd);
    const to = typeof end === 'string' ? undefined : end;
    this.#changes = changeSince({ view, revision: present }, { from, to }, revision);
    for (;;) {
      const { done, value } = this.#changes.next();
      if (done === true) return value === undefined ? undefined : presentCount - value;
      this.#keysLeft -= 1 + value;
      if (this.#keysLeft <= 0) yield;
    }
  }

  #add(found: KeyValue): void {
    this.#writer.add(this.#request.keysOnly ? withoutValue(found) : found);
    if (this.#writer.length >= chunkBytes) this.#chunks.push(this.#writer.finish().bytes);
  }

  /** Concatenates the chunks, leaving space for the rest of the response on both sides. */
  *#joined(): Generator<void, Uint8Array> {
    this.#chunks.push(this.#writer.finish().bytes);
    const bytes = this.#chunks.reduce((sum, { length }) => sum + length, 0);
    const joined = new Uint8Array(bytes + 2 * paddingBytes);
    let at = paddingBytes;
    for (let chunk = this.#chunks.shift(); chunk !== undefined; chunk = this.#chunks.shift()) {
      yield;
      joined.set(chunk, at);
      at += chunk.length;
    }
    return joined;
  }
}
