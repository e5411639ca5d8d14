/** Sums up the stored schedules for a server's metrics, which need no login and so name none. */
import { parseJson } from '../base/json.ts';
import type { Kv } from '../kv/api.ts';
import { anyRevision } from '../kv/logins.ts';
import { ROOT } from '../mvcc/auth-rules.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import type { Clock } from '../ports/clock.ts';
import { nextSlice } from '../ports/sleep.ts';
import { ownPrefix } from '../store/backends/key-layout.ts';
import type { JobState } from '../store/schedules/jobs.ts';
import { nextTimeOf } from '../store/schedules/timetable.ts';

const schedulesPerTurn = 20;

/** Whether any schedule's last run failed, and when the earliest run is due, from local state. */
export async function scheduleHealth(
  kv: Kv,
  clock: Clock,
): Promise<{ readonly hasFailed: boolean; readonly nextMs: number | undefined }> {
  const request = rangeRequest(`${ownPrefix}schedule/`, { prefix: true });
  const caller = { user: ROOT, revision: anyRevision };
  const { kvs } = await kv.range(request, { caller, serializable: true, timeoutMs: 1_000 });
  let hasFailed = false;
  let nextMs: number | undefined;
  for (const [at, { value }] of kvs.entries()) {
    if (at % schedulesPerTurn === schedulesPerTurn - 1) await nextSlice(clock);
    const state = stateOf(value);
    hasFailed ||= state?.last?.error !== undefined;
    const next = state && nextTimeOf(state.cron, state.timeZone, state.after);
    if (next !== undefined) nextMs = Math.min(nextMs ?? Infinity, Date.parse(next));
  }
  return { hasFailed, nextMs };
}

/** Any client can write these keys. The stores that use them warn about invalid records. */
function stateOf(value: Uint8Array): JobState | undefined {
  try {
    const state = parseJson(new TextDecoder().decode(value)) as JobState;
    const hasTimetable = typeof state.cron === 'string' && typeof state.timeZone === 'string';
    return hasTimetable && !Number.isNaN(Date.parse(state.after)) ? state : undefined;
  } catch {
    return undefined;
  }
}
