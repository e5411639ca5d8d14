/** One queue: its metrics, a tab for each state, and the selected item next to the list. */
import { useState } from 'preact/hooks';
import type { QueueSummary } from '../../../src/console/queue-protocol.ts';
import { type ItemState, itemStates } from '../../../src/primitives/queue/lifecycle.ts';
import { Notice } from '../../parts/basics.tsx';
import { Chart } from '../../parts/chart.tsx';
import { Properties } from '../../parts/properties.tsx';
import { useQuery } from '../../state/query.ts';
import { linkTo, route } from '../../state/route.ts';
import { useRates } from '../../state/throughput.ts';
import { durationText, numberText, spanText, words } from '../../words/words.ts';
import { PauseButton } from './actions.tsx';
import { ItemList } from './item-list.tsx';
import { ItemPanel } from './item-panel.tsx';
import { ScheduleList } from './schedule-list.tsx';

export function QueuePage({ name }: { readonly name: string }) {
  const text = words.value;
  const { value: queue, problem } = useQuery<QueueSummary>('queue', { queue: name });
  return (
    <div class="queue">
      {problem !== undefined && <Notice kind="bad">{problem.message}</Notice>}
      {queue?.native === false && <Notice kind="warn">{text.notFinalized}</Notice>}
      {queue !== undefined && <Summary queue={queue} />}
      {queue !== undefined && <Items queue={queue} />}
      {queue?.hasSchedules && <ScheduleList queue={name} />}
    </div>
  );
}

function Summary({ queue }: { readonly queue: QueueSummary }) {
  const text = words.value;
  const { name, counts, totals, oldestAgeMs, native } = queue;
  const { paused, concurrency, groupConcurrency, rateLimit } = queue.settings;
  const rates = useRates(queue);
  const lines = (['completed', 'failed'] as const).map((state) => ({
    name: text.states[state],
    isMain: state === 'completed',
    points: rates.map((rate) => ({ at: rate.atSeconds, value: rate[state] })),
  }));
  const points = limitText(rateLimit?.points);
  return (
    <div class="queue-summary">
      <div class="section">
        <header>
          <h1>
            <a href={linkTo('queues')}>{text.queues}</a> / {name}{' '}
            {paused && <span class="state-badge">{text.paused}</span>}
          </h1>
          <PauseButton queue={queue} />
        </header>
        <Properties
          values={{
            [text.oldest]: counts.waiting === 0 ? '–' : spanText(oldestAgeMs),
            [text.awaitsCode]: queue.awaitingCode && numberText(queue.awaitingCode),
            [text.totalCompleted]: native ? numberText(totals.completed) : undefined,
            [text.totalFailed]: native ? numberText(totals.failed) : undefined,
            [text.concurrency]: limitText(concurrency),
            [text.groupConcurrency]: limitText(groupConcurrency),
            [text.rateLimit]: rateLimit && points && `${points} / ${durationText(rateLimit.perMs)}`,
          }}
        />
      </div>
      {native && <Chart title={text.throughput} unit="/s" lines={lines} />}
    </div>
  );
}

/** Infinity is stored as the largest safe integer. */
function limitText(limit = Number.MAX_SAFE_INTEGER): string | undefined {
  return limit < Number.MAX_SAFE_INTEGER ? numberText(limit) : undefined;
}

function Items({ queue }: { readonly queue: QueueSummary }) {
  const text = words.value;
  const { name, counts, native } = queue;
  const { details } = route.value;
  // Chosen once, so that the tab does not jump when the counts change.
  const [initial] = useState<ItemState>(() =>
    counts.failed > 0 || !native
      ? 'failed'
      : (itemStates.find((each) => counts[each] > 0) ?? 'waiting'),
  );
  const state = itemStates.find((each) => each === details.get('state')) ?? initial;
  const id = details.get('id') || undefined;
  return (
    <>
      <nav class="state-tabs" aria-label={text.items}>
        {itemStates.map((each) => (
          <a
            key={each}
            data-state={each}
            href={linkTo('queues', { queue: name, state: each })}
            aria-current={each === state ? 'page' : undefined}
          >
            {text.states[each]}{' '}
            <strong class={counts[each] === 0 ? 'soft' : ''}>{numberText(counts[each])}</strong>
          </a>
        ))}
      </nav>
      <div class="queue-items">
        <ItemList key={state} queue={queue} state={state} selected={id} />
        {id !== undefined && (
          <ItemPanel
            key={id}
            queue={name}
            id={id}
            backLink={linkTo('queues', { queue: name, state })}
          />
        )}
        {id === undefined && native && counts[state] > 0 && (
          <p class="item-hint">{text.selectItem}</p>
        )}
      </div>
    </>
  );
}
