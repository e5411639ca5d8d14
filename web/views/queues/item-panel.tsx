/** The details of one item. Application data is always rendered as text. */
import { useEffect, useState } from 'preact/hooks';
import type { ItemDetails } from '../../../src/console/queue-protocol.ts';
import type { ItemState } from '../../../src/primitives/queue/lifecycle.ts';
import { DialogButton } from '../../parts/action.tsx';
import { Notice } from '../../parts/basics.tsx';
import { Omitted } from '../../parts/pages.tsx';
import { Properties } from '../../parts/properties.tsx';
import { QueryProblem } from '../../parts/query-problem.tsx';
import { useQuery } from '../../state/query.ts';
import { shownAs } from '../../state/value-forms.ts';
import { timeText, words } from '../../words/words.ts';
import { ItemActions, mayChangeQueue } from './actions.tsx';
import { ItemOutput } from './item-output.tsx';
import { PushItem } from './push-item.tsx';
import { RepairActions } from './repair.tsx';
import { CurrentStep, ItemLink, StepTimeline, Waits } from './step-timeline.tsx';

interface ItemPanelProps {
  readonly queue: string;
  readonly id: string;
  readonly backLink: string;
  /** Gets the state that the item had when it was first loaded. */
  readonly onOpened: (state: ItemState) => void;
}

export function ItemPanel({ queue, id, backLink, onOpened }: ItemPanelProps) {
  const text = words.value;
  const [whole, setWhole] = useState(false);
  const { value: item, problem } = useQuery<ItemDetails | null>('queue-item', { queue, id, whole });
  useEffect(() => {
    if (item) onOpened(item.state);
  }, [Boolean(item)]);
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
        <a class="button plain" href={backLink}>
          {text.close}
        </a>
      </header>
      <div class="tools">
        {item && <ItemActions queue={queue} item={item} />}
        {item && mayChangeQueue(queue) && <RepairActions queue={queue} item={item} />}
        {item?.payload !== undefined && !item.truncated && mayChangeQueue(queue) && (
          <DialogButton label={text.pushCopy}>
            <PushItem queue={queue} original={item} />
          </DialogButton>
        )}
      </div>
      <QueryProblem problem={problem} />
      {item?.truncated && (
        <Notice>
          <span>{text.payloadTruncated}</span>
          <button type="button" class="button" onClick={() => setWhole(true)}>
            {text.showAll}
          </button>
        </Notice>
      )}
      {item === null && <p class="empty">{text.itemGone}</p>}
      {item && <Details item={item} />}
      {item !== undefined && <ItemOutput queue={queue} id={id} state={item?.state} />}
    </section>
  );
}

function Details({ item }: { readonly item: ItemDetails }) {
  const text = words.value;
  const { error, stack = '', events } = item;
  const moreEvents = events.total - events.items.length;
  return (
    <>
      <Properties
        values={{
          [text.formerId]: item.formerId,
          [text.itemName]: item.name,
          [text.codeVersion]: item.version,
          [text.attempts]: item.attempts,
          [text.failedStep]: item.failedStep,
          [text.storedEvents]:
            [...events.items, ...(moreEvents > 0 ? [text.andMore(String(moreEvents))] : [])].join(
              ', ',
            ) || undefined,
          [text.priority]: item.priority || undefined,
          [text.tenant]: item.tenant,
          [text.group]: item.group,
          [text.instance]: item.by,
          [text.added]: item.pushedMs && timeText(item.pushedMs),
          [text.started]: item.startedMs && timeText(item.startedMs),
          [text.finished]: item.finishedMs && timeText(item.finishedMs),
          [text.due]: item.dueMs && timeText(item.dueMs),
        }}
      />
      {item.retryRunsNoStep && <Notice kind="warn">{text.retryRunsNoStep}</Notice>}
      {item.parents.total > 0 && (
        <>
          <h3>{text.parents}</h3>
          <ul class="item-links" aria-label={text.parents}>
            {item.parents.items.map((parent, at) => (
              <li key={at}>
                <ItemLink item={parent} />
              </li>
            ))}
            <Omitted list={item.parents} />
          </ul>
        </>
      )}
      <CurrentStep item={item} />
      <Waits item={item} />
      {error !== undefined && (
        <>
          <h3>{text.lastError}</h3>
          <pre class="shown trace">
            {causesFirst(stack.includes(error) ? stack : `${error}\n${stack}`)}
          </pre>
        </>
      )}
      {item.steps.length + item.crashes.length > 0 && <StepTimeline item={item} />}
      <Data title={text.progress} value={item.progress || undefined} />
      <Data
        title={item.encoding === 'base64' ? `${text.payload} (base64)` : text.payload}
        value={item.payload}
      />
      <Data title={text.result} value={item.result || undefined} />
    </>
  );
}

/** The causes follow the frames, where they would be out of sight. */
function causesFirst(stack: string): string {
  const { frames = [], others = [] } = Object.groupBy(stack.split('\n'), (line) =>
    /^ +at /.test(line) ? 'frames' : 'others',
  );
  return [...others, ...frames].join('\n');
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
