/**
 * How fast a recording's time passes while it plays. A message between members takes less than a blink,
 * and an election timeout seems without end: so time is slowed while something is under way, and an
 * idle stretch is cut short.
 */

/** How long a reader sees the quickest message that is under way. */
const flightShownMs = 900;
/** Of more than these nobody follows each: they may go faster. */
const followedMax = 8;
/** How long an idle stretch lasts at most. */
const idleShownMs = 700;
/** What passes in a millisecond of the reader's where nothing happens. */
const idlePace = 0.5;

/**
 * Milliseconds of the recording for each of the reader's.
 *
 * @param waysMs how long each message takes that is under way
 * @param gapMs how long it is from the last event to the next
 */
export function paceOf(waysMs: readonly number[], gapMs: number): number {
  const ways = waysMs.filter((wayMs) => wayMs > 0);
  if (ways.length > 0) {
    return (Math.min(...ways) / flightShownMs) * Math.max(1, ways.length / followedMax);
  }
  return Math.max(idlePace, gapMs / idleShownMs);
}
