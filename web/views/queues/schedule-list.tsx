/** The stored schedules of a queue, with a search by id and buttons to pause, resume and delete each. */
import type { Paged } from '../../../src/console/protocol.ts';
import type { ScheduleSummary } from '../../../src/console/queue-protocol.ts';
import { ActionButton } from '../../parts/action.tsx';
import { useFilterField } from '../../parts/inputs.tsx';
import { Pages, usePages } from '../../parts/pages.tsx';
import { Table } from '../../parts/table.tsx';
import { mayChangeNamed } from '../../state/key-ranges.ts';
import { linkTo } from '../../state/route.ts';
import { call } from '../../state/server.ts';
import { durationText, numberText, timeText, words } from '../../words/words.ts';

export function ScheduleList({ queue }: { readonly queue: string }) {
  const text = words.value;
  const { title, find, empty, lastItem, skipped } = text.storedSchedules;
  const [prefix, field] = useFilterField(find, 'schedules');
  const pages = usePages<Paged<ScheduleSummary>>('queue-schedules', { queue, prefix });
  const columns = [
    ...[text.name, text.payload, text.runsAt, text.nextRun, lastItem].map((title) => ({ title })),
    { title: skipped, isNumber: true },
    { title: text.actions, isTools: true },
  ];
  return (
    <section class="section" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {field}
      </header>
      <Pages pages={pages} empty={empty}>
        {(items) => <Table columns={columns} rows={items.map((each) => rowOf(queue, each))} />}
      </Pages>
    </section>
  );
}

function rowOf(queue: string, schedule: ScheduleSummary) {
  const text = words.value;
  const { id, payload, cron, timeZone, everyMs, paused, nextMs, lastItemId, skipped } = schedule;
  const { every, ended, hint } = text.storedSchedules;
  const { hasEnded, encoding, stamp: seen } = schedule;
  const toggles = hasEnded ? [] : ([paused ? 'resume' : 'pause'] as const);
  const actions = mayChangeNamed('stored-schedule', queue) ? [...toggles, 'delete' as const] : [];
  const labels = { ...text.queueAction, delete: text.delete };
  const withoutNext = hasEnded ? ended : text.paused;
  const shownPayload = (
    <code class="payload">{encoding === 'base64' ? `${payload} (base64)` : payload}</code>
  );
  const cells = [
    <span key="id" class="code">
      {id}
    </span>,
    shownPayload,
    everyMs === undefined ? `${cron} (${timeZone})` : every(durationText(everyMs)),
    nextMs === undefined ? withoutNext : timeText(nextMs),
    lastItemId === undefined ? (
      '–'
    ) : (
      <a class="code" href={linkTo('queues', { queue, id: lastItemId })}>
        {lastItemId}
      </a>
    ),
    numberText(skipped),
    actions.map((action) => (
      <ActionButton
        key={action}
        isPlain
        isDangerous={action === 'delete'}
        label={labels[action]}
        title={text.actionConfirm(labels[action], id)}
        explanation={hint[action]}
        run={() => call('change-schedule', { queue, id, seen, action })}
      >
        {shownPayload}
      </ActionButton>
    )),
  ];
  return { key: id, cells };
}
