/**
 * The rules of rate limits: fixed windows that start with the first point taken. A key has one window
 * for each `perMs`, so a burst limit and a daily limit can share it.
 */
import type { ByteString } from './byte-string.ts';
import { limitPrefix } from './record-keys.ts';
import { timerKinds } from './records/timers.ts';
import * as is from './shape.ts';
import { type NativeView, rule, type View } from './view.ts';

export interface Window {
  readonly used: number;
  readonly endsMs: number;
  /** Absent in windows written by release 0.2. */
  readonly perMs?: number | undefined;
}

/** The first window is at the top level, where release 0.2 reads it. */
interface Stored {
  used: number;
  endsMs: number;
  perMs?: number | undefined;
  others?: readonly Window[] | undefined;
  timerMs?: number | undefined;
}

const windowsMax = 8;
const limitKey = is.keyUnder(limitPrefix);

export const takeLimit = rule({
  name: 'limit',
  args: is.tuple(limitKey, is.finite, is.duration, is.finite),
  run(view, [key, points, perMs, cost]): readonly [allowed: boolean, used: number, leftMs: number] {
    view.authorize('read', key);
    const windows = openWindows(view.record(key), view.nowMs);
    const at = windowFor(windows, perMs, view.nowMs);
    const window: Window = windows[at] ?? { used: 0, endsMs: view.nowMs + perMs };
    const length = window.perMs ?? perMs;
    // On plain etcd, a clock that ran ahead must not keep a window open longer than its length.
    const endsMs = Math.min(window.endsMs, view.nowMs + length);
    const allowed = cost <= 0 || window.used + cost <= points;
    const used = allowed ? Math.max(0, window.used + cost) : window.used;
    if (used !== window.used || window.endsMs - endsMs > length) {
      view.authorize('write', key);
      view.requireSpace();
      windows[at] = { used, endsMs, perMs: length };
      saveWindows(view, key, windows);
    }
    return [allowed, used, endsMs - view.nowMs];
  },
});

export const resetLimit = rule({
  name: 'limit-reset',
  args: limitKey,
  run(view, key): null {
    view.authorize('write', key);
    if (view.native) {
      const timerMs = view.records.get<Stored>(key)?.timerMs;
      if (timerMs !== undefined) view.timers.delete(timerMs, timerKinds.limit, key);
    }
    view.setRecord(key, undefined);
    return null;
  },
});

export function openWindows(record: unknown, nowMs: number): Window[] {
  if (typeof record !== 'object' || record === null) return [];
  const { used, endsMs, perMs, others } = record as Stored;
  const first = { used, endsMs, perMs };
  const isOpen = (window: Window): boolean =>
    window?.endsMs > nowMs && Number.isFinite(window.used);
  if (Array.isArray(others)) return [first, ...others].filter(isOpen);
  return isOpen(first) ? [first] : [];
}

/** Stores the windows, and removes the record once all have ended. */
export function saveWindows(view: View, key: ByteString, windows: readonly Window[]): void {
  if (windows.length === 0) return view.setRecord(key, undefined);
  const { used, endsMs, perMs } = windows[0]!;
  const others = windows.length > 1 ? windows.slice(1) : undefined;
  const lastMs = others?.reduce((last, window) => Math.max(last, window.endsMs), endsMs) ?? endsMs;
  if (!view.native)
    return view.setRecord(key, { used, endsMs, perMs, others }, lastMs - view.nowMs);
  // A new object for each call would stay in the cache long enough to burden the garbage collector.
  const stored =
    view.records.edit<Stored | undefined>(key) ??
    view.records.set<Stored>(key, { used, endsMs, perMs, others, timerMs: undefined });
  stored.used = used;
  stored.endsMs = endsMs;
  stored.perMs = perMs;
  stored.others = others;
  // Whole seconds let one log entry remove many records.
  view.timers.arm(stored, Math.ceil(lastMs / 1000) * 1000, timerKinds.limit, key);
}

export function onLimitTimer(view: NativeView, key: ByteString): void {
  const stored = view.records.edit<Stored>(key);
  stored.timerMs = undefined;
  saveWindows(view, key, openWindows(stored, view.nowMs));
}

/** The index of the window that counts this call; `windows.length` for a new one. */
function windowFor(windows: readonly Window[], perMs: number, nowMs: number): number {
  const same = windows.findIndex((window) => window.perMs === perMs);
  if (same >= 0) return same;
  const unlabelled = windows.findIndex(
    (window) => window.perMs === undefined && window.endsMs - nowMs <= 2 * perMs,
  );
  if (unlabelled >= 0) return unlabelled;
  // A computed length, such as the time until midnight, differs on every call but ends together.
  const gaps = windows.map((window) => Math.abs(window.endsMs - nowMs - perMs));
  const gap = Math.min(...gaps);
  const nearest = gaps.indexOf(gap);
  const isComputed = perMs % 100 !== 0 || (windows[nearest]?.perMs ?? 0) % 100 !== 0;
  const endsTogether = isComputed && gap <= Math.min(1_000, perMs / 10);
  return endsTogether || windows.length >= windowsMax ? nearest : windows.length;
}
