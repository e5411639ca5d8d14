/** Formats queues and items for a terminal. Control characters in application data are escaped. */
import { printable } from '../base/printable.ts';
import { payloadOf } from '../operator/queues.ts';
import { itemStates } from '../primitives/queue/lifecycle.ts';
import type { ItemInfo, QueueInfo, StepInfo } from '../store/queues/item-info.ts';
import { table } from './table.ts';

export type QueueRow = QueueInfo & { readonly completedPerSecond?: number };
type Item = ItemInfo<Uint8Array>;

const previewLength = 48;

export function queueTable(queues: readonly QueueRow[]): string {
  if (queues.length === 0) return 'No queues.';
  const rateTitle = queues[0]!.completedPerSecond === undefined ? '' : 'COMPLETED/S';
  return table([
    ['QUEUE', 'STATUS', ...itemStates.map((state) => state.toUpperCase()), 'OLDEST', rateTitle],
    ...queues.map(({ name, paused, counts, oldestAgeMs, completedPerSecond }) => [
      name,
      paused ? 'paused' : 'active',
      ...itemStates.map((state) => String(counts[state])),
      counts.waiting === 0 ? '-' : `${Math.round(oldestAgeMs / 1_000)}s`,
      completedPerSecond?.toFixed(1) ?? '',
    ]),
  ]);
}

export function itemJson({ value, ...item }: Item) {
  const payload = value && payloadOf(value);
  return { ...item, payload: payload?.text, encoding: payload?.encoding };
}

export function itemTable(items: readonly Item[]): string {
  if (items.length === 0) return 'No items.';
  return table([
    ['ID', 'ATTEMPTS', 'ADDED', 'PAYLOAD', 'ERROR'],
    ...items
      .map(itemJson)
      .map(({ id, attempts, pushedAt, payload, error }) => [
        id,
        String(attempts),
        pushedAt?.toISOString() ?? '-',
        preview(payload),
        preview(error),
      ]),
  ]);
}

export function itemText(item: Item): string {
  const { payload, encoding } = itemJson(item);
  const fields = Object.entries({
    ID: item.id,
    State: item.state,
    Attempts: item.attempts,
    Priority: item.priority,
    Group: item.group,
    Instance: item.by,
    Added: item.pushedAt?.toISOString(),
    Started: item.startedAt?.toISOString(),
    Finished: item.finishedAt?.toISOString(),
    Due: item.dueAt?.toISOString(),
    [encoding === 'base64' ? 'Payload (base64)' : 'Payload']: payload,
    Progress: JSON.stringify(item.progress),
    Result: JSON.stringify(item.result),
    Error: item.error,
  });
  const sections = [
    table(
      fields.flatMap(([name, value]) => (value === undefined ? [] : [[`${name}:`, `${value}`]])),
    ),
    item.steps.length > 0 && stepTable(item.steps),
    item.stack?.split('\n').map(printable).join('\n'),
  ];
  return sections.filter(Boolean).join('\n\n');
}

function stepTable(steps: readonly StepInfo[]): string {
  return table([
    ['STEP', 'KIND', 'INSTANCE', 'STARTED', 'DURATION', 'RESULT'],
    ...steps.map(({ name, kind, by = '-', startedAt, endedAt, result }) => [
      name,
      kind,
      by,
      startedAt.toISOString(),
      endedAt === undefined ? 'pending' : `${endedAt.getTime() - startedAt.getTime()}ms`,
      preview(JSON.stringify(result)),
    ]),
  ]);
}

function preview(text = '-'): string {
  return text.length > previewLength ? `${text.slice(0, previewLength)}…` : text;
}
