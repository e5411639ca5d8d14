/** The live update stream. It reconnects when it ends or the watched keys change. */
import { computed, effect, signal } from '@preact/signals';
import type {
  GroupState,
  LiveRequest,
  ManagedStatus,
  MemberReport,
  MemberState,
  Update,
} from '../../src/console/protocol.ts';
import { recordMetrics } from './metrics.ts';
import { CallError, request } from './server.ts';
import { logout, session } from './session.ts';

/** The latest update; undefined before the first. */
export const update = signal<Update | undefined>(undefined);
/** The error that interrupted the stream, while it is disconnected. */
export const offline = signal<CallError | undefined>(undefined);
/** The updates to subscribe to in addition to the overview. */
export const wanted = signal<LiveRequest>({});

/** Whether any update has come from a self-managing cluster. */
export const isManaged = signal(false);
/** The status of a self-managing cluster, or undefined unless a leader reports it. */
export const managed = computed<ManagedStatus | undefined>(() => {
  const status = update.value?.managed;
  return status === 'unknown' ? undefined : status;
});
/** A replica can change between member and client after the session was loaded. */
export const hasMember = computed(() =>
  update.value === undefined ? (session.value?.hasMember ?? true) : update.value.self !== 0,
);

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

const reconnectDelayMs = 1_000;

/** Starts the update stream. Call it once. */
export function keepUpdated(): void {
  effect(() => {
    const fields = wanted.value;
    // Reading `session` restarts the stream on login and logout, which change what is visible.
    if (session.value === undefined) return;
    const controller = new AbortController();
    void follow(fields, controller.signal);
    return () => controller.abort();
  });
}

async function follow(fields: LiveRequest, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      await read(await request('live', { ...fields }, signal), signal);
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof CallError && error.wantsLogin) return logout();
      offline.value =
        error instanceof CallError
          ? error
          : new CallError({ code: 'unreachable', message: String(error) });
    }
    await new Promise((resolve) => setTimeout(resolve, reconnectDelayMs));
  }
}

/** Parses server-sent events: `data: JSON`, each followed by an empty line. */
async function read(response: Response, signal: AbortSignal): Promise<void> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done || signal.aborted) return;
    text += value;
    for (let end = text.indexOf('\n\n'); end >= 0; end = text.indexOf('\n\n')) {
      const event = text.slice(0, end);
      text = text.slice(end + 2);
      const latest = JSON.parse(event.replace(/^data: /, '')) as Update;
      offline.value = undefined;
      recordMetrics(latest);
      if (latest.managed !== undefined) isManaged.value = true;
      update.value = latest;
    }
  }
}
