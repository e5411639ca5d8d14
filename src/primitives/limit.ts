/**
 * The store operations on rate limits: fixed windows that start with the first point taken. A key
 * has one window for each limit, so a burst limit and a daily limit can share it.
 */
import { QuorateError } from '../base/errors.ts';
import { stringifyJson } from '../base/json.ts';
import { type ByteString, toText } from './byte-string.ts';
import {
  ageOf,
  type Call,
  newWindow,
  traitsAfter,
  type Window,
  windowBeside,
  windowByLength,
  windowsFor,
} from './limit-windows.ts';
import { limitPrefix, unescaped } from './record-keys.ts';
import { timerKinds } from './records/timers.ts';
import * as is from './shape.ts';
import { type NativeView, rule, type View } from './view.ts';

/** The first window is at the top level, where release 0.2 reads it. */
interface Stored {
  used: number;
  endsMs: number;
  perMs?: number | undefined;
  points?: number | undefined;
  steadyMs?: number | undefined;
  besideMs?: readonly number[] | undefined;
  isCountdown?: true | undefined;
  others?: readonly Window[] | undefined;
  timerMs?: number | undefined;
}

const limitKey = is.keyUnder(limitPrefix);

export const takeLimit = rule({
  name: 'limit',
  since: 'always',
  args: is.tuple(limitKey, is.finite, is.duration, is.finite),
  run(view, args): readonly [allowed: boolean, used: number, leftMs: number] {
    // An array pattern would compile to an iterator, which is slow until V8 has fully optimized it.
    const { 0: key, 1: points, 2: perMs, 3: cost } = args;
    view.authorize('read', key);
    const record = view.record(key);
    const { nowMs } = view;
    const call = { points, perMs, nowMs };
    const byEnd = view.has('limit-windows-by-end');
    if (byEnd && view.native && fitsOnlyWindow(record, call, cost)) {
      view.authorize('write', key);
      view.requireSpace();
      view.records.edit(key);
      record.used += cost;
      record.steadyMs = ageOf(record, nowMs);
      armRemoval(view, key, record, record.endsMs);
      return [true, record.used, record.endsMs - nowMs];
    }
    const windows = openWindows(record, nowMs);
    const indexes = byEnd ? windowsFor(windows, call) : [windowByLength(windows, perMs, nowMs)];
    const allowed = cost <= 0 || indexes.every((at) => (windows[at]?.used ?? 0) + cost <= points);
    let fullest: Window | undefined;
    let hasChanged = false;
    for (const at of indexes) {
      const window = windows[at] ?? newWindow(windows, call);
      const length = window.perMs ?? perMs;
      // On plain etcd, a clock that ran ahead must not keep a window open longer than its length.
      const endsMs = Math.min(window.endsMs, nowMs + length);
      const used = allowed ? Math.max(0, window.used + cost) : window.used;
      const traits = byEnd ? traitsAfter(window, call) : undefined;
      const next = {
        used,
        endsMs,
        perMs: length,
        points: traits?.points,
        steadyMs: traits?.steadyMs,
        besideMs: traits?.besideMs,
        isCountdown: traits?.isCountdown,
      };
      windows[at] = next;
      hasChanged ||= used !== window.used || window.endsMs - endsMs > length;
      // Also save a denied call if it shows that the window is a countdown, which affects later
      // calls.
      hasChanged ||=
        cost > 0 && next.isCountdown !== window.isCountdown && next.besideMs !== undefined;
      if (fullest === undefined || used >= fullest.used) fullest = next;
    }
    if (hasChanged) {
      view.authorize('write', key);
      view.requireSpace();
      for (let at = 0; byEnd && at < windows.length; at++)
        if (!indexes.includes(at)) windows[at] = windowBeside(windows[at]!, call);
      saveWindows(view, key, windows);
    }
    return [allowed, fullest!.used, fullest!.endsMs - nowMs];
  },
});

/**
 * Whether the key has one open window, of the same limit, with points to spare. That is the usual
 * case, and needs no matching of windows.
 */
function fitsOnlyWindow(record: unknown, call: Call, cost: number): record is Stored {
  if (typeof record !== 'object' || record === null) return false;
  const { used, endsMs, perMs, points, others } = record as Stored;
  if (others !== undefined || perMs !== call.perMs || points !== call.points) return false;
  if (typeof used !== 'number' || typeof endsMs !== 'number') return false;
  const isOpen = endsMs > call.nowMs && endsMs <= call.nowMs + perMs;
  return isOpen && used >= 0 && used + cost > used && used + cost <= points;
}

/** The record of a key's quotas. No escaped name ends like this. */
const quotaKey = (key: ByteString): ByteString => `${key}%!q`;
const quotasMax = 8;
/** A quota outlasts its end by this much, so that a caller whose clock is behind gets no new one. */
export const skewMs = 60_000;

