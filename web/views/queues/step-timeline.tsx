/** An item's recorded steps, sleeps and waits as a waterfall. */
import type { ItemDetails, StepDetails } from '../../../src/console/queue-protocol.ts';
import { durationText, timeText, words } from '../../words/words.ts';

export function StepTimeline({
  item: { steps, finishedMs, nowMs },
}: {
  readonly item: ItemDetails;
}) {
  const text = words.value;
  const endOf = ({ endedMs, wakeMs = nowMs }: StepDetails): number =>
    endedMs ?? Math.min(wakeMs, finishedMs ?? nowMs);
  const firstMs = Math.min(...steps.map(({ startedMs }) => startedMs));
  const spanMs = Math.max(1, Math.max(...steps.map(endOf)) - firstMs);
  const percent = (ms: number): string => `${(100 * ms) / spanMs}%`;
  return (
    <>
      <h3>{text.steps}</h3>
      <ol class="steps" aria-label={text.steps}>
        {steps.map((step, at) => (
          <li key={at} data-state={stateOf(step)}>
            <span>
              {step.name} <span class="soft small">{noteOf(step)}</span>
            </span>
            <span class="step-track" title={timeText(step.startedMs)}>
              <i
                class={step.endedMs === undefined ? 'pending' : ''}
                style={{
                  left: percent(step.startedMs - firstMs),
                  width: percent(endOf(step) - step.startedMs),
                }}
              />
            </span>
            <span class="soft small">{durationText(endOf(step) - step.startedMs)}</span>
            {(step.error ?? step.result) && <code class="soft">{step.error ?? step.result}</code>}
          </li>
        ))}
      </ol>
    </>
  );
}

function stateOf({ kind, error, endedMs }: StepDetails): string {
  if (error !== undefined) return endedMs === undefined ? 'delayed' : 'failed';
  return kind === 'step' && endedMs !== undefined ? 'completed' : 'sleeping';
}

function noteOf({ kind, by, endedMs, wakeMs, result }: StepDetails): string {
  const text = words.value;
  if (kind === 'step') return by === undefined ? '' : text.onInstance(by);
  const label = text.stepKinds[kind];
  if (endedMs === undefined)
    return wakeMs === undefined ? label : `${label}, ${text.until(timeText(wakeMs))}`;
  return kind === 'wait' && result === undefined ? `${label}, ${text.timedOut}` : label;
}
