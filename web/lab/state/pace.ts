/**
 * Playback speed. Messages are much faster than election timeouts, so playback slows down while
 * messages are in flight and speeds through idle periods.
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
