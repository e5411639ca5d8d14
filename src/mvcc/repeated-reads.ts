/**
 * Bounds how much a logged transaction reads repeatedly. Every member runs its reads, again at each
 * replay, and a few kilobytes of operations can read the same large range thousands of times.
 *
 * Every replica must reach the same verdict. So tombstones, which each replica removes at its own
 * pace, do not count, and changing a limit here needs a new cluster-wide feature flag.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { type KeyInterval, keyInterval } from './key-intervals.ts';
import { rangeRequest } from './make-request.ts';
import { planOf, type Readable, scanAt, visitKey } from './range.ts';
import type { Compare, PutRequest, RangeRequest, TxnOperation, TxnRequest } from './request.ts';

/**
 * This many reads of the same key are always allowed; only further ones count towards the limit.
 */
const freeReads = 4;
/**
 * The limit on bytes read repeatedly. It is large enough to read one key 128 times, which etcd's
 * default limits allow a transaction without nesting.
 */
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
  /** The range request that reads these keys. Absent for a comparison or a deletion. */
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

/** Collects the comparisons and operations of both branches, including nested transactions. */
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
    // A range also returns keys that the transaction itself has written, so charge for those too.
    if (read.range !== undefined) leftBytes -= writtenWithin(read, puts);
    leftBytes -= costOf(state, read, leftBytes);
    if (leftBytes < 0) return false;
  }
  return true;
}

function writtenWithin({ from, to, needsValues }: Read, puts: readonly PutRequest[]): number {
  // Also charge for searching the puts, which bounds that work however many ranges and puts there
  // are.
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

/**
 * Returns the reads that exceed the allowance. The rest cover no key more than {@link freeReads}
 * times.
 */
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

/** The cost of a read in bytes. Stops counting once it exceeds `bytesMax`. */
function costOf(state: Readable, { from, to, needsValues, range }: Read, bytesMax: number): number {
  const revision = range !== undefined && range.revision > 0 ? range.revision : state.revision;
  if (revision > state.revision || revision < state.compactRevision) return 0;
  const plan = range && planOf(range);
  // At the current revision, counts come from an index, so they need no scan.
  const isPresent = revision === state.revision;
  if (isPresent && range?.countOnly) return 0;
  let keysLeft = isPresent && plan?.endsWithLimit && range!.limit > 0 ? range!.limit : Infinity;
  const visit = planOf(rangeRequest(from, { keysOnly: !needsValues }));
  let bytes = 0;
  for (const pair of scanAt(state, { from, to, reverse: plan?.reverse ?? false }, revision)) {
    const found = visitKey(state.view, pair, visit, revision);
    if (typeof found === 'string') continue;
    bytes += keyBytes + found.key.length + (needsValues ? found.value.length : 0);
    if (bytes > bytesMax || --keysLeft === 0) break;
  }
  return bytes;
}
