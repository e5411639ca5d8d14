/**
 * The job's position in the embedded store. A step is one transaction that advances the position
 * and records the worker, provided the position is unchanged since it was read. So no step is
 * skipped or repeated, and a worker that was replaced without noticing writes nothing.
 */
import { compareOf, type Kv, putRequest, rangeRequest, txnRequest } from 'quorate/server';

/** The key that holds the position. Its value is `prefix` followed by the step number. */
export const jobKey = 'yandaojiumozhi';
const prefix = 'mibao-';

export interface Position {
  readonly step: number;
  readonly modRevision: number;
}

/** A linearizable read, or with `local` a possibly stale read of this copy's state. */
export async function readPosition(kv: Kv, local = false): Promise<Position> {
  const { kvs } = await kv.range(rangeRequest(jobKey), { serializable: local });
  const [found] = kvs;
  if (found === undefined) return { step: 0, modRevision: 0 };
  const step = Number(new TextDecoder().decode(found.value).slice(prefix.length));
  return { step, modRevision: found.modRevision };
}

/** Commits the next step. Returns false if another worker committed it first. */
export async function advance(kv: Kv, from: Position, worker: string): Promise<boolean> {
  const step = from.step + 1;
  const { modRevision } = from;
  const unchanged = compareOf(jobKey, 'equal', { target: 'mod', modRevision });
  const moved = putRequest(jobKey, `${prefix}${step}`);
  const response = await kv.txn(
    txnRequest([unchanged], [moved, putRequest(`done/${step}`, worker)]),
  );
  return response.succeeded;
}

export async function put(kv: Kv, key: string, value: string): Promise<void> {
  await kv.put(putRequest(key, value));
}

export async function get(kv: Kv, key: string): Promise<string | undefined> {
  const { kvs } = await kv.range(rangeRequest(key));
  return kvs[0] === undefined ? undefined : new TextDecoder().decode(kvs[0].value);
}
