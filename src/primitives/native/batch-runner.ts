/** Applies a batch of calls exactly once. Each call has its own outcome and revision. */
import { xxhash32Of } from '../../base/xxhash32.ts';
import { fromText } from '../byte-string.ts';
import type { AnyRule } from '../view.ts';
import { sizeOf } from './entry-budget.ts';
import type { MachineView } from './machine-view.ts';
import { addOverdraft, checkOverdraft } from './overdraft.ts';
import {
  commandsShape,
  decodeMessage,
  isWireError,
  unpackedShape,
  unpipelinedShape,
  type WireCall,
  type WireError,
  type WireResult,
} from './protocol.ts';
import {
  type BatchReceipt,
  batchIn,
  isBeyondRetention,
  latestBatches,
  type Receipt,
  receiptAheadMsMax,
  receiptOf,
  saveReceipt,
} from './receipts.ts';
import { isRejection, messageLengthMax, unexpectedFailure, wireError } from './rejections.ts';
import { authorizeRetry } from './retry-access.ts';
import { ruleFor } from './rule-table.ts';

export interface AppliedBatch {
  readonly calls: readonly WireCall[];
  /**
   * Fewer results than calls if the log entry's work budget ran out, and empty if a pipelined batch
   * arrived before its predecessor had run completely. The remaining calls were not applied.
   */
  readonly results: readonly WireResult[];
}

/**
 * Before release 0.4, error messages were saved in full. Beyond this total length
 * per batch they are clipped anyway, because the receipt would be too large to store.
 */
const unclippedMessagesMax = 2 ** 20;
/**
 * Before release 0.4, a batch's results had no size limit. Beyond this total, large
 * ones are dropped, because the receipt or response might fail to encode.
 */
const unbudgetedResultsMax = 32 * 2 ** 20;
const smallResultSize = 2_000;
const resultNotKept: WireError = {
  code: 'answer-not-kept',
  message: 'the call was applied, but the results of its batch are too large: read the state',
  maybeApplied: true,
};
const noBlobs: readonly Uint8Array[] = [];

export class BatchRunner {
  readonly #view: MachineView;
  readonly #tolerate: (error: unknown) => void;
  /**
   * The previous call and its operation, cached so that identical calls are validated only once.
   */
  #checked: { readonly call: WireCall; readonly rule: AnyRule } | undefined;
  /**
   * The previous call, if it was rejected and changed nothing. An identical call gets the same
   * error.
   */
  #rejected: { readonly call: WireCall; readonly blobs: number; error: WireError } | undefined;
  #messagesLength = 0;
  #resultsSize = 0;

  /**
   * @param tolerate called with an unexpected exception. It rethrows, or returns to fail only that
   * call.
   */
  constructor(view: MachineView, tolerate: (error: unknown) => void) {
    this.#view = view;
    this.#tolerate = tolerate;
  }

  /**
   * @returns undefined if the batch cannot be checked for duplicates, for example because it is too
   * old
   * @throws QuorateError `malformed-message`
   */
  apply(batch: Uint8Array): AppliedBatch | undefined {
    try {
      return this.#apply(batch);
    } finally {
      this.#checked = undefined;
      this.#rejected = undefined;
      this.#messagesLength = 0;
      this.#resultsSize = 0;
    }
  }

  #apply(batch: Uint8Array): AppliedBatch | undefined {
    const view = this.#view;
    const isGuarded = view.has('guarded-batches');
    const guardedShape = view.has('packed-jobs') ? commandsShape : unpackedShape;
    const shape: typeof commandsShape = isGuarded ? guardedShape : unpipelinedShape;
    const { header, blobs } = decodeMessage(batch, shape);
    const { client, sequence, sinceMs, calls, unacknowledged } = header;
    const user = fromText(view.identity?.user ?? '');
    const receipt = receiptOf(view, client);
    if (receipt !== undefined && sequence <= receipt.sequence) {
      const first = receipt.user === user ? batchIn(receipt, sequence) : undefined;
      if (first === undefined || !matches(first, batch, calls)) return undefined;
      return { calls, results: this.#authorized(calls, first.results) };
    }
    // A receipt (the client's saved results) with a lower sequence number proves that this batch
    // has not run, however old the batch is.
    const isNew = isGuarded && receipt !== undefined;
    if (!isNew && isBeyondRetention(view, sinceMs)) return undefined;
    if (isGuarded && sinceMs - view.nowMs > receiptAheadMsMax) return undefined;
    // A pipelined batch runs only after all of its predecessor has. That keeps a client's calls in
    // order when batches are lost, reordered or only partly applied.
    const isNext = receipt?.sequence === sequence - 1 && receipt.user === user;
    if (unacknowledged !== undefined && !(isNext && receipt.isComplete))
      return { calls, results: [] };
    checkOverdraft(view);
    const results = this.#run(calls, blobs);
    // A restart can set cluster time back. Use the later time, so that the saved results do not
    // expire while the client can still retry.
    const atMs = isGuarded ? Math.max(view.nowMs, sinceMs) : view.nowMs;
    const sum = isGuarded ? xxhash32Of(batch) : undefined;
    const isComplete = results.length === calls.length;
    let next: Receipt;
    if (unacknowledged !== undefined) {
      const earlier = latestBatches(receipt!, unacknowledged);
      const keptMs = Math.max(atMs, receipt!.atMs);
      next = { sequence, user, atMs: keptMs, results, sum, isComplete, earlier };
    } else if (isGuarded) next = { sequence, user, atMs, results, sum, isComplete };
    else next = { sequence, user, atMs, results };
    addOverdraft(view, header, receipt, next);
    saveReceipt(view, client, receipt, next);
    return { calls, results };
  }

