/** The stored schedules of a queue, with a search by id and a button to pause or resume each. */
import { useState } from 'preact/hooks';
import type { ScheduleSummary } from '../../../src/console/queue-protocol.ts';
import { ActionButton } from '../../parts/action.tsx';
import { Pages } from '../../parts/pages.tsx';
import { Table } from '../../parts/table.tsx';
import { linkTo } from '../../state/route.ts';
import { call } from '../../state/server.ts';
import { durationText, numberText, timeText, words } from '../../words/words.ts';

export function ScheduleList({ queue }: { readonly queue: string }) {
  const text = words.value;
  const { title, find, empty, lastItem, skipped } = text.storedSchedules;
  const [prefix, setPrefix] = useState('');
  const columns = [
    ...[text.name, text.runsAt, text.nextRun, lastItem].map((title) => ({ title })),
    { title: skipped, isNumber: true },
    { title: text.actions, isTools: true },
  ];
  return (
    <section class="section" aria-label={title}>
      <header>
        <h2>{title}</h2>
        <input
          class="input"
          type="search"
          autocomplete="off"
          aria-label={find}
          placeholder={find}
          onInput={(event) => setPrefix(event.currentTarget.value)}
        />
      </header>
      <Pages<ScheduleSummary>
        key={prefix}
        call="queue-schedules"
        fields={{ queue, prefix }}
        empty={empty}
      >
        {(items) => <Table columns={columns} rows={items.map((each) => rowOf(queue, each))} />}
      </Pages>
    </section>
  );
}

function rowOf(queue: string, schedule: ScheduleSummary) {
  const text = words.value;
  const { id, payload, cron, timeZone, everyMs, paused, nextMs, lastItemId, skipped } = schedule;
  const { every, ended, hint } = text.storedSchedules;
  const action = paused ? 'resume' : 'pause';
  const withoutNext = paused ? text.paused : ended;
  const cells = [
    <span key="id" class="code" title={payload}>
      {id}
    </span>,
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
    <ActionButton
      key="action"
      isPlain
      label={text.queueAction[action]}
      title={text.actionConfirm(text.queueAction[action], id)}
      explanation={hint[action]}
      run={() => call('change-schedule', { queue, id, action })}
    />,
  ];
  return { key: id, cells };
}
