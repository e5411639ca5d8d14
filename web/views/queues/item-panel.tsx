/** The details of one item. Application data is always rendered as text. */
import type { ItemDetails } from '../../../src/console/queue-protocol.ts';
import { Notice } from '../../parts/basics.tsx';
import { Properties } from '../../parts/properties.tsx';
import { useQuery } from '../../state/query.ts';
import { shownAs } from '../../state/value-forms.ts';
import { timeText, words } from '../../words/words.ts';
import { ItemActions } from './actions.tsx';
import { RepairActions } from './repair.tsx';
import { ItemLink, StepTimeline, Waits } from './step-timeline.tsx';

interface ItemPanelProps {
  readonly queue: string;
  readonly id: string;
  readonly backLink: string;
}

export function ItemPanel({ queue, id, backLink }: ItemPanelProps) {
  const text = words.value;
  const { value: item, problem } = useQuery<ItemDetails | null>('queue-item', { queue, id });
  return (
    <section class="section item-panel" aria-label={id}>
      <header>
        <h2>
          {id}{' '}
          {item && (
            <span class="state-badge" data-state={item.state}>
              {text.states[item.state]}
            </span>
          )}
        </h2>
        <div class="tools">
          {item && (
            <ItemActions
              queue={queue}
              state={item.state}
              id={id}
              runsNoStep={item.retryRunsNoStep}
            />
          )}
          {item && <RepairActions queue={queue} item={item} />}
          <a class="button plain" href={backLink}>
            {text.close}
          </a>
        </div>
      </header>
      {problem !== undefined && <Notice kind="bad">{problem.message}</Notice>}
      {item === null && <p class="empty">{text.itemGone}</p>}
      {item && <Details item={item} />}
    </section>
  );
}

function Details({ item }: { readonly item: ItemDetails }) {
  const text = words.value;
  const { error, stack = '' } = item;
  return (
    <>
      <Properties
        values={{
          [text.formerId]: item.formerId,
          [text.itemName]: item.name,
          [text.codeVersion]: item.version,
          [text.attempts]: item.attempts,
          [text.failedStep]: item.failedStep,
          [text.storedEvents]: item.events.join(', ') || undefined,
          [text.priority]: item.priority || undefined,
          [text.group]: item.group,
          [text.instance]: item.by,
          [text.added]: item.pushedMs && timeText(item.pushedMs),
          [text.started]: item.startedMs && timeText(item.startedMs),
          [text.finished]: item.finishedMs && timeText(item.finishedMs),
          [text.due]: item.dueMs && timeText(item.dueMs),
        }}
      />
      {item.retryRunsNoStep && <Notice kind="warn">{text.retryRunsNoStep}</Notice>}
      {item.parents.length > 0 && (
        <>
          <h3>{text.parents}</h3>
          <ul class="item-links" aria-label={text.parents}>
            {item.parents.map((parent, at) => (
              <li key={at}>
                <ItemLink item={parent} />
              </li>
            ))}
          </ul>
        </>
      )}
      <Waits item={item} />
      {item.steps.length + item.crashes.length > 0 && <StepTimeline item={item} />}
      {error !== undefined && (
        <>
          <h3>{text.lastError}</h3>
          <pre class="shown trace">{stack.includes(error) ? stack : `${error}\n${stack}`}</pre>
        </>
      )}
      <Data title={text.progress} value={item.progress || undefined} />
      <Data
        title={item.encoding === 'base64' ? `${text.payload} (base64)` : text.payload}
        value={item.payload}
      />
      {item.truncated && <p class="soft">{text.payloadTruncated}</p>}
      <Data title={text.result} value={item.result || undefined} />
    </>
  );
}

function Data({ title, value }: { readonly title: string; readonly value: string | undefined }) {
  if (value === undefined) return null;
  return (
    <>
      <h3>{title}</h3>
      <pre class="shown">{shownAs(new TextEncoder().encode(value), 'json')}</pre>
    </>
  );
}
