/** Converts counters, rate limits and queues from keys to records, a bounded part per log entry. */

import { durationMsMax } from '../../base/check-number.ts';
import { latin1 } from '../../base/latin1.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { type ByteString, endOf } from '../byte-string.ts';
import { openWindows, saveWindows } from '../limit.ts';
import { windowsMax } from '../limit-windows.ts';
import { claimTag, dueMsOf, parseItem } from '../queue/key-layout.ts';
import { noteCrash } from '../queue/lifecycle.ts';
import { RecordLayout } from '../queue/record-layout.ts';
import { counterPrefix, limitPrefix, queuePrefix, recordPrefixes } from '../record-keys.ts';
import { decodeRecord } from '../records/record-codec.ts';
import { name as isName } from '../shape.ts';
import type { NativeView } from '../view.ts';

const keysAtOnce = 1_000;
const keysPerShortStep = 200;
const bytesAtOnce = 2 * 2 ** 20;
/**
 * The retry policy for items claimed by release 0.2, which stored none. Its workers cannot finish
 * them after the migration, and the next claim applies the real limit on attempts.
 */
const legacyPolicy = { attempts: Number.MAX_SAFE_INTEGER, retryMs: 0, visibilityMs: 30_000 };

/** Converts the keys from `cursor` on. Returns the next cursor, or undefined when nothing is left. */
export function migrate(view: NativeView, cursor: ByteString): ByteString | undefined {
  const keysMax = view.has('work-budget') ? keysPerShortStep : keysAtOnce;
  for (const prefix of recordPrefixes) {
    const keys = view.keys(cursor > prefix ? cursor : prefix, endOf(prefix), keysMax);
    const claims = new Map<ByteString, Map<string, KeyValue>>();
    let bytes = 0;
    for (const key of keys) {
      const stored = view.get(key)!;
      let converted = true;
      if (prefix === counterPrefix) migrateCounter(view, key, stored);
      else if (prefix === limitPrefix) migrateLimit(view, key, stored);
      else converted = migrateQueueKey(view, key, stored, claims);
      if (converted) view.delete(key);
      bytes += stored.value.length;
      if (bytes > bytesAtOnce || key === keys.at(-1)) return `${key}\0`;
    }
  }
  return undefined;
}

function migrateCounter(view: NativeView, key: ByteString, stored: KeyValue): void {
  const { value } = decodeRecord(stored.value);
  view.setRecord(key, Number.isSafeInteger(value) ? value : latin1(stored.value));
}

function migrateLimit(view: NativeView, key: ByteString, stored: KeyValue): void {
  const windows = openWindows(decodeRecord(stored.value).value, view.nowMs).map(
    ({ used, endsMs, perMs }) => ({
      used,
      endsMs: Math.min(endsMs, view.nowMs + durationMsMax),
      perMs: Number.isSafeInteger(perMs) ? perMs : undefined,
    }),
  );
  saveWindows(view, key, view.has('guarded-batches') ? windows.slice(0, windowsMax) : windows);
}

/** Worker keys sort after items, so they still exist when their item is converted. */
function migrateQueueKey(
  view: NativeView,
  key: ByteString,
  stored: KeyValue,
  claims: Map<ByteString, Map<string, KeyValue>>,
): boolean {
  const [queue, folder, place, ...rest] = key.slice(queuePrefix.length).split('/');
  if (!queue || !place || rest.length > 0) return false;
  if (folder !== 'waiting' && folder !== 'failed') return folder === 'worker';
  if (!claims.has(queue)) claims.set(queue, claimsOf(view, queue));
  const worker = claims.get(queue)!.get(claimTag(place, stored));
  const old = parseItem(stored);
  const layout = RecordLayout.of(view, queue);
  // Anyone who could write the key could also store an invalid id, which no call could refer to.
  let id = isName(old.id) || !view.has('checked-item-ids') ? old.id : place;
  // A key that an operator copied by hand becomes a separate item.
  while (layout.find(id) !== undefined) id += '+';
  const delayMs = Math.min(Math.ceil(dueMsOf(place)) - view.nowMs, durationMsMax);
  const item = layout.insert({ id }, old.body, delayMs);
  item.attempts = old.attempts;
  item.crashes = old.crashes;
  item.error = old.error;
  if (folder === 'failed') layout.fail(item);
  else if (worker !== undefined) {
    if (old.running === undefined) item.attempts--;
    layout.assign(item, {
      lease: worker.lease.toString(16),
      key: latin1(worker.key),
      token: worker.createRevision,
      policy: old.running ?? legacyPolicy,
    });
  } else if (old.running !== undefined) noteCrash(item);
  return true;
}

function claimsOf(view: NativeView, queue: ByteString): Map<string, KeyValue> {
  const prefix = `${queuePrefix}${queue}/worker/`;
  const workers = view
    .keys(prefix, endOf(prefix), Number.POSITIVE_INFINITY)
    .map((key) => view.get(key)!);
  return new Map(workers.map((worker) => [claimTag(latin1(worker.value), worker), worker]));
}