  #run(calls: readonly WireCall[], blobs: readonly Uint8Array[]): WireResult[] {
    const view = this.#view;
    const results: WireResult[] = [];
    let blob = 0;
    let previous: WireCall | undefined;
    let repeatedSize: number | undefined;
    view.budget.renew();
    for (const call of calls) {
      // A repeated call takes only two bytes of the log entry but all of the work, so charge its
      // full size.
      repeatedSize = call === previous ? (repeatedSize ?? sizeOf(call)) : undefined;
      previous = call;
      if (repeatedSize !== undefined) view.charge(repeatedSize);
      if (view.isOverBudget) break;
      const own = call[2] === 0 ? noBlobs : blobs.slice(blob, blob + call[2]);
      blob += call[2];
      results.push(this.#runCall(call, own));
    }
    return results;
  }

  #runCall(call: WireCall, blobs: readonly Uint8Array[]): WireResult {
    const view = this.#view;
    const rejected = this.#rejected;
    if (rejected?.call === call && rejected.blobs === blobs.length) return this.#bounded(rejected);
    this.#rejected = undefined;
    const { changes } = view.records;
    let value: unknown;
    try {
      value = this.#ruleFor(call).run(view, call[1], blobs);
    } catch (error) {
      view.rollback();
      if (!isRejection(error)) {
        this.#tolerate(error);
        return unexpectedFailure;
      }
      const rejected = { call, blobs: blobs.length, error: wireError(error, Infinity) };
      if (view.records.changes === changes) this.#rejected = rejected;
      return this.#bounded(rejected);
    }
    view.commit();
    return this.#keeps(sizeOf(value)) ? [value, view.revision, 0] : resultNotKept;
  }

  /**
   * Adds a result's size to the batch's total, and returns whether the result may be saved for
   * retries. With release 0.4 it always may: the work budget ends the batch long before this
   * limit.
   */
  #keeps(size: number): boolean {
    this.#view.charge(size);
    if (size > smallResultSize && this.#resultsSize > unbudgetedResultsMax) return false;
    this.#resultsSize += size;
    return true;
  }

  /** Returns a rejection's error, with a shorter message if it has to be. */
  #bounded(rejected: { error: WireError }): WireError {
    const { code, message, details = {} } = rejected.error;
    this.#messagesLength += message.length;
    const clips = this.#view.has('bounded-texts') || this.#messagesLength > unclippedMessagesMax;
    if (clips && message.length > messageLengthMax)
      rejected.error = wireError({ code, message, details });
    const { error } = rejected;
    return this.#keeps(sizeOf(error)) ? error : wireError({ code, message, details: {} });
  }

  #ruleFor(call: WireCall): AnyRule {
    if (this.#checked?.call !== call)
      this.#checked = { call, rule: ruleFor(call, false, this.#view.features) };
    return this.#checked.rule;
  }

  /** Withholds the results that the caller may no longer see. */
  #authorized(calls: readonly WireCall[], results: readonly WireResult[]): WireResult[] {
    const view = this.#view;
    let checked: WireCall | undefined;
    let denied: WireError | undefined;
    return results.map((result, at) => {
      const call = calls[at]!;
      if (call !== checked) {
        checked = call;
        denied = undefined;
        try {
          const rule = this.#ruleFor(call);
          if (view.checksAccess) authorizeRetry(view, rule, call[1]);
        } catch (error) {
          if (!isRejection(error)) throw error;
          denied = wireError(error);
        }
      }
      if (denied === undefined) return result;
      return isWireError(result) ? denied : { ...denied, maybeApplied: true };
    });
  }
}

/** Whether a batch is the one that the receipt was written for. */
function matches(
  { sum, results }: BatchReceipt,
  batch: Uint8Array,
  calls: readonly WireCall[],
): boolean {
  if (sum === undefined) return results.length === calls.length;
  return results.length <= calls.length && sum === xxhash32Of(batch);
}
