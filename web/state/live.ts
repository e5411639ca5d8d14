/**
 * Keeps the page current. A visible tab reads its session and the cluster's state every second and, while
 * that heartbeat succeeds, the queries of its views. A hidden tab sends nothing.
 */
import { batch, computed, signal } from '@preact/signals';
import type {
  GroupState,
  ManagedStatus,
  MemberReport,
  MemberState,
  Session,
  Update,
} from '../../src/console/protocol.ts';
import { recordMetrics } from './metrics.ts';
import { Poll } from './poll.ts';
import { type CallError, call } from './server.ts';
import { needsLogin, onTokenChange, session, sessionError, setSession } from './session.ts';

/** The latest update; undefined before the first, and without access. */
export const update = signal<Update | undefined>(undefined);
/** Whether `update` is old. */
export const isSilent = signal(false);
/** When the oldest of what is shown arrived, while some of it is no longer current. */
export const oldSinceMs = signal<number | undefined>(undefined);
/** The failure that keeps it from being reloaded. Undefined if no response has come. */
export const oldBecause = signal<CallError | undefined>(undefined);

/** Whether any update has come from a self-managing cluster. */
export const isManaged = signal(false);
/** The status of a self-managing cluster, or undefined unless a leader reports it. */
export const managed = computed<ManagedStatus | undefined>(() => {
  const status = update.value?.managed;
  return status === 'unknown' ? undefined : status;
});
export const hasMember = computed(() => session.value?.hasMember ?? true);

export const members = computed<readonly MemberState[]>(() => update.value?.members ?? []);
export const reports = computed<ReadonlyMap<number, MemberReport>>(
  () => new Map((update.value?.reports ?? []).map((report) => [report.number, report])),
);
/** The store's leader, or undefined if there is none. */
export const leader = computed<MemberState | undefined>(() => {
  const number = mainGroup(reports.value.get(update.value?.self ?? 0))?.leader;
  return members.value.find((member) => member.number === number && number !== 0);
});

/** The store's Raft group, or the application's first group if there is no store. */
export function mainGroup(report: MemberReport | undefined): GroupState | undefined {
  return report?.groups.find(({ name }) => name === 'kv') ?? report?.groups[0];
}

const tickMs = 200;
const heartbeatLimits = { timeoutMs: 4_000, periodMsMax: 1_500 };
const queriesAtOnceMax = 2;

/** The reads of the mounted components. */
export const queries = new Set<Poll>();

const heartbeat = new Poll(
  async (signal): Promise<{ found: Session; latest?: Update }> => {
    const found = await call<Session>('session', {}, signal);
    return needsLogin(found)
      ? { found }
      : { found, latest: await call<Update>('live', {}, signal) };
  },
  heartbeatLimits,
  () => batch(afterHeartbeat),
);

function afterHeartbeat(): void {
  const { value, problem } = heartbeat;
  sessionError.value = problem?.wantsLogin ? undefined : problem;
  // The queries would hang too. They all load again after the next heartbeat that succeeds.
  if (problem !== undefined) for (const query of queries) query.restart();
  if (!problem?.isTemporary) {
    setSession(problem?.wantsLogin ? 'ended' : value?.found);
    update.value = value?.latest;
    if (value?.latest !== undefined) recordMetrics(value.latest);
    if (value?.latest?.managed !== undefined) isManaged.value = true;
  }
  reloadDue();
}

/** Starts the loads that are due, and notes what is old. */
export function reloadDue(): void {
  const old = [heartbeat as Poll, ...queries].filter(({ isOld }) => isOld);
  batch(() => {
    isSilent.value = heartbeat.isOld;
    oldSinceMs.value = old[0] && Math.min(...old.map(({ loadedMs }) => loadedMs));
    oldBecause.value = old.find(({ problem }) => problem)?.problem;
  });
  if (document.hidden) return;
  if (heartbeat.isDue) void heartbeat.run();
  if (heartbeat.problem !== undefined) return;
  const free = queriesAtOnceMax - [...queries].filter(({ isRunning }) => isRunning).length;
  const due = [...queries].filter(({ isDue }) => isDue).sort((a, b) => a.dueMs - b.dueMs);
  for (const query of due.slice(0, free)) void query.run();
}

/** Reloads everything at once, after an action. */
export function refresh(): void {
  for (const poll of [heartbeat, ...queries]) poll.restart();
  reloadDue();
}

/** Call it once. */
export function keepUpdated(): void {
  setInterval(reloadDue, tickMs);
  document.addEventListener('visibilitychange', refresh);
  onTokenChange(() => {
    heartbeat.value = undefined;
    update.value = undefined;
    refresh();
  });
  reloadDue();
}
