/**
 * Puts, deletes and transactions with etcd's semantics. All comparisons, including nested ones, see
 * the state before the transaction. The chosen branches are then validated before the first write.
 * Reads see the transaction's earlier writes.
 *
 * Large deletes yield periodically for incremental execution; see `long-write.ts`.
 */

import { compareBytes } from '../base/compare-bytes.ts';
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import { joinBytes } from '../base/join-bytes.ts';
import { findPlace } from './key-index.ts';
import { type FoundKey, KeyWriter, type ModelParts } from './key-writer.ts';
import { rangeEndOf } from './layout.ts';
import { checkRevision, type Readable, readRange } from './range.ts';
import { decodeEntry, type IndexEntry } from './record.ts';
import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  TxnOperation,
  TxnOperationResponse,
  TxnRequest,
  TxnResponse,
} from './request.ts';

/**
 * Keys are looked up and deleted in batches of this size: with an entire large range in memory,
 * garbage collection would take longer than the deletion. It is also the number of deletions, or of
 * transaction operations, in one step.
 */
const deletedAtOnce = 250;

/**
 * A lease with more keys is revoked in several transactions, so that it does not block other
 * requests. The command must be repeated until the outcome reports that nothing remains.
 */
export const revokedKeysMax = 4_096;

/** A computation that yields between steps, so that other work can run. */
export type Steps<Answer> = Generator<void, Answer, void>;

/** Runs all steps to completion. */
export function finished<Answer>(steps: Steps<Answer>): Answer {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}

/** @throws QuorateError `lease-not-found`, `key-not-found` */
export function put(parts: ModelParts, writer: KeyWriter, request: PutRequest): PutResponse {
  // As in etcd, a standalone put checks its lease first; a put in a transaction checks its key
  // first.
  if (request.lease !== 0n) parts.leases.usable(request.lease);
  checkPut(writer, request);
  return doPut(writer, request);
}

function* deleteRange(
  parts: ModelParts,
  writer: KeyWriter,
  { key, rangeEnd, prevKv }: DeleteRangeRequest,
): Steps<DeleteRangeResponse> {
  const prevKvs: KeyValue[] = [];
  let deleted = 0;
  let from = key;
  for (;;) {
    const entries = liveEntries(parts, from, rangeEnd, deletedAtOnce);
    for (const found of entries) {
      if (prevKv) prevKvs.push(writer.read(found.entry));
      writer.removeFound(found);
    }
    deleted += entries.length;
    if (entries.length < deletedAtOnce) break;
    from = joinBytes([entries.at(-1)!.key, Uint8Array.of(0)]);
    yield;
  }
  return { type: 'delete-range', revision: writer.revision, deleted, prevKvs };
}

/**
 * Revokes a lease and deletes its keys, or the next batch of them.
 * @throws QuorateError `lease-not-found`
 */
function* revoke(
  parts: ModelParts,
  writer: KeyWriter,
  request: LeaseRevokeRequest,
): Steps<LeaseRevokeResponse> {
  const { keys, more } = parts.leases.revoke(request, revokedKeysMax);
  for (const [at, key] of keys.entries()) {
    if (at > 0 && at % deletedAtOnce === 0) yield;
    writer.remove(key);
  }
  return { type: 'lease-revoke', revision: writer.revision, remaining: more };
}

/** The commands that may change many keys. */
export type Deletion = DeleteRangeRequest | TxnRequest | LeaseRevokeRequest;
export type DeletionOutcome = DeleteRangeResponse | TxnResponse | LeaseRevokeResponse;

/**
 * Executes any {@link Deletion}.
 * @throws QuorateError as the specific operation does, before anything is written
 */
export function deletion(
  parts: ModelParts,
  writer: KeyWriter,
  command: Deletion,
): Steps<DeletionOutcome> {
  switch (command.type) {
    case 'delete-range':
      return deleteRange(parts, writer, command);
    case 'txn':
      return transact(parts, writer, command);
    case 'lease-revoke':
      return revoke(parts, writer, command);
  }
}

/**
 * @throws QuorateError `lease-not-found`, `key-not-found`, `compacted`, `future-revision`, before
 *   anything is written
 */
export function* transact(
  parts: ModelParts,
  writer: KeyWriter,
  request: TxnRequest,
): Steps<TxnResponse> {
  const path = choose(parts, writer, request);
  check(parts, writer, path);
  const responses = yield* execute(parts, writer, path);
  return { type: 'txn', revision: writer.revision, succeeded: path.succeeded, responses };
}

/**
 * The ranges that a read-only transaction will read.
 * @throws QuorateError as {@link transact}
 */
export function chosenRanges(
  parts: ModelParts,
  request: TxnRequest,
): { readonly succeeded: boolean; readonly ranges: readonly RangeRequest[] } {
  const writer = new KeyWriter(parts);
  const path = choose(parts, writer, request);
  check(parts, writer, path);
  const ranges = stepsOf(path).filter((step) => step.type === 'range');
  return { succeeded: path.succeeded, ranges };
}

/** The operations that a transaction will run, without validating them. */
export function chosenSteps(parts: ModelParts, request: TxnRequest): Step[] {
  return stepsOf(choose(parts, new KeyWriter(parts), request));
}

type Step = Exclude<TxnOperation, TxnRequest>;

/** A transaction with its branch chosen, including the branches of its nested transactions. */
interface Path {
  readonly type: 'path';
  readonly succeeded: boolean;
  readonly steps: readonly (Step | Path)[];
}

