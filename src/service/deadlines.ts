/** The time that each step of a shutdown gets. Pure. */
import { graceMsDefault } from '../store/runtime/shutdown.ts';

/** Durations from the start of a shutdown, in the order in which they pass. */
export interface Deadlines {
  /** For requests in flight and running work together. */
  readonly drainMs: number;
  /** For handlers after their signal. */
  readonly graceMs: number;
  /** What the application's hooks get at least. They also get what the steps before them have left. */
  readonly hooksMs: number;
  /** For leaving the cluster or sealing the backup. */
  readonly leaveMs: number;
}

export interface StatedDeadlines {
  readonly drainMs?: number | undefined;
  readonly graceMs?: number | undefined;
  readonly leaveTimeoutMs?: number | undefined;
}

const hooksMs = 2_000;
/** With the other defaults, this ends a second before the 30 s that most platforms allow. */
const leaveMsDefault = 12_000;
/** For ending the session, which precedes `leaveTimeoutMs`. */
const farewellMs = 2_000;

export function deadlinesOf(stated: StatedDeadlines): Deadlines {
  const { drainMs = 10_000, graceMs = graceMsDefault, leaveTimeoutMs = 0 } = stated;
  const leaveMs = Math.max(leaveMsDefault, leaveTimeoutMs + farewellMs);
  return { drainMs, graceMs, hooksMs, leaveMs };
}

/** When the store starts to close, whatever the application does. */
export function closeAfterMs({ drainMs, graceMs, hooksMs }: Deadlines): number {
  return drainMs + graceMs + hooksMs;
}

/** A shutdown of Nest, whose HTTP server may deliberately serve on. The times are on one clock. */
export interface Serving {
  readonly signalAtMs: number;
  readonly lastRequestAtMs: number;
  readonly hasOpenRequest: boolean;
  readonly nowMs: number;
}

/** This leaves 4 s of the usual 30 for closing. */
const servingMsMax = 26_000;
/** After so long without a request, the load balancer has dropped the replica. */
const quietMs = 15_000;

/** Until when requests keep the store open, now that {@link closeAfterMs} has passed. */
export function servesUntilMs(serving: Serving): number {
  const { signalAtMs, lastRequestAtMs, hasOpenRequest, nowMs } = serving;
  const stillArrive = nowMs - lastRequestAtMs < quietMs;
  // One from before the signal has had its drain.
  const isAnswering = hasOpenRequest && lastRequestAtMs >= signalAtMs;
  return stillArrive || isAnswering ? signalAtMs + servingMsMax : nowMs;
}

/** When the process exits, even if the store has not closed. */
export function exitAfterMs(deadlines: Deadlines): number {
  return closeAfterMs(deadlines) + deadlines.leaveMs;
}
