/**
 * Deduplicates retried batches. One record per client holds the results of its latest batch, and is
 * removed some time after the client's last write.
 */
import type { ByteString } from '../byte-string.ts';
import { SortedSet } from '../records/sorted-set.ts';
import type { NativeView } from '../view.ts';
import type { WireResult } from './protocol.ts';

export interface Receipt {
  readonly sequence: number;
  readonly user: string;
  readonly atMs: number;
  readonly results: readonly WireResult[];
}

/** A batch first sent longer ago than this is rejected, because its receipt may be gone. */
export const receiptRetentionMs = 600_000;
const sampledPerClient = 4;

export function receiptOf({ records }: NativeView, client: ByteString): Receipt | undefined {
  return records.get(`#client/${client}`);
}

export function saveReceipt(view: NativeView, client: ByteString, receipt: Receipt): void {
  if (receiptOf(view, client) === undefined) register(view, client);
  view.records.set(`#client/${client}`, receipt);
}

/** Ids are random, so each new client checks a random sample of others. An idle cluster needs no timer. */
function register(view: NativeView, client: ByteString): void {
  const clients = new SortedSet(view.records, '#clients');
  const sample = new Set([...clients.slice(client, sampledPerClient), ...clients.slice('', 1)]);
  for (const other of sample) {
    if (view.nowMs - receiptOf(view, other)!.atMs <= receiptRetentionMs) continue;
    clients.delete(other);
    view.records.delete(`#client/${other}`);
  }
  clients.add(client);
}
