/**
 * Decides which windows of a rate-limit key count a call. With a fixed limit, every call passes the
 * same window length. A countdown, such as the time until midnight, passes a shorter length each
 * time, which may be rounded and may arrive late. A call is counted in a window that ends when a
 * window opened by that call would, unless earlier calls have shown that the two are separate
 * limits.
 */

export interface Window extends Traits {
  readonly used: number;
  readonly endsMs: number;
  /** The `perMs` of the call that opened the window. Absent in windows written by release 0.2. */
  readonly perMs?: number | undefined;
}

/** What a window remembers of its calls. Absent in windows written by releases 0.2 and 0.3. */
export interface Traits {
  readonly points?: number | undefined;
  /**
   * The window's age at the latest call that still passed the same `perMs`. If the limit is a
   * countdown, it must be rounded to a unit at least this long.
   */
  readonly steadyMs?: number | undefined;
  /** The lengths of shorter limits that were used on the key while this window was open. */
  readonly besideMs?: readonly number[] | undefined;
  /** The window has counted a call whose `perMs` differed from its own. */
  readonly isCountdown?: true | undefined;
}

export interface Call {
  readonly points: number;
  readonly perMs: number;
  readonly nowMs: number;
}

export const windowsMax = 8;
const minuteMs = 60_000;
const unitsMs = [86_400_000, 3_600_000, minuteMs];
/** An application is assumed to check all the limits of one request within this time. */
const togetherMs = 250;

/** The indexes of the windows that count a call; `windows.length` stands for a new one. */
export function windowsFor(windows: readonly Window[], call: Call): number[] {
  const { points, perMs, nowMs } = call;
  const same = windows.findIndex((window) => window.perMs === perMs);
  const countdowns: number[] = [];
  for (let at = 0; at < windows.length; at++)
    if (at !== same && continuesCountdown(windows[at]!, call)) countdowns.push(at);
  // A shrinking countdown can equal the length of another limit. Both windows then count the call.
  if (countdowns.length > 0)
    return windows[same]?.points === points ? [same, ...countdowns] : countdowns;
  if (same >= 0) return [same];
  const changed = windows.findIndex((window) => continuesWithOtherPoints(window, call));
  return [changed >= 0 ? changed : windowByLength(windows, perMs, nowMs)];
}

function continuesCountdown(window: Window, { points, perMs, nowMs }: Call): boolean {
  const { perMs: firstMs, steadyMs = 0 } = window;
  if (firstMs === undefined || window.points !== points) return false;
  if (!window.isCountdown && window.besideMs?.includes(perMs)) return false;
  // Reordered calls and rounding change the length slightly. A large change needs elapsed time.
  const dropMs = firstMs - perMs;
  const isSudden = ageOf(window, nowMs) < Math.min(togetherMs, dropMs / 2);
  if (-dropMs > Math.min(1_000, firstMs / 10) || (isSudden && dropMs > firstMs / 10)) return false;
  const delayMs = Math.max(100, Math.min(firstMs / 100, perMs / 2));
  // An application that passes the time until a deadline may round it to any common divisor of the
  // two lengths. But if one length divides the other, they are more likely two fixed limits.
  const divisorMs = greatestDivisor(firstMs, perMs);
  const otherUnitMs = window.isCountdown || divisorMs < perMs ? divisorMs : 0;
  const errorMs = Math.max(unitOf(firstMs, perMs), otherUnitMs) + delayMs;
  return steadyMs <= errorMs && Math.abs(window.endsMs - nowMs - perMs) <= errorMs;
}

function greatestDivisor(a: number, b: number): number {
  return b < 1 ? a : greatestDivisor(b, a % b);
}

/** The longest usual unit to which both lengths may have been rounded. */
function unitOf(firstMs: number, perMs: number): number {
  return unitsMs.find((ms) => firstMs % ms === 0 && perMs % ms === 0) ?? Math.min(1_000, perMs);
}

export function ageOf({ perMs = 0, endsMs }: Window, nowMs: number): number {
  return Math.max(0, perMs - (endsMs - nowMs));
}

/**
 * Whether a call counts in a window that was opened with other `points`. Other points usually mean
 * a separate limit, so the call's own window must end at nearly the same time as this one, and
 * short (burst) limits never match.
 */
function continuesWithOtherPoints(window: Window, { points, perMs, nowMs }: Call): boolean {
  if (perMs <= (points < (window.points ?? 0) ? minuteMs : 1_000)) return false;
  if (window.besideMs?.includes(perMs)) return false;
  const share = perMs > (window.perMs ?? perMs) ? 100 : 10;
  const errorMs = Math.min(minuteMs + 5_000, Math.max(1_000, perMs / share));
  const gapMs = Math.abs(window.endsMs - nowMs - perMs);
  const isMuchLonger = perMs > 1.5 * (window.perMs ?? perMs);
  return !isMuchLonger && (window.steadyMs ?? 0) <= errorMs && gapMs < errorMs;
}

/** Picks a window as release 0.3 did. Log entries from that release must replay the same way. */
export function windowByLength(windows: readonly Window[], perMs: number, nowMs: number): number {
  const same = windows.findIndex((window) => window.perMs === perMs);
  if (same >= 0) return same;
  const unlabelled = windows.findIndex(
    (window) => window.perMs === undefined && window.endsMs - nowMs <= 2 * perMs,
  );
  if (unlabelled >= 0) return unlabelled;
  const gaps = windows.map((window) => Math.abs(window.endsMs - nowMs - perMs));
  const gap = Math.min(...gaps);
  const nearest = gaps.indexOf(gap);
  const isComputed = perMs % 100 !== 0 || (windows[nearest]?.perMs ?? 0) % 100 !== 0;
  const endsTogether = isComputed && gap <= Math.min(1_000, perMs / 10);
  return endsTogether || windows.length >= windowsMax ? nearest : windows.length;
}

/** Updates the fields by which later calls tell a countdown from a fixed limit; see `Traits`. */
export function traitsAfter(window: Window, { points, perMs, nowMs }: Call): Traits {
  const { steadyMs, besideMs, isCountdown } = window;
  if (window.points === undefined) return { points, steadyMs, besideMs, isCountdown };
  if (window.perMs !== perMs) return { points, steadyMs, besideMs, isCountdown: true };
  return {
    points: window.points,
    steadyMs: window.points === points ? ageOf(window, nowMs) : steadyMs,
    besideMs,
    isCountdown,
  };
}

/** The window that a call opens. It records the shorter limits that were just used on the key. */
export function newWindow(others: readonly Window[], { points, perMs, nowMs }: Call): Window {
  const lengths = others.flatMap((other) => {
    const { perMs: length = perMs, steadyMs = 0 } = other;
    const isRecent = ageOf(other, nowMs) - steadyMs <= unitOf(perMs, length);
    return length < perMs && isRecent ? [length] : [];
  });
  const besideMs = lengths.length > 0 ? lengths : undefined;
  return { used: 0, endsMs: nowMs + perMs, perMs, points, steadyMs: 0, besideMs };
}

/** Updates a window that did not count a call: it records the call's length, if that is shorter. */
export function windowBeside(window: Window, { perMs }: Call): Window {
  const { besideMs = [] } = window;
  if (perMs >= (window.perMs ?? 0) || besideMs.includes(perMs)) return window;
  return { ...window, besideMs: [...besideMs, perMs].slice(-windowsMax) };
}
