/**
 * An item that is cancelled while it runs is final at once, but its code takes time to stop. This record
 * covers that time, so that `onCancelled` and a parent's race can wait for it. It is separate from the
 * item, which retention may delete at once. `wind-down.ts` ends it.
 */
import type { ByteString } from '../byte-string.ts';
import { timerKinds } from '../records/timers.ts';
import type { Items } from '../workflow/journal.ts';
import type { RecordItem } from './queue-state.ts';

export interface Stopping {
  readonly token: number;
  readonly lease: string;
  /** When the worker counts as dead, unless it reports again. A step that blocks it may have moved this. */
  untilMs: number;
  timerMs?: number | undefined;
  /** The id of the delayed call of `onCancelled`. */
  notice?: ByteString | undefined;
}

export const stoppingMs = 30_000;
/** The hook's own delay matters only if the record is replaced. Each check of the record restarts it. */
export const noticeDelayMs = 2 * stoppingMs;
export const stoppedChannel = 'stopped';
export const stoppingKey = (queue: ByteString, id: ByteString): ByteString =>
  `#stopping/${queue}/${id}`;

/** How often the store checks that the worker's session still lives. */
export const checkEveryMs = (view: Items['view']): number =>
  view.has('prompt-stop-checks') ? 1_000 : stoppingMs;

/** Call it when a running item is cancelled, before its claim ends. */
export function beginStopping({ view, name }: Items, item: RecordItem): void {
  view.notify(`cancelled/${name}`);
  if (!view.has('stop-reports')) return;
  const key = stoppingKey(name, item.id);
  const { token, lease, heldUntilMs = 0 } = item.claim!;
  const untilMs = Math.max(view.nowMs + stoppingMs, heldUntilMs);
  const timerMs = view.records.get<Stopping>(key)?.timerMs;
  const stopping = view.records.set<Stopping>(key, { token, lease, untilMs, timerMs });
  view.timers.arm(
    stopping,
    view.nowMs + checkEveryMs(view),
    timerKinds.stopping,
    `${name}/${item.id}`,
  );
  item.stop = { token };
}

/** Returns how long the item's hook must wait for its worker's report. */
export function holdNotice({ view, name }: Items, item: RecordItem, notice: ByteString): number {
  const key = stoppingKey(name, item.id);
  if (item.stop === undefined || view.records.get<Stopping>(key)?.token !== item.stop.token)
    return 0;
  view.records.edit<Stopping>(key).notice = notice;
  return noticeDelayMs;
}
