/**
 * Keys with a time to live, on cluster time. Each such key has a record, `#ttl/KEY`, and one timer.
 *
 * | Time | Event | Record | Timer |
 * |---|---|---|---|
 * | 0 s | `put('a')` for 10 s, at revision 7 | ends at 10 s, revision 7 | set for 10 s, and names revision 7 |
 * | 4 s | `put('a')` for 10 s, at revision 9 | ends at 14 s, revision 9 | stays, which saves a write |
 * | 10 s | the timer finds `a` past revision 7, so it reads the record | | set for 14 s, and names revision 9 |
 * | 14 s | the timer finds `a` still at revision 9 | deleted with the key, unread | |
 *
 * So a timer may fire early, but never late. If `a` is last written without a time to live, it matches
 * neither revision, and only the record is deleted.
 *
 * The example's timer has the kind `keyRevision`. Two other kinds name no revision, and always read the record:
 * `longKey` holds a number that stands for a long key, and `key` is from before the behaviour `key-timers`.
 * That behaviour also gave keys their own set of timers, `keyTimers`, to which {@link moveTimers} moves the older ones.
 */
import { latin1 } from '../base/latin1.ts';
import { type ByteString, toBytes } from './byte-string.ts';
import { formatKey } from './record-keys.ts';
import { type Timer, type TimerKind, timerKinds } from './records/timers.ts';
import type { NativeView, View } from './view.ts';

interface Expiry {
  endsMs: number;
  /** The revision of the write that set `endsMs`. */
  revision: number;
  /** When its timer fires. */
  timerMs?: number | undefined;
  /** The revision that its timer names, if any. */
  timerOf?: number | undefined;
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
const timersMovedAtOnce = 256;

/** A part of the store's global metadata. */
interface TimerMove {
  /** Where the move of older timers resumes, or `true` once it has ended. */
  timersMoved?: string | true;
}

const movedOf = ({ records }: NativeView) => records.get<TimerMove>(formatKey)?.timersMoved;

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
  if (!canKeepTimer(expiry)) disarm(view, expiry, key);
  arm(view, expiry, key);
}

function canKeepTimer({ timerMs, timerOf, endsMs, revision }: Expiry): boolean {
  if (timerMs === undefined) return true;
  // Two puts can share a revision. The timer of the first would delete the key without a look at the new end.
  return timerMs <= endsMs && timerOf !== revision;
}

/** Frees the record and timer of a deleted key early. */
export function clearExpiry(view: NativeView, key: ByteString): void {
  const expiry = view.records.find<Expiry>(`#ttl/${key}`);
  if (expiry?.timerMs === undefined) return;
  disarm(view, expiry, key);
  remove(view, expiry, key);
}

/** No key expires before this time. */
export function firstEndMs(view: NativeView): number | undefined {
  const [otherMs, ownMs] = [view.timers.nextMs, view.keyTimers.nextMs];
  if (otherMs === undefined || movedOf(view) === true) return ownMs;
  return Math.min(otherMs, ownMs ?? otherMs);
}

/** When the key expires. Undefined if it never does, or not by `untilMs`. */
export function endMsOf(view: NativeView, key: ByteString, untilMs = Infinity): number | undefined {
  const expiry = view.records.get<Expiry>(`#ttl/${key}`);
  if (expiry === undefined || expiry.endsMs > untilMs) return undefined;
  return view.matches(key, 'mod', expiry.revision) ? expiry.endsMs : undefined;
}

/** Whether the key is still stored, although its time is up. */
export function isExpired(view: NativeView, key: ByteString, nowMs: number): boolean {
  return endMsOf(view, key, nowMs) !== undefined;
}

/** Call it before a command checks or writes these keys, and before it has buffered any change. */
export function removeExpired(view: View, keys: readonly ByteString[]): void {
  if (!view.native || (firstEndMs(view) ?? Infinity) > view.nowMs || !view.has('key-timers'))
    return;
  let isFound = false;
  for (const key of keys) {
    if (!isExpired(view, key, view.nowMs)) continue;
    view.delete(key);
    clearExpiry(view, key);
    isFound = true;
  }
  if (isFound) view.commitRemovals();
}

/** Whether {@link moveTimers} has begun and not ended. */
export function isMovingTimers(view: NativeView): boolean {
  return typeof movedOf(view) === 'string';
}

/** Moves a page of the timers from before `key-timers`. */
export function moveTimers(view: NativeView): void {
  const after = movedOf(view) ?? '';
  if (after === true) return;
  const { timers, next } = view.timers.page(after, timersMovedAtOnce, Infinity);
  for (const { atMs, kind, subject } of timers) {
    if (kind !== timerKinds.key && kind !== timerKinds.longKey) continue;
    view.timers.delete(atMs, kind, subject);
    view.keyTimers.add(atMs, kind, subject);
  }
  view.records.edit<TimerMove>(formatKey).timersMoved = next ?? true;
}

/** Undefined for any other timer. */
export function keyOfTimer(view: NativeView, { kind, subject }: Timer): ByteString | undefined {
  if (kind === timerKinds.longKey) return aliasedKey(view, subject);
  if (kind === timerKinds.keyRevision) return subject.slice(subject.indexOf('/') + 1);
  return kind === timerKinds.key ? subject : undefined;
}

export function onKeyTimer(view: NativeView, key: ByteString): void {
  view.charge(key.length);
  const expiry = view.records.edit<Expiry>(`#ttl/${key}`);
  expiry.timerMs = undefined;
  if (view.matches(key, 'mod', expiry.revision)) {
    if (expiry.endsMs > view.nowMs) return arm(view, expiry, key);
    view.delete(key);
  }
  remove(view, expiry, key);
}

/** Most keys are unchanged since their timer was set. Those are removed without reading their record. */
export function onKeyRevisionTimer(view: NativeView, subject: ByteString): void {
  const key = subject.slice(subject.indexOf('/') + 1);
  if (!view.deleteIfAt(key, Number.parseInt(subject, 10))) return onKeyTimer(view, key);
  view.charge(key.length);
  view.records.drop(`#ttl/${key}`);
}

export function onLongKeyTimer(view: NativeView, alias: string): void {
  onKeyTimer(view, aliasedKey(view, alias));
}

function arm(view: NativeView, expiry: Expiry, key: ByteString): void {
  if (expiry.timerMs !== undefined) return;
  const timers = view.has('key-timers') ? view.keyTimers : view.timers;
  if (timers === view.keyTimers && expiry.alias === undefined) expiry.timerOf = expiry.revision;
  timers.arm(expiry, expiry.endsMs, kindOf(expiry), subjectOf(expiry, key));
}

/** Either set may have the timer. The caller must edit or delete the record. */
function disarm(view: NativeView, expiry: Expiry, key: ByteString): void {
  for (const timers of [view.timers, view.keyTimers])
    timers.delete(expiry.timerMs!, kindOf(expiry), subjectOf(expiry, key));
  expiry.timerMs = undefined;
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
const aliasedKey = ({ records }: NativeView, alias: string): ByteString =>
  latin1(records.body(aliasKey(alias))!);

function kindOf({ alias, timerOf }: Expiry): TimerKind {
  if (alias !== undefined) return timerKinds.longKey;
  return timerOf === undefined ? timerKinds.key : timerKinds.keyRevision;
}

function subjectOf({ alias, timerOf }: Expiry, key: ByteString): ByteString {
  if (alias !== undefined) return `${alias}`;
  return timerOf === undefined ? key : `${timerOf}/${key}`;
}
