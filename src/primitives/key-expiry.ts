/**
 * Keys with a time to live, on cluster time. Each key gets a record and a timer instead of a lease.
 */
import { latin1 } from '../base/latin1.ts';
import { type ByteString, toBytes } from './byte-string.ts';
import { timerKinds } from './records/timers.ts';
import type { NativeView } from './view.ts';

interface Expiry {
  endsMs: number;
  /**
   * The revision of the write that set the TTL. A later write without a TTL makes the key
   * permanent.
   */
  revision: number;
  timerMs?: number | undefined;
  /**
   * For a long key: the number of a record that stores the key. The timer holds this number
   * instead.
   */
  readonly alias?: number | undefined;
}

/**
 * Longer keys get an alias, because dozens of timers share a page that is rewritten at each change.
 */
const timerKeyBytesMax = 1_024;

/** Call it in the command that puts the key. */
export function setExpiry(view: NativeView, key: ByteString, ttlMs: number): void {
  const record = `#ttl/${key}`;
  const endsMs = view.nowMs + ttlMs;
  const expiry =
    view.records.edit<Expiry | undefined>(record) ??
    view.records.set<Expiry>(record, {
      endsMs,
      revision: 0,
      timerMs: undefined,
      alias: newAlias(view, key),
    });
  expiry.endsMs = endsMs;
  expiry.revision = view.revision + 1;
  view.timers.arm(expiry, endsMs, kindOf(expiry), subjectOf(expiry, key));
}

/** Frees the record and timer of a deleted key early. */
export function clearExpiry(view: NativeView, key: ByteString): void {
  const expiry = view.records.get<Expiry>(`#ttl/${key}`);
  if (expiry?.timerMs === undefined) return;
  view.timers.delete(expiry.timerMs, kindOf(expiry), subjectOf(expiry, key));
  remove(view, expiry, key);
}

export function onKeyTimer(view: NativeView, key: ByteString): void {
  view.charge(key.length);
  const expiry = view.records.edit<Expiry>(`#ttl/${key}`);
  expiry.timerMs = undefined;
  if (view.matches(key, 'mod', expiry.revision)) {
    if (expiry.endsMs > view.nowMs)
      return view.timers.arm(expiry, expiry.endsMs, kindOf(expiry), subjectOf(expiry, key));
    view.delete(key);
  }
  remove(view, expiry, key);
}

export function onLongKeyTimer(view: NativeView, alias: string): void {
  onKeyTimer(view, latin1(view.records.body(aliasKey(alias))!));
}

function newAlias(view: NativeView, key: ByteString): number | undefined {
  if (key.length <= timerKeyBytesMax || !view.has('long-key-aliases')) return undefined;
  const alias = view.records.increment('#aliases');
  view.records.create(aliasKey(alias), null, toBytes(key));
  return alias;
}

function remove({ records }: NativeView, { alias }: Expiry, key: ByteString): void {
  records.delete(`#ttl/${key}`);
  if (alias !== undefined) records.delete(aliasKey(alias));
}

const aliasKey = (alias: number | string): ByteString => `#alias/${alias}`;
const kindOf = ({ alias }: Expiry) => (alias === undefined ? timerKinds.key : timerKinds.longKey);
const subjectOf = ({ alias }: Expiry, key: ByteString) => (alias === undefined ? key : `${alias}`);
