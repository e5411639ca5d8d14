/** An item's recorded steps, sleeps and waits as a waterfall, and the links to its parents and children. */
import type {
  CrashDetails,
  ItemDetails,
  ItemRef,
  StepDetails,
} from '../../../src/console/queue-protocol.ts';
import { Notice } from '../../parts/basics.tsx';
import { linkTo } from '../../state/route.ts';
import { durationText, timeText, words } from '../../words/words.ts';

const waitsShownMax = 10;

type Row = Pick<StepDetails, 'kind' | 'name' | 'startedMs' | 'attempts'> & Partial<StepDetails>;

export function ItemLink({ item: { queue, id } }: { readonly item: ItemRef }) {
  return <a href={linkTo('queues', { queue, id })}>{`${queue} / ${id}`}</a>;
}

export const titleOf = ({ branch, name }: Pick<StepDetails, 'branch' | 'name'>): string =>
  branch === undefined ? name : `${branch} › ${name}`;

/** Until its worker reports it, a step's first attempt is known only by the step before it. */
export function CurrentStep({ item }: { readonly item: ItemDetails }) {
  const text = words.value;
  const { state, steps, runningSteps, resumedMs = 0, nowMs } = item;
  if (state !== 'running') return null;
  const { items, total } = runningSteps;
  const names = items.map(titleOf).join(', ') + (total > items.length ? ', …' : '');
  if (total > 0) return <Notice>{text.runningStep(names)}</Notice>;
  if (steps.length === 0) return null;
  const last = steps.reduce((a, b) => ((b.endedMs ?? 0) >= (a.endedMs ?? 0) ? b : a));
  if (last.endedMs === undefined) return null;
  const tookMs = nowMs - Math.max(last.endedMs, resumedMs);
  return <Notice>{text.runningAfter(titleOf(last), durationText(tookMs))}</Notice>;
}

/** What must happen before a suspended run goes on. */
export function Waits({ item: { state, steps } }: { readonly item: ItemDetails }) {
  const text = words.value;
  const waits = steps.filter(
    ({ kind, endedMs, wakeMs, child }) =>
      endedMs === undefined && (kind === 'wait' || child || wakeMs),
  );
  if ((state !== 'sleeping' && state !== 'delayed') || waits.length === 0) return null;
  return (
    <>
      <h3>{text.waitingFor}</h3>
      <ul class="item-links" aria-label={text.waitingFor}>
        {waits.slice(0, waitsShownMax).map((step, at) => {
          const { kind, child, wakeMs } = step;
          const what = kind === 'wait' || kind === 'sleep' ? kind : child ? 'child' : 'retry';
          return (
            <li key={at}>
              {text.waitKinds[what](titleOf(step))} {child && <ItemLink item={child} />}
              {wakeMs && <span class="soft">{text.until(timeText(wakeMs))}</span>}
            </li>
          );
        })}
        {waits.length > waitsShownMax && (
          <li class="soft">{text.andMore(String(waits.length - waitsShownMax))}</li>
        )}
      </ul>
    </>
  );
}

export function StepTimeline({
  item: { steps: recorded, crashes, omittedSteps, finishedMs, nowMs },
}: {
  readonly item: ItemDetails;
}) {
  const text = words.value;
  const steps = withCrashes(recorded, crashes);
  const endOf = ({ endedMs, wakeMs = nowMs }: Row): number =>
    endedMs ?? Math.min(wakeMs, finishedMs ?? nowMs);
  const firstMs = Math.min(...steps.map(({ startedMs }) => startedMs));
  const spanMs = Math.max(1, Math.max(...steps.map(endOf)) - firstMs);
  const percent = (ms: number): string => `${(100 * ms) / spanMs}%`;
  return (
    <>
      <h3>{text.steps}</h3>
      {omittedSteps > 0 && <p class="soft">{text.stepsOmitted(omittedSteps)}</p>}
      <ol class="steps" aria-label={text.steps}>
        {steps.map((step, at) => (
          <li key={at} data-state={stateOf(step)}>
            <span>
              {step.branch !== undefined && <span class="soft">{`${step.branch} › `}</span>}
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
            {step.child && (
              <code>
                <ItemLink item={step.child} />
              </code>
            )}
            {(step.error ?? step.result) && <code class="soft">{step.error ?? step.result}</code>}
          </li>
        ))}
      </ol>
    </>
  );
}

/** Each crash becomes a row, before the first step that ended after it. */
function withCrashes(steps: readonly StepDetails[], crashes: readonly CrashDetails[]): Row[] {
  const rows: Row[] = [...steps];
  for (const crash of crashes) {
    const at = rows.findIndex(({ endedMs = Infinity }) => endedMs >= crash.endedMs);
    rows.splice(at < 0 ? rows.length : at, 0, {
      ...crash,
      kind: 'step',
      name: words.value.crashed,
      attempts: 0,
      error: words.value.crashCause,
    });
  }
  return rows;
}

function stateOf({ kind, error, endedMs, result, hasLost, isRunning }: Row): string {
  if (isRunning) return 'running';
  if (hasLost && result === undefined) return 'cancelled';
  if (error !== undefined) return endedMs === undefined ? 'delayed' : 'failed';
  return kind !== 'sleep' && kind !== 'wait' && endedMs !== undefined ? 'completed' : 'sleeping';
}

function noteOf(step: Row): string {
  const text = words.value;
  const { kind, by, endedMs, wakeMs, result, attempts, winner, hasLost } = step;
  const notes = [
    kind === 'step' ? by !== undefined && text.onInstance(by) : text.stepKinds[kind],
    attempts > 1 && text.attemptCount(attempts),
    winner !== undefined && text.wonBy(winner),
    endedMs === undefined && wakeMs !== undefined && text.until(timeText(wakeMs)),
    hasLost
      ? text.lostRace
      : kind === 'wait' && endedMs !== undefined && result === undefined && text.timedOut,
  ];
  return notes.filter(Boolean).join(', ');
}
