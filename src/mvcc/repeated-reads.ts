/**
 * Bounds how much a logged transaction reads repeatedly. Every member runs its reads, again at each
 * replay, and a few kilobytes of operations can read the same large range thousands of times.
 *
 * Every replica must decide alike, so deleted keys, which each removes at its own pace, do not count.
 * Changing a number here needs a new cluster feature.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { scanIndex } from './key-index.ts';
import { type KeyInterval, keyInterval } from './key-intervals.ts';
import { rangeRequest } from './make-request.ts';
import { planOf, type Readable, visitKey } from './range.ts';
import type { Compare, PutRequest, RangeRequest, TxnOperation, TxnRequest } from './request.ts';

/** This many operations may cover a key, whatever they cost. */
const freeReads = 4;
/** Within etcd's default limits, a transaction that is not nested can read one key 128 times. */
const repeatedBytesMax = 256 * 2 ** 20;
/**
 * The costs of visiting a key, starting a scan and comparing two keys, in equivalent bytes read.
 */
const keyBytes = 800;
const scanBytes = 256 * 1024;
const searchBytes = 32;

type Step = Exclude<TxnOperation, TxnRequest>;

interface Read extends KeyInterval {
  readonly isScan: boolean;
  readonly needsValues: boolean;
  /** Absent for a comparison or a deletion. */
  readonly range: RangeRequest | undefined;
}

/**
 * @param chosenSteps evaluates the comparisons, and returns the operations that will run
 * @throws QuorateError `too-many-operations`
 */
export function checkRepeatedReads(
  state: Readable,
  request: TxnRequest,
  chosenSteps: () => readonly Step[],
): void {
  const comparisons: Compare[] = [];
  const steps: Step[] = [];
  collect(request, comparisons, steps);
  if (fits(state, comparisons, steps)) return;
  if (fits(state, comparisons, []) && fits(state, comparisons, chosenSteps())) return;
  throw new QuorateError(
    'too-many-operations',
    `the transaction reads more than ${repeatedBytesMax} bytes repeatedly: remove overlapping ranges and comparisons, or split it`,
  );
}

/** Collects from both branches. */
function collect(request: TxnRequest, comparisons: Compare[], steps: Step[]): void {
  for (const each of request.compare) comparisons.push(each);
  for (const operation of [...request.success, ...request.failure]) {
    if (operation.type === 'txn') collect(operation, comparisons, steps);
    else steps.push(operation);
  }
}

function fits(state: Readable, comparisons: readonly Compare[], steps: readonly Step[]): boolean {
  const reads = readsOf(comparisons, steps);
  if (reads.length <= freeReads) return true;
  const puts = steps.filter((step) => step.type === 'put');
  let leftBytes = repeatedBytesMax;
  for (const read of repeatedAmong(reads)) {
    if (read.isScan) leftBytes -= scanBytes;
    // A range also returns what the transaction has written.
    if (read.range !== undefined) leftBytes -= writtenWithin(read, puts);
    leftBytes -= costOf(state, read, leftBytes);
    if (leftBytes < 0) return false;
  }
  return true;
}

function writtenWithin({ from, to, needsValues }: Read, puts: readonly PutRequest[]): number {
  // The search through the puts is charged too, which bounds it however many ranges and puts are
  // nested.
  let bytes = puts.length * searchBytes;
  for (const { key, value } of puts) {
    if (compareBytes(key, from) < 0 || (to !== undefined && compareBytes(key, to) >= 0)) continue;
    bytes += key.length + (needsValues ? value.length : 0);
  }
  return bytes;
}

function readsOf(comparisons: readonly Compare[], steps: readonly Step[]): Read[] {
  const reads: Read[] = [];
  const add = (
    { key, rangeEnd }: Pick<RangeRequest, 'key' | 'rangeEnd'>,
    needsValues: boolean,
    range?: RangeRequest,
  ): void => {
    const interval = keyInterval(key, rangeEnd);
    if (interval === undefined) return;
    reads.push({ from: key, to: interval.to, isScan: rangeEnd.length > 0, needsValues, range });
  };
  for (const each of comparisons) add(each, each.operand.target === 'value');
  for (const step of steps) {
    if (step.type === 'delete-range') add(step, false);
    else if (step.type === 'range') add(step, !step.countOnly && planOf(step).valueNeeded, step);
  }
  return reads;
}

/** Returns the excess reads. The others cover no key more than {@link freeReads} times. */
function repeatedAmong(reads: Read[]): Read[] {
  let open: Read[] = [];
  return reads
    .sort((a, b) => compareBytes(a.from, b.from))
    .filter((read) => {
      open = open.filter(({ to }) => to === undefined || compareBytes(to, read.from) > 0);
      if (open.length === freeReads) return true;
      open.push(read);
      return false;
    });
}

/** Stops counting beyond `bytesMax`. */
function costOf(state: Readable, { from, to, needsValues, range }: Read, bytesMax: number): number {
  const revision = range !== undefined && range.revision > 0 ? range.revision : state.revision;
  if (revision > state.revision || revision < state.compactRevision) return 0;
  const plan = range && planOf(range);
  // Current counts come from an index.
  const isPresent = revision === state.revision;
  if (isPresent && range?.countOnly) return 0;
  let keysLeft = isPresent && plan?.endsWithLimit && range!.limit > 0 ? range!.limit : Infinity;
  const visit = planOf(rangeRequest(from, { keysOnly: !needsValues }));
  let bytes = 0;
  for (const pair of scanIndex(state.view, { from, to, reverse: plan?.reverse ?? false })) {
    const found = visitKey(state.view, pair, visit, revision);
    if (typeof found === 'string') continue;
    bytes += keyBytes + found.key.length + (needsValues ? found.value.length : 0);
    if (bytes > bytesMax || --keysLeft === 0) break;
  }
  return bytes;
}
