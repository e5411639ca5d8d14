/** Formats queues and items for a terminal. Control characters in application data are escaped. */
import { printable } from '../base/printable.ts';
import { payloadOf } from '../operator/queues.ts';
import { itemStates } from '../primitives/queue/lifecycle.ts';
import type { ItemInfo, QueueInfo, StepInfo } from '../store/queues/item-info.ts';
import type { StoredSchedule } from '../store/stored-schedules/options.ts';
import { table } from './table.ts';

export type QueueRow = QueueInfo & { readonly completedPerSecond?: number };
export type ScheduleRow = StoredSchedule<Uint8Array> & { readonly queue: string };
type Item = ItemInfo<Uint8Array>;

const previewLength = 48;
const listedMax = 10;

export const retryAdvice =
  'it only replays the recorded outcomes. Unless the code has changed, retry with --from STEP';

export function queueTable(queues: readonly QueueRow[]): string {
  if (queues.length === 0) return 'No queues.';
  const rateTitle = queues[0]!.completedPerSecond === undefined ? '' : 'COMPLETED/S';
  return table([
    ['QUEUE', 'STATUS', ...itemStates.map((state) => state.toUpperCase()), 'OLDEST', rateTitle],
    ...queues.map(
      ({ name, paused, counts, oldestAgeMs, completedPerSecond, awaitingCode, heldTenants }) => [
        name,
        (paused ? 'paused' : 'active') +
          (awaitingCode ? `, ${awaitingCode} waiting for newer code` : '') +
          (heldTenants ? `, ${heldTenants} held tenant${heldTenants === 1 ? '' : 's'}` : ''),
        ...itemStates.map((state) => String(counts[state])),
        counts.waiting === 0 ? '-' : `${Math.round(oldestAgeMs / 1_000)}s`,
        completedPerSecond?.toFixed(1) ?? '',
      ],
    ),
  ]);
}

export function scheduleTable(rows: readonly ScheduleRow[]): string {
  if (rows.length === 0) return 'No stored schedules.';
  return table([
    ['QUEUE', 'ID', 'SCHEDULE', 'NEXT RUN', 'LAST RUN', 'PUSHED', 'SKIPPED'],
    ...rows.map(({ queue, id, cron, timeZone, everyMs, paused, nextAt, lastAt, ...counts }) => [
      queue,
      id,
      everyMs === undefined ? `${cron} (${timeZone})` : `every ${everyMs / 1_000}s`,
      nextAt?.toISOString() ?? (paused ? 'paused' : 'ended'),
      lastAt?.toISOString() ?? '-',
      String(counts.pushed),
      String(counts.skipped),
    ]),
  ]);
}

export function itemJson<Row extends Pick<Item, 'value'>>({ value, ...item }: Row) {
  const payload = value && payloadOf(value);
  return { ...item, payload: payload?.text, encoding: payload?.encoding };
}

export function itemTable(items: readonly Item[]): string {
  if (items.length === 0) return 'No items.';
  const hasNames = items.some(({ name }) => name !== undefined);
  const hasTenants = items.some(({ tenant }) => tenant !== undefined);
  const hasVersions = items.some(({ version, awaitsCode }) => version ?? awaitsCode);
  return table([
    [
      'ID',
      ...(hasNames ? ['NAME'] : []),
      ...(hasTenants ? ['TENANT'] : []),
      ...(hasVersions ? ['VERSION'] : []),
      'ATTEMPTS',
      'ADDED',
      'PAYLOAD',
      'ERROR',
    ],
    ...items
      .map(itemJson)
      .map(
        ({
          id,
          name,
          tenant,
          version = 0,
          awaitsCode,
          attempts,
          pushedAt,
          payload,
          error,
          steps,
        }) => [
          id,
          ...(hasNames ? [preview(name)] : []),
          ...(hasTenants ? [preview(tenant)] : []),
          ...(hasVersions ? [`${version}${awaitsCode ? ', waiting for newer code' : ''}`] : []),
          String(attempts),
          pushedAt?.toISOString() ?? '-',
          preview(payload),
          preview(steps.findLast((step) => step.error && step.retryAt)?.error ?? error),
        ],
      ),
  ]);
}

export function itemText(item: Item): string {
  const { payload, encoding } = itemJson(item);
  const fields = Object.entries({
    ID: item.id,
    'Former ID': item.formerId,
    Name: item.name,
    State: item.awaitsCode ? `${item.state}, for newer code` : item.state,
    Version: item.version,
    Attempts: item.attempts,
    Priority: item.priority,
    Tenant: item.tenant,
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
    'Failed step': item.failedStep,
    Retry: item.retryRunsNoStep && `would run no step again: ${retryAdvice}`,
  });
  const isSuspended = item.state === 'sleeping' || item.state === 'delayed';
  const lists = [
    ...listRows('Invoked by:', (item.parents ?? []).map(refText)),
    ...listRows(
      'Unconsumed events:',
      (item.events ?? []).map(({ name }) => name),
    ),
    ...listRows('Waiting for:', isSuspended ? item.steps.flatMap(waitText) : []),
  ];
  const sections = [
    table([
      ...fields.flatMap(([name, value]) => (value === undefined ? [] : [[`${name}:`, `${value}`]])),
      ...lists,
    ]),
    item.steps.length > 0 && stepTable(item.steps),
    item.stack?.split('\n').map(printable).join('\n'),
  ];
  return sections.filter(Boolean).join('\n\n');
}

function listRows(title: string, values: readonly string[]): string[][] {
  const rest = values.length > listedMax ? [`and ${values.length - listedMax} more`] : [];
  return [...values.slice(0, listedMax), ...rest].map((value, at) => [at ? '' : title, value]);
}

/** As `quorate queue show` takes them. */
const refText = ({ queue, id }: { queue: string; id: string }): string => `${queue} ${id}`;
/** As `--from` takes it. */
const labelOf = ({ branch, name }: StepInfo): string => (branch ? `${branch}/${name}` : name);

function waitText(step: StepInfo): string[] {
  const { kind, endedAt, wakeAt, retryAt, child } = step;
  const name = `"${labelOf(step)}"`;
  if (endedAt !== undefined) return [];
  if (child !== undefined) return [`child ${name}: ${refText(child)}`];
  if (retryAt !== undefined) return [`the next attempt of ${name} at ${retryAt.toISOString()}`];
  if (kind !== 'wait' && kind !== 'sleep') return [];
  const until = wakeAt === undefined ? '' : ` until ${wakeAt.toISOString()}`;
  return [`${kind === 'wait' ? 'event' : 'sleep'} ${name}${until}`];
}

function stepTable(steps: readonly StepInfo[]): string {
  return table([
    ['STEP', 'KIND', 'ATTEMPTS', 'INSTANCE', 'STARTED', 'DURATION', 'CHILD', 'RESULT'],
    ...steps.map((step) => {
      const { kind, by = '-', startedAt, endedAt, result, error, child } = step;
      const attempts = step.attempts ?? (endedAt === undefined ? 0 : 1);
      return [
        labelOf(step),
        kind,
        kind === 'step' && child === undefined ? String(attempts) : '-',
        by,
        startedAt.toISOString(),
        endedAt === undefined ? 'pending' : `${endedAt.getTime() - startedAt.getTime()}ms`,
        child === undefined ? '-' : refText(child),
        preview(error === undefined ? JSON.stringify(result) : `failed: ${error}`),
      ];
    }),
  ]);
}

function preview(text = '-'): string {
  return text.length > previewLength ? `${text.slice(0, previewLength)}…` : text;
}
