/**
 * A wide map that does not stay in memory is replayed at every wake-up. So it wakes for a share of its
 * outcomes at a time, which keeps the total linear. Whatever happens outside the map still wakes it at once.
 */
import { groupPath, isInside } from '../../primitives/workflow/step-record.ts';
import type { Suspension } from './step-host.ts';
import type { StepRunner } from './step-runner.ts';

const recordsMin = 100;
const recordsPerOutcome = 8;
/** About a hundred times the cost of replaying one. */
const delayMsPerRecord = 5;
const delayMsMax = 600_000;

export function batched(
  { state, records, open, commands }: StepRunner,
  suspension: Suspension,
): Suspension {
  const { until } = suspension;
  const [widest] = Array.from(state.maps, (call) => ({
    call,
    steps: records.within(groupPath(call.ref)),
  }))
    .filter(({ call, steps }) => call.state === 'branching' && steps.length >= recordsMin)
    .sort((a, b) => b.steps.length - a.steps.length);
  if (until === undefined || widest === undefined) return suspension;
  const { call, steps } = widest;
  const { nowMs } = commands;
  const map = groupPath(call.ref);
  const leastMs = records.count * delayMsPerRecord;
  let listening = 0;
  let wakeMs = Number.POSITIVE_INFINITY;
  for (const { ref, pending, isSuperseded } of open.parked) {
    if (pending === undefined || isSuperseded) continue;
    const dueMs = pending.wakeMs ?? pending.retryAtMs ?? Number.POSITIVE_INFINITY;
    const isOwn = isInside(ref, map);
    if (isOwn && (ref.kind === 'wait' || pending.child !== undefined)) listening++;
    wakeMs = Math.min(wakeMs, isOwn ? Math.max(dueMs, Math.ceil(nowMs + leastMs)) : dueMs);
  }
  const share = Math.ceil(records.count / recordsPerOutcome);
  // With a small `concurrency`, a replay gains little: let the runs in memory finish, and make room.
  // Otherwise the delay grows with the map's age, so that slow children cause few replays too.
  const [count, delayMs] = call.hasUnstarted
    ? [share, leastMs]
    : [Math.min(share, listening), Math.max(leastMs, (nowMs - steps[0]!.startedMs) / 4)];
  const batch = {
    map,
    ended: until.seen + count,
    delayMs: Math.ceil(Math.min(delayMs, delayMsMax)),
  };
  return {
    pending: [],
    until: { ...until, wakeMs: Number.isFinite(wakeMs) ? wakeMs : undefined, batch },
  };
}
