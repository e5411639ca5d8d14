/**
 * Playback speed. Messages are much faster than election timeouts, so playback slows down while
 * messages are in flight and speeds through idle periods.
 */

/** How long the fastest in-flight message stays on screen. */
const flightShownMs = 900;
/** With more messages in flight than this, viewers cannot follow each, so playback speeds up. */
const followedMax = 8;
/** The longest that an idle period takes on screen. */
const idleShownMs = 700;
/** The minimum playback rate while idle, in recorded ms per real ms. */
const idlePace = 0.5;

/**
 * The playback rate, in recorded milliseconds per real millisecond.
 *
 * @param latenciesMs the latency of each in-flight message
 * @param gapMs the time between the previous event and the next
 */
export function paceOf(latenciesMs: readonly number[], gapMs: number): number {
  const nonZeroMs = latenciesMs.filter((latencyMs) => latencyMs > 0);
  if (nonZeroMs.length > 0) {
    return (Math.min(...nonZeroMs) / flightShownMs) * Math.max(1, nonZeroMs.length / followedMax);
  }
  return Math.max(idlePace, gapMs / idleShownMs);
}
