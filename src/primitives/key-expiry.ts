/** Keys with a time to live, on cluster time. One record and one timer per key replace a lease. */
import type { ByteString } from './byte-string.ts';
import { timerKinds } from './records/timers.ts';
import type { NativeView } from './view.ts';

interface Expiry {
  endsMs: number;
  /** The write that set the TTL. A later write without one makes the key permanent. */
  revision: number;
  timerMs?: number | undefined;
}

/** Call it in the command that puts the key. */
export function setExpiry(view: NativeView, key: ByteString, ttlMs: number): void {
  const record = `#ttl/${key}`;
  const endsMs = view.nowMs + ttlMs;
  const expiry =
    view.records.edit<Expiry | undefined>(record) ??
    view.records.set<Expiry>(record, { endsMs, revision: 0, timerMs: undefined });
  expiry.endsMs = endsMs;
  expiry.revision = view.revision + 1;
  view.timers.arm(expiry, endsMs, timerKinds.key, key);
}

/** Frees the record and timer of a deleted key early. */
export function clearExpiry({ records, timers }: NativeView, key: ByteString): void {
  const timerMs = records.get<Expiry>(`#ttl/${key}`)?.timerMs;
  if (timerMs === undefined) return;
  timers.delete(timerMs, timerKinds.key, key);
  records.delete(`#ttl/${key}`);
}

export function onKeyTimer(view: NativeView, key: ByteString): void {
  const record = `#ttl/${key}`;
  const expiry = view.records.edit<Expiry>(record);
  expiry.timerMs = undefined;
  if (view.matches(key, 'mod', expiry.revision)) {
    if (expiry.endsMs > view.nowMs)
      return view.timers.arm(expiry, expiry.endsMs, timerKinds.key, key);
    view.delete(key);
  }
  view.records.delete(record);
}
