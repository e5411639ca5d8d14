/** A read-only transaction over so many keys that its ranges are read in steps, all from one state. */
import type { StoreSnapshot } from '../ports/store.ts';
import type { ModelParts } from './key-writer.ts';
import { LongRange, longCount } from './long-range.ts';
import { chosenRanges } from './operations.ts';
import type {
  RangeRequest,
  RangeResponse,
  TxnOperation,
  TxnRequest,
  TxnResponse,
} from './request.ts';

/** The ranges that the transaction's chosen branch reads. Large ones come with their key count. */
interface ChosenRanges {
  readonly succeeded: boolean;
  readonly ranges: readonly {
    readonly request: RangeRequest;
    readonly count: number | undefined;
  }[];
}

/**
 * Chooses a transaction's branch; undefined if its ranges have fewer than `keysMin` keys in total.
 * @throws QuorateError as `transact`
 */
export function longRanges(
  parts: ModelParts,
  request: TxnRequest,
  keysMin: number,
): ChosenRanges | undefined {
  const operations = Math.max(request.success.length, request.failure.length);
  const countOf = (range: RangeRequest): number | undefined =>
    longCount(parts.counts, range, keysMin / operations);
  const isLong = (range: TxnOperation): boolean =>
    range.type === 'range' && countOf(range) !== undefined;
  if (!request.success.some(isLong) && !request.failure.some(isLong)) return undefined;
  const { succeeded, ranges } = chosenRanges(parts, request);
  return { succeeded, ranges: ranges.map((range) => ({ request: range, count: countOf(range) })) };
}

/** An incremental read-only transaction. The caller must close it. */
export class LongTransaction {
  readonly #snapshot: StoreSnapshot;
  readonly #revision: number;
  readonly #succeeded: boolean;
  readonly #ranges: readonly (
    | RangeResponse
    | { type: 'long'; request: RangeRequest; count: number }
  )[];
  readonly #responses: RangeResponse[] = [];
  #current: LongRange | undefined;

  /** @param init its `read` reads a short range from the current state in one step */
  constructor(
    init: ChosenRanges & {
      readonly snapshot: StoreSnapshot;
      readonly revision: number;
      readonly read: (range: RangeRequest) => RangeResponse;
    },
  ) {
    this.#snapshot = init.snapshot;
    this.#revision = init.revision;
    this.#succeeded = init.succeeded;
    this.#ranges = init.ranges.map(({ request, count }) =>
      count === undefined ? init.read(request) : { type: 'long', request, count },
    );
  }

  /** Visits some keys and returns whether there is more to do, like {@link LongRange.step}. */
  step(keysMax: number): boolean {
    const range = this.#ranges[this.#responses.length];
    if (range === undefined) return false;
    if (range.type === 'range') {
      this.#responses.push(range);
      return true;
    }
    this.#current ??= this.#open(range.request, range.count);
    if (this.#current.step(keysMax)) return true;
    this.#responses.push(this.#current.answer());
    this.#current = undefined;
    return true;
  }

  answer(): TxnResponse {
    const { length } = this.#ranges;
    const responses = this.#responses.slice(0, length);
    return { type: 'txn', revision: this.#revision, succeeded: this.#succeeded, responses };
  }

  close(): void {
    this.#current?.close();
    this.#snapshot.close();
  }

  #open(request: RangeRequest, count: number): LongRange {
    const present = this.#revision;
    const revision = request.revision > 0 ? request.revision : present;
    const known = revision === present ? count : undefined;
    const state = { snapshot: this.#snapshot, present, revision, count: known };
    return new LongRange(request, state, () => {});
  }
}
