/** The Queues view: a table of all queues, or the queue that the URL names. */

import type { Paged } from '../../../src/console/protocol.ts';
import type { QueueSummary } from '../../../src/console/queue-protocol.ts';
import { itemStates } from '../../../src/primitives/queue/lifecycle.ts';
import { Section } from '../../parts/basics.tsx';
import { Pages, usePages } from '../../parts/pages.tsx';
import { Table } from '../../parts/table.tsx';
import { goTo, linkTo, route } from '../../state/route.ts';
import { useRates } from '../../state/throughput.ts';
import { numberText, spanText, words } from '../../words/words.ts';
import { PauseButton } from './actions.tsx';
import { QueuePage } from './queue-page.tsx';

export function Queues() {
  const name = route.value.details.get('queue');
  return name ? <QueuePage key={name} name={name} /> : <QueueTable />;
}

function QueueTable() {
  const text = words.value;
  const numbers = [...itemStates.map((state) => text.states[state]), text.throughput, text.oldest];
  const columns = [
    { title: text.queue },
    ...numbers.map((title) => ({ title, isNumber: true })),
    { title: text.actions, isTools: true },
  ];
  return (
    <Section title={text.queues} tools={<GoToQueue />}>
      <Pages pages={usePages<Paged<QueueSummary>>('queues')} empty={text.noQueues}>
        {(queues) => <Table columns={columns} rows={queues.map(rowOf)} />}
      </Pages>
    </Section>
  );
}

/** A queue is listed only after its first push. */
function GoToQueue() {
  const label = words.value.goToQueue;
  const submit = (event: Event): void => {
    event.preventDefault();
    const queue = String(new FormData(event.currentTarget as HTMLFormElement).get('queue')).trim();
    if (queue !== '') goTo('queues', { queue });
  };
  return (
    <form onSubmit={submit}>
      <input class="input" name="queue" autocomplete="off" aria-label={label} placeholder={label} />
    </form>
  );
}

function rowOf(queue: QueueSummary) {
  const { name, counts, oldestAgeMs } = queue;
  return {
    key: name,
    cells: [
      <QueueName key="name" queue={queue} />,
      ...itemStates.map((state) =>
        counts[state] === 0 ? (
          <span key={state} class="soft">
            0
          </span>
        ) : (
          <a
            key={state}
            class="state-badge"
            data-state={state}
            href={linkTo('queues', { queue: name, state })}
          >
            {numberText(counts[state])}
          </a>
        ),
      ),
      <Throughput key="throughput" queue={queue} />,
      counts.waiting === 0 ? '–' : spanText(oldestAgeMs),
      <PauseButton key="pause" queue={queue} isPlain />,
    ],
  };
}

function QueueName({ queue: { name, counts, settings } }: { readonly queue: QueueSummary }) {
  return (
    <>
      <a href={linkTo('queues', { queue: name })}>{name}</a>{' '}
      {settings.paused && <span class="state-badge">{words.value.paused}</span>}
      <div class="state-bar" aria-hidden="true">
        {itemStates
          .filter((state) => counts[state] > 0)
          .map((state) => (
            <i key={state} data-state={state} style={{ flexGrow: counts[state] }} />
          ))}
      </div>
    </>
  );
}

function Throughput({ queue }: { readonly queue: QueueSummary }) {
  const rate = useRates(queue).at(-1);
  return <span>{rate === undefined ? '–' : `${numberText(rate.completed)}/s`}</span>;
}