/**
 * Takes points from the quota that ends at the caller's `resetAtMs`. That time only identifies the
 * window, whose `perMs` holds it, because cluster time can differ from the wall clock.
 */
export const takeQuota = rule({
  name: 'limit-until',
  since: 'quotas',
  args: is.tuple(limitKey, is.finite, is.integer, is.duration, is.finite),
  run(view, [key, points, resetAtMs, leftMs, cost]): readonly [allowed: boolean, used: number] {
    view.authorize('read', key);
    const { nowMs } = view;
    const windows = openWindows(view.record(quotaKey(key)), nowMs);
    const known = windows.find(({ perMs }) => perMs === resetAtMs);
    const before = known?.used ?? 0;
    const allowed = cost <= 0 || before + cost <= points;
    const used = allowed ? Math.max(0, before + cost) : before;
    if (used === before) return [allowed, used];
    view.authorize('write', key);
    view.requireSpace();
    const others = windows.filter((each) => each !== known).sort((a, b) => b.endsMs - a.endsMs);
    if ((others[quotasMax - 1]?.endsMs ?? 0) > nowMs + skewMs) {
      const name = unescaped(toText(key.slice(limitPrefix.length)));
      const text = `the rate limit ${stringifyJson(name)} already has ${quotasMax} open windows: pass the same resetAt in every call of a window, and call resetLimit() for this key`;
      throw new QuorateError('out-of-range', text);
    }
    const endsMs = Math.max(known?.endsMs ?? 0, nowMs + leftMs + skewMs);
    const window = { used, endsMs, perMs: resetAtMs };
    saveWindows(view, quotaKey(key), [window, ...others.slice(0, quotasMax - 1)]);
    return [allowed, used];
  },
});

export const resetLimit = rule({
  name: 'limit-reset',
  since: 'always',
  args: limitKey,
  run(view, key): null {
    view.authorize('write', key);
    removeWindows(view, key);
    if (view.has('quotas') && view.record(quotaKey(key)) !== undefined)
      removeWindows(view, quotaKey(key));
    return null;
  },
});

function removeWindows(view: View, key: ByteString): void {
  if (view.native) {
    const timerMs = view.records.get<Stored>(key)?.timerMs;
    if (timerMs !== undefined) view.timers.delete(timerMs, timerKinds.limit, key);
  }
  view.setRecord(key, undefined);
}

export function openWindows(record: unknown, nowMs: number): Window[] {
  if (typeof record !== 'object' || record === null) return [];
  const { used, endsMs, perMs, points, steadyMs, besideMs, isCountdown, others } = record as Stored;
  const first = { used, endsMs, perMs, points, steadyMs, besideMs, isCountdown };
  // Check the types: the key can hold any JSON, and comparing an object with a number can throw.
  const isOpen = (window: Window): boolean =>
    typeof window?.endsMs !== 'object' && window?.endsMs > nowMs && Number.isFinite(window.used);
  if (Array.isArray(others)) return [first, ...others].filter(isOpen);
  return isOpen(first) ? [first] : [];
}

/** Stores the windows, and removes the record once all have ended. */
export function saveWindows(view: View, key: ByteString, windows: readonly Window[]): void {
  if (windows.length === 0) return view.setRecord(key, undefined);
  const { used, endsMs, perMs, points, steadyMs, besideMs, isCountdown } = windows[0]!;
  const others = windows.length > 1 ? windows.slice(1) : undefined;
  const lastMs = others?.reduce((last, window) => Math.max(last, window.endsMs), endsMs) ?? endsMs;
  if (!view.native)
    return view.setRecord(
      key,
      { used, endsMs, perMs, points, steadyMs, besideMs, isCountdown, others },
      lastMs - view.nowMs,
    );
  // Update in place: a new object per call would survive in the cache and burden the garbage
  // collector.
  const stored =
    view.records.edit<Stored | undefined>(key) ??
    view.records.set<Stored>(key, {
      used,
      endsMs,
      perMs,
      points,
      steadyMs,
      besideMs,
      isCountdown,
      others,
      timerMs: undefined,
    });
  stored.used = used;
  stored.endsMs = endsMs;
  stored.perMs = perMs;
  stored.points = points;
  stored.steadyMs = steadyMs;
  stored.besideMs = besideMs;
  stored.isCountdown = isCountdown;
  stored.others = others;
  armRemoval(view, key, stored, lastMs);
}

function armRemoval(view: NativeView, key: ByteString, stored: Stored, atMs: number): void {
  // Round up to whole seconds, so that one log entry can remove many expired records.
  view.timers.arm(stored, Math.ceil(atMs / 1000) * 1000, timerKinds.limit, key);
}

export function onLimitTimer(view: NativeView, key: ByteString): void {
  const stored = view.records.edit<Stored>(key);
  stored.timerMs = undefined;
  saveWindows(view, key, openWindows(stored, view.nowMs));
}
