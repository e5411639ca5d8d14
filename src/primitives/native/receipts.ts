/**
 * Deduplicates retried batches. One record per client, its receipt, holds the results of every
 * batch that the client may still retry, and is removed some time after the client's last write.
 */
import type { ByteString } from '../byte-string.ts';
import { afterDowntime } from '../downtime.ts';
import { SortedSet } from '../records/sorted-set.ts';
import type { NativeView } from '../view.ts';
import type { WireResult } from './protocol.ts';

export interface BatchReceipt {
  readonly sequence: number;
  readonly results: readonly WireResult[];
  /** A checksum of the batch. Absent before release 0.4. */
  readonly sum?: number | undefined;
}

export interface Receipt extends BatchReceipt {
  readonly user: string;
  readonly atMs: number;
  /** All calls of the batch ran, so a pipelined batch may follow. Absent before release 0.4. */
  readonly isComplete?: boolean;
  /** The batches that were in flight when this one was sent, oldest first. */
  readonly earlier?: readonly BatchReceipt[];
}

/** A batch first sent longer ago than this is rejected, because its receipt may be gone. */
export const receiptRetentionMs = 600_000;
/**
 * A batch dated further ahead than this is rejected, because its receipt would have to stay until
 * then.
 */
export const receiptAheadMsMax = 86_400_000;
const sampledPerClient = 4;

export function receiptOf({ records }: NativeView, client: ByteString): Receipt | undefined {
  return records.get(`#client/${client}`);
}

/**
 * Whether a time is older than the retention. Cluster downtime does not count: clients retry
 * through it.
 */
export function isBeyondRetention(view: NativeView, atMs: number): boolean {
  if (view.nowMs - atMs <= receiptRetentionMs) return false;
  return view.nowMs - afterDowntime(atMs, view.downtime) > receiptRetentionMs;
}

export function batchIn(receipt: Receipt, sequence: number): BatchReceipt | undefined {
  if (sequence === receipt.sequence) return receipt;
  return receipt.earlier?.find((batch) => batch.sequence === sequence);
}

/** The last `count` batches of a receipt. */
export function latestBatches(receipt: Receipt, count: number): BatchReceipt[] {
  const { earlier = [], sequence, results, sum } = receipt;
  return [...earlier, { sequence, results, sum }].slice(-count);
}

export function saveReceipt(
  view: NativeView,
  client: ByteString,
  previous: Receipt | undefined,
  receipt: Receipt,
): void {
  if (previous === undefined) register(view, client);
  view.records.set(`#client/${client}`, receipt);
}

/**
 * Adds a client to the index, and deletes the expired receipts of the next few client ids. Ids are
 * random, so that is a random sample, and an idle cluster needs no cleanup timer.
 */
function register(view: NativeView, client: ByteString): void {
  const clients = new SortedSet(view.records, '#clients');
  const sample = new Set([...clients.slice(client, sampledPerClient), ...clients.slice('', 1)]);
  for (const other of sample) {
    if (!isBeyondRetention(view, receiptOf(view, other)!.atMs)) continue;
    clients.delete(other);
    view.records.delete(`#client/${other}`);
  }
  clients.add(client);
}
