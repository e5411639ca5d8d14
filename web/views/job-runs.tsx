/** The run history of one scheduled job. */
import { useEffect, useRef } from 'preact/hooks';
import type { JobHistory } from '../../src/console/protocol.ts';
import { Notice, Section } from '../parts/basics.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { Table } from '../parts/table.tsx';
import { useQuery } from '../state/query.ts';
import { linkTo } from '../state/route.ts';
import { durationText, timeText, words } from '../words/words.ts';

export function JobRuns({ name }: { readonly name: string }) {
  const text = words.value;
  const { value, problem } = useQuery<JobHistory>('job-history', { name });
  const closeLink = useRef<HTMLAnchorElement>(null);
  // Focusing the link scrolls this section into view, below a possibly long list of jobs.
  useEffect(() => closeLink.current?.focus(), []);
  const titles = [
    text.time,
    text.trigger,
    text.instance,
    text.attempts,
    text.duration,
    text.result,
  ];
  const rows = (value?.runs ?? []).map((run) => ({
    key: `${run.time} ${run.startedAt}`,
    cells: [
      timeText(Date.parse(run.time)),
      text.triggers[run.manual ? 'manual' : 'schedule'],
      run.by,
      run.attempts,
      durationText(Date.parse(run.endedAt) - Date.parse(run.startedAt)),
      run.error === undefined ? (
        text.states.completed
      ) : (
        <details>
          <summary class="bad">{run.error}</summary>
          <pre class="shown trace">{run.stack ?? run.error}</pre>
        </details>
      ),
    ],
  }));
  return (
    <Section
      title={text.runsOf(name)}
      tools={
        <a ref={closeLink} class="button" href={linkTo('locks')}>
          {text.close}
        </a>
      }
    >
      <QueryProblem problem={problem} />
      {value?.requested && <Notice>{text.runRequested}</Notice>}
      {value?.running && <Notice>{text.runInProgress(value.running.by)}</Notice>}
      {value?.runs.length === 0 && !value.running && !value.requested && (
        <p class="empty">{text.noRuns}</p>
      )}
      {rows.length > 0 && <Table columns={titles.map((title) => ({ title }))} rows={rows} />}
    </Section>
  );
}
