/** One queue: its metrics, a tab for each state, and the selected item next to the list. */
import { useState } from 'preact/hooks';
import type { Paged } from '../../../src/console/protocol.ts';
import type { QueueSummary, TenantSummary } from '../../../src/console/queue-protocol.ts';
import { type ItemState, itemStates } from '../../../src/primitives/queue/lifecycle.ts';
import { DialogButton } from '../../parts/action.tsx';
import { Notice } from '../../parts/basics.tsx';
import { Chart } from '../../parts/chart.tsx';
import { Properties } from '../../parts/properties.tsx';
import { QueryProblem } from '../../parts/query-problem.tsx';
import { type SearchFields, searchFieldsIn, useSearch } from '../../state/item-search.ts';
import { useQuery } from '../../state/query.ts';
import { linkTo, route } from '../../state/route.ts';
import { useRates } from '../../state/throughput.ts';
import { durationText, numberText, spanText, words } from '../../words/words.ts';
import { mayChangeQueue, PauseButton } from './actions.tsx';
import { ItemList } from './item-list.tsx';
import { ItemPanel } from './item-panel.tsx';
import { SearchForm, SearchResults } from './item-search.tsx';
import { PushItem } from './push-item.tsx';
import { ScheduleList } from './schedule-list.tsx';
import { TenantList } from './tenant-list.tsx';

export function QueuePage({ name }: { readonly name: string }) {
  const text = words.value;
  const { value: queue, problem } = useQuery<QueueSummary>('queue', { queue: name });
  const tenant = route.value.details.get('tenant') || undefined;
  // A store that is not finalized forgets a queue as soon as it is empty.
  if (queue?.native && !queue.exists)
    return (
      <Notice kind="warn">
        <span>{text.noSuchQueue(name)}</span>
        <NewItem queue={queue} />
        <a href={linkTo('queues')}>{text.queues}</a>
      </Notice>
    );
  return (
    <div class="queue">
      <QueryProblem problem={problem} />
      {queue?.native === false && <Notice kind="warn">{text.notFinalized}</Notice>}
      {queue !== undefined && <Summary queue={queue} />}
      {queue !== undefined && tenant !== undefined && (
        <TenantItems key={tenant} queue={queue} tenant={tenant} />
      )}
      {queue !== undefined && tenant === undefined && <Items queue={queue} />}
      {queue?.heldTenants !== undefined && tenant === undefined && (
        <TenantList queue={name} only={undefined} />
      )}
      {queue?.hasSchedules && <ScheduleList queue={name} />}
    </div>
  );
}

function NewItem({ queue: { name, native, heldTenants } }: { readonly queue: QueueSummary }) {
  if (!native || !mayChangeQueue(name)) return null;
  return (
    <DialogButton label={words.value.newItem}>
      <PushItem queue={name} hasTenants={heldTenants !== undefined} />
    </DialogButton>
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
          <div class="tools">
            <NewItem queue={queue} />
            <PauseButton queue={queue} />
          </div>
        </header>
        <Properties
          values={{
            [text.oldest]: counts.waiting === 0 ? '–' : spanText(oldestAgeMs),
            [text.awaitsCode]: queue.awaitingCode && numberText(queue.awaitingCode),
            [text.tenants.held]: queue.heldTenants ? numberText(queue.heldTenants) : undefined,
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

/** One tenant, and only its items. */
function TenantItems({ queue, tenant }: { readonly queue: QueueSummary; readonly tenant: string }) {
  const { value } = useQuery<Paged<TenantSummary>>('queue-tenants', { queue: queue.name, tenant });
  return (
    <>
      <TenantList queue={queue.name} only={tenant} />
      {value && <Items queue={{ ...queue, counts: value.items[0]!.counts }} tenant={tenant} />}
    </>
  );
}

function Items({ queue, tenant }: { readonly queue: QueueSummary; readonly tenant?: string }) {
  const text = words.value;
  const { name, counts, native } = queue;
  const { details } = route.value;
  // Without a state in the URL, the tab follows the open item, and not the counts.
  const [initial, setInitial] = useState<ItemState>(() =>
    counts.failed > 0 || !native
      ? 'failed'
      : (itemStates.find((each) => counts[each] > 0) ?? 'waiting'),
  );
  const state = itemStates.find((each) => each === details.get('state')) ?? initial;
  const id = details.get('id') || undefined;
  const { search: ofQueue, setSearch, submit } = useSearch(queue);
  const search = tenant === undefined ? ofQueue : undefined;
  const place = { queue: name, ...(tenant && { tenant }) };
  const searchFor = (fields: SearchFields) =>
    submit(fields, { ...place, state, ...(id && { id }) });
  return (
    <>
      <nav class="state-tabs" aria-label={text.items}>
        {itemStates.map((each) => (
          <a
            key={each}
            data-state={each}
            href={linkTo('queues', { ...place, state: each })}
            aria-current={each === state && !search ? 'page' : undefined}
          >
            {text.states[each]}{' '}
            <strong class={counts[each] === 0 ? 'soft' : ''}>{numberText(counts[each])}</strong>
          </a>
        ))}
      </nav>
      {native && !tenant && <SearchForm start={searchFor} />}
      <div class="queue-items">
        <section class="section item-list" aria-label={text.items}>
          {search ? (
            <SearchResults
              queue={name}
              search={search}
              setSearch={setSearch}
              close={() => searchFor({})}
            />
          ) : (
            <ItemList key={state} queue={queue} state={state} tenant={tenant} />
          )}
        </section>
        {id !== undefined && (
          <ItemPanel
            key={id}
            queue={name}
            id={id}
            onOpened={setInitial}
            backLink={linkTo('queues', { ...place, state, ...searchFieldsIn() })}
          />
        )}
        {id === undefined && native && counts[state] > 0 && (
          <p class="item-hint">{text.selectItem}</p>
        )}
      </div>
    </>
  );
}
