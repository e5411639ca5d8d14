/** Commits an etcd transaction at most once, however often it has to be sent. */
import { QuorateError } from '../../../base/errors.ts';
import { txnRequest } from '../../../mvcc/make-request.ts';
import type { Compare, KeyValue, TxnOperation, TxnResponse } from '../../../mvcc/request.ts';
import type { AttemptLimits } from '../../backends/backend.ts';
import { hasCode, mayBeApplied } from '../../backends/calls/failures.ts';
import type { RetryingClient } from '../../backends/calls/retrying-client.ts';
import type { StoreCall } from '../calls.ts';
import { leaseGone, type Session, type SessionKeeper } from '../session.ts';
import { type Receipt, withdrawn } from './receipts.ts';

/** Retries transient failures for as long as a caller waits. */
export type Retry = <T>(attempt: (limits: AttemptLimits) => Promise<T>) => Promise<T>;

export interface Draft {
  readonly compare: readonly Compare[];
  readonly operations: readonly TxnOperation[];
  /**
   * The operations to run if a comparison fails. `session` holds the receipts that make a write
   * safe to retry, so without it they must only read.
   */
  otherwise(session?: Session): readonly TxnOperation[];
}

export interface Written {
  readonly succeeded: boolean;
  readonly revision: number;
  /**
   * The keys that each operation of the executed branch read or deleted. Empty if the response was
   * lost.
   */
  readonly found: readonly (readonly KeyValue[])[];
}

/** A transaction in flight, and whether an attempt without a response may have applied it. */
class Transmission {
  unsure = false;
  readonly #calls: readonly StoreCall[];

  constructor(calls: readonly StoreCall[]) {
    this.#calls = calls;
  }

  /** Resolves to undefined without sending if a caller was already told that nothing was applied. */
  async send(transact: () => Promise<TxnResponse>): Promise<Written | undefined> {
    if (!this.unsure && this.#calls.some(({ settled }) => settled)) return undefined;
    const before = this.unsure;
    this.mark(true);
    try {
      const written = writtenBy(await transact());
      this.mark(before || written.succeeded);
      return written;
    } catch (error) {
      this.mark(before || mayBeApplied(error));
      throw error;
    }
  }

  mark(unsure: boolean): void {
    this.unsure = unsure;
    for (const call of this.#calls) call.maybeApplied = unsure;
  }
}

export class Writer {
  readonly #client: RetryingClient;
  readonly #sessions: SessionKeeper;

  constructor(client: RetryingClient, sessions: SessionKeeper) {
    this.#client = client;
    this.#sessions = sessions;
  }

  /**
   * Keeps `maybeApplied` of the calls up to date.
   * @returns undefined if nothing was written and the caller should start over
   */
  async write(
    calls: readonly StoreCall[],
    retry: Retry,
    draft: Draft,
  ): Promise<Written | undefined> {
    const transmission = new Transmission(calls);
    await this.#client.held;
    try {
      return await this.#withReceipt(transmission, retry, draft);
    } catch (error) {
      const onlyDeletes = draft.operations.every(({ type }) => type === 'delete-range');
      if (!hasCode(error, 'no-space') || !onlyDeletes || transmission.unsure) throw error;
    }
    // A full etcd rejects the put of a receipt (the key that detects duplicates). Send the deletes
    // without one; they then cannot be retried after a lost response.
    const request = txnRequest(draft.compare, draft.operations, draft.otherwise());
    return retry(async (limits) => {
      if (transmission.unsure) throw outcomeUnknown('the store is full');
      return transmission.send(() => this.#client.backend.call('transact', request, limits));
    });
  }

  async #withReceipt(
    transmission: Transmission,
    retry: Retry,
    draft: Draft,
  ): Promise<Written | undefined> {
    const { backend } = this.#client;
    const session = this.#sessions.live ?? (await retry(() => this.#sessions.current()));
    const { receipts } = session;
    const receipt = receipts.take();
    const request = txnRequest(
      [receipts.unused(receipt), ...draft.compare],
      [receipts.put(receipt, ''), ...draft.operations],
      [receipts.read(receipt), ...draft.otherwise(session)],
    );
    let written: Written | undefined;
    let failure: unknown;
    try {
      written = await retry((limits) =>
        transmission.send(() => backend.call('transact', request, limits)),
      );
    } catch (error) {
      if (hasCode(error, 'aborted') || hasCode(error, 'closing')) throw error;
      failure = error;
    }
    const isReceiptGone =
      written?.succeeded === false && receipt.version > 0 && written.found[0]!.length === 0;
    if (written?.succeeded) receipt.version++;
    else if (transmission.unsure) {
      const earlier = await this.#withdraw(session, receipt, retry);
      if (earlier === undefined) transmission.mark(false);
      else [written, failure] = [earlier, undefined];
    }
    // `lease-not-found` may refer to a key's TTL lease, so check the session's lease.
    const isLeaseGone =
      hasCode(failure, 'lease-not-found') &&
      (await retry((limits) => backend.call('keepLease', session.lease, limits))) <= 0;
    if (isReceiptGone || isLeaseGone) return void session.loseLease();
    receipts.release(receipt);
    if (failure !== undefined) throw failure;
    return written && { ...written, found: written.found.slice(1) };
  }

  /**
   * Stops an earlier attempt from applying late, by writing the receipt key that it is conditional
   * on.
   * @returns that attempt's write, if it came first
   */
  async #withdraw(session: Session, receipt: Receipt, retry: Retry): Promise<Written | undefined> {
    const { backend } = this.#client;
    const { receipts } = session;
    const read = receipts.read(receipt);
    // Read first: if the attempt was applied, no write is needed, which a full store would reject.
    let [found] = (await retry((limits) => backend.call('range', read, limits))).kvs;
    if ((found?.version ?? 0) === receipt.version) {
      const request = txnRequest(
        [receipts.unused(receipt)],
        [receipts.put(receipt, withdrawn), read],
        [read],
      );
      try {
        found = writtenBy(
          await retry((limits) => backend.call('transact', request, limits)),
        ).found.at(-1)![0];
      } catch (error) {
        if (!hasCode(error, 'lease-not-found')) throw error;
        found = undefined;
      }
    }
    if (found === undefined) {
      session.loseLease();
      throw outcomeUnknown(leaseGone);
    }
    receipt.version = found.version;
    return found.value.length === 0
      ? { succeeded: true, revision: found.modRevision, found: [] }
      : undefined;
  }
}

function outcomeUnknown(reason: string): QuorateError {
  return new QuorateError(
    'outcome-unknown',
    `the response to a write was lost and ${reason}: read the state before you retry`,
  );
}

function writtenBy({ succeeded, revision, responses }: TxnResponse): Written {
  const found = responses.map((response) => {
    if (response.type === 'range') return response.kvs;
    return response.type === 'delete-range' ? response.prevKvs : [];
  });
  return { succeeded, revision, found };
}
