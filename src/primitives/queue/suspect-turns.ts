/**
 * Shares a queue's workers between regular items and suspects (items that were running during a
 * crash) that must run alone. At most half of the workers, and at least one, serve suspects or drain
 * (finish their other items) to do so. After running a suspect, a worker prefers regular items for
 * as long as the suspect took. While no regular items arrive, the other idle workers serve
 * them too, but still take the next regular item.
 */
import type { ByteString } from '../byte-string.ts';
import type { NativeView } from '../view.ts';
import type { QueueState } from './queue-state.ts';

interface Participant {
  readonly lease: string;
  seenMs: number;
  drainingSinceMs?: number | undefined;
  /**
   * The worker has no running items left, and waits only for the queue's concurrency or rate limit.
   */
  isReady?: boolean | undefined;
  isolatedSinceMs?: number | undefined;
  restsUntilMs?: number | undefined;
}

/**
 * The state for sharing workers between regular items and those retried after a crash. It exists
 * while any of the latter wait. The stored layout must stay compatible.
 */
interface Turns {
  participants: Participant[];
  /**
   * How long a worker waits for its running items to end before it takes regular items again. The
   * time doubles after each such timeout, so that a wait eventually succeeds.
   */
  drainMs: number;
  /** Until then, the other half of the workers stays free for regular items. */
  reservedUntilMs?: number;
}

export interface TurnRequest {
  readonly lease: string;
  /** Whether the worker is free to run the first suspect (an item retried after a crash) alone. */
  readonly isIdle: boolean;
  /** The limits of the queue and of its group let the first suspect start. */
  readonly mayStart: boolean;
  readonly hasRegular: boolean;
  /** The first suspect can afford a crash beside a regular item. */
  readonly mayShare: boolean;
  /** How long a worker that runs a suspect counts as serving it. */
  readonly isolationMs: number;
}

const firstDrainMs = 30_000;
const drainMsMax = 86_400_000;
/**
 * How long after its last claim a worker still counts as draining, and as present. A draining
 * worker claims several times a second, and an idle one every two seconds.
 */
const reservationMs = 3_000;
const presenceMs = 10_000;
/** How long workers stay free for regular items: at first, and after the latest one. */
const reserveMs = { first: 5_000, renewed: 30_000 };

export const turnsKey = (queue: ByteString): ByteString => `#turns/${queue}`;

/**
 * Decides what a claim gets: the first suspect (an item retried after a crash), regular items, or
 * nothing for now. `spare` is that suspect, for a worker beyond the half.
 */
export function takeTurn(
  view: NativeView,
  name: ByteString,
  { workers }: Readonly<QueueState>,
  { lease, isIdle, mayStart, hasRegular, mayShare, isolationMs }: TurnRequest,
): 'suspect' | 'spare' | 'regular' | 'wait' {
  const { nowMs } = view;
  const busy = new Set(workers.map((worker) => worker.lease));
  const turns = editTurns(view, name, busy);
  const self = checkIn(turns, lease, nowMs);
  const others = turns.participants.filter((each) => each !== self);
  const isolated = others.filter(
    ({ isolatedSinceMs: sinceMs, lease }) =>
      sinceMs !== undefined && nowMs - sinceMs < isolationMs && busy.has(lease),
  );
  const draining = others.filter(
    (each) => each.drainingSinceMs !== undefined && nowMs - each.seenMs < reservationMs,
  );
  const total = new Set([...busy, ...turns.participants.map((each) => each.lease)]).size;
  const free = Math.max(1, Math.floor(total / 2)) - isolated.length;
  const rests = nowMs < (self.restsUntilMs ?? 0);
  if (view.has('reserved-workers'))
    turns.reservedUntilMs = hasRegular
      ? nowMs + reserveMs.renewed
      : (turns.reservedUntilMs ?? nowMs + reserveMs.first);
  const isSpare = mayShare && nowMs >= (turns.reservedUntilMs ?? Number.POSITIVE_INFINITY);
  if (isIdle && mayStart && (free > 0 || isSpare) && !(rests && hasRegular)) {
    self.drainingSinceMs = undefined;
    self.isolatedSinceMs = nowMs;
    return free > 0 ? 'suspect' : 'spare';
  }
  if (!rests && free > draining.length) {
    self.drainingSinceMs ??= nowMs;
    self.isReady = isIdle;
    return 'wait';
  }
  self.drainingSinceMs = undefined;
  // Grant nothing while another worker is ready to run a suspect (an item retried after a crash).
  // Busy workers claim as they complete items, and would otherwise take every start that the
  // queue's limits allow.
  return mayStart && free > 0 && draining.some((each) => each.isReady) ? 'wait' : 'regular';
}

function editTurns(view: NativeView, name: ByteString, busy: ReadonlySet<string>): Turns {
  const { records, nowMs } = view;
  const turns =
    records.edit<Turns | undefined>(turnsKey(name)) ??
    records.set<Turns>(turnsKey(name), { participants: [], drainMs: firstDrainMs });
  view.charge(100 * (turns.participants.length + busy.size));
  turns.participants = turns.participants.filter(
    ({ lease, seenMs }) => busy.has(lease) || nowMs - seenMs < presenceMs,
  );
  return turns;
}

/**
 * Records a worker's claim. No claim gets here while its worker runs an item alone, so this one
 * shows that the isolation has ended. The worker then prefers regular items for a while.
 */
function checkIn(turns: Turns, lease: string, nowMs: number): Participant {
  let self = turns.participants.find((each) => each.lease === lease);
  if (self === undefined) {
    self = { lease, seenMs: nowMs };
    turns.participants.push(self);
  }
  self.seenMs = nowMs;
  if (self.isolatedSinceMs !== undefined) {
    self.restsUntilMs = 2 * nowMs - self.isolatedSinceMs;
    self.isolatedSinceMs = undefined;
  } else if (nowMs - (self.drainingSinceMs ?? nowMs) >= turns.drainMs) {
    self.restsUntilMs = nowMs + turns.drainMs;
    self.drainingSinceMs = undefined;
    turns.drainMs = Math.min(2 * turns.drainMs, drainMsMax);
  }
  return self;
}