function choose(parts: ModelParts, writer: KeyWriter, request: TxnRequest): Path {
  const succeeded = request.compare.every((compare) => holds(parts, writer, compare));
  const operations = succeeded ? request.success : request.failure;
  const steps = operations.map((operation) =>
    operation.type === 'txn' ? choose(parts, writer, operation) : operation,
  );
  return { type: 'path', succeeded, steps };
}

/** Validates all puts, then all ranges, as in etcd. The order decides which error a client gets. */
function check(parts: ModelParts, writer: KeyWriter, path: Path): void {
  const steps = stepsOf(path);
  for (const step of steps) {
    if (step.type !== 'put') continue;
    checkPut(writer, step);
    if (step.lease !== 0n) parts.leases.usable(step.lease);
  }
  for (const step of steps) {
    if (step.type !== 'range' || step.revision === 0) continue;
    checkRevision(readable(parts, writer), step.revision);
  }
}

/** Flattens the operations of a chosen branch and its nested transactions, in order. */
function stepsOf({ steps }: Path, all: Step[] = []): Step[] {
  for (const step of steps) {
    if (step.type === 'path') stepsOf(step, all);
    else all.push(step);
  }
  return all;
}

function* execute(parts: ModelParts, writer: KeyWriter, path: Path): Steps<TxnOperationResponse[]> {
  const responses: TxnOperationResponse[] = [];
  for (const step of path.steps) {
    if (responses.length % deletedAtOnce === deletedAtOnce - 1) yield;
    if (step.type === 'path') {
      const inner = yield* execute(parts, writer, step);
      // etcd omits the revision from a nested transaction's header.
      responses.push({ type: 'txn', revision: 0, succeeded: step.succeeded, responses: inner });
    } else if (step.type === 'put') responses.push(doPut(writer, step));
    else if (step.type === 'range') responses.push(readRange(readable(parts, writer), step));
    else responses.push(yield* deleteRange(parts, writer, step));
  }
  return responses;
}

/** A readable view of the state, including the transaction's writes so far. */
function readable(parts: ModelParts, { revision }: KeyWriter): Readable {
  const { storage: view, metadata, counts, pages } = parts;
  return { view, revision, compactRevision: metadata.compactRevision, counts, pages };
}

function checkPut(writer: KeyWriter, request: PutRequest): void {
  const needed = request.ignoreValue || request.ignoreLease;
  if (needed && writer.live(request.key) === undefined) {
    throw refusal(
      'key-not-found',
      'a put that keeps the current value or lease requires an existing key',
    );
  }
}

function doPut(writer: KeyWriter, request: PutRequest): PutResponse {
  const { key, ignoreValue, ignoreLease, prevKv } = request;
  let { value, lease } = request;
  let before: PutResponse['prevKv'];
  if (ignoreValue || ignoreLease || prevKv) {
    const entry = writer.live(key);
    const found = entry && writer.read(entry);
    if (ignoreValue && found !== undefined) value = found.value;
    if (ignoreLease && found !== undefined) lease = found.lease;
    if (prevKv) before = found;
  }
  writer.put(key, value, lease);
  return { type: 'put', revision: writer.revision, prevKv: before };
}

function holds(parts: ModelParts, writer: KeyWriter, compare: Compare): boolean {
  const entries = liveEntries(parts, compare.key, compare.rangeEnd);
  // A value comparison always fails for a missing key.
  if (entries.length === 0) {
    return (
      compare.operand.target !== 'value' && verdict(compare, order(compare, undefined, writer))
    );
  }
  return entries.every(({ entry }) => verdict(compare, order(compare, entry, writer)));
}

/** Compares a key's field with the operand. All fields of a missing key are 0. */
function order({ operand }: Compare, entry: IndexEntry | undefined, writer: KeyWriter): number {
  switch (operand.target) {
    case 'version':
      return (entry?.version ?? 0) - operand.version;
    case 'create':
      return (entry?.createRevision ?? 0) - operand.createRevision;
    case 'mod':
      return (entry?.latest.main ?? 0) - operand.modRevision;
    case 'lease': {
      const lease = entry?.lease ?? 0n;
      return lease === operand.lease ? 0 : lease < operand.lease ? -1 : 1;
    }
    case 'value':
      return entry === undefined ? 0 : compareBytes(writer.read(entry).value, operand.value);
  }
}

function verdict({ result }: Compare, difference: number): boolean {
  switch (result) {
    case 'equal':
      return difference === 0;
    case 'not-equal':
      return difference !== 0;
    case 'greater':
      return difference > 0;
    case 'less':
      return difference < 0;
  }
}

/** The live keys of a range, in order; at most `keysMax`. */
export function liveEntries(
  { storage, counts }: ModelParts,
  key: Uint8Array,
  rangeEnd: Uint8Array,
  keysMax = Number.POSITIVE_INFINITY,
): FoundKey[] {
  const end = rangeEndOf(rangeEnd);
  const entries: FoundKey[] = [];
  if (end === 'one key') {
    const place = findPlace(storage, key);
    const bytes = place && storage.get(place);
    const entry = bytes && decodeEntry(bytes);
    if (entry?.deleted === false) entries.push({ key, place: place!, entry });
    return entries;
  }
  const to = end === 'no end' ? undefined : end;
  if (to !== undefined && compareBytes(key, to) >= 0) return entries;
  for (const pair of counts.scanLive({ from: key, to })) {
    const entry = decodeEntry(pair.entry);
    if (entry.deleted) continue;
    entries.push({ key: pair.key, place: pair.place.slice(), entry });
    if (entries.length === keysMax) break;
  }
  return entries;
}

function refusal(code: ErrorCode, message: string): QuorateError {
  return new QuorateError(code, message);
}
