/** Scheduled jobs with their leader, last run, next run and actions. */
import type { ScheduledJob } from '../../src/console/protocol.ts';
import { ActionButton } from '../parts/action.tsx';
import { Table } from '../parts/table.tsx';
import { mayChangeNamed } from '../state/key-ranges.ts';
import { goTo, linkTo } from '../state/route.ts';
import { call } from '../state/server.ts';
import { timeText, words } from '../words/words.ts';
import { Contenders } from './locks-table.tsx';

export function JobsTable({ jobs }: { readonly jobs: readonly ScheduledJob[] }) {
  const text = words.value;
  const rows = jobs.map((job) => {
    const { lock } = job;
    return {
      key: job.name,
      cells: [
        <span key="name" class="code">
          {job.name}
        </span>,
        <span key="cron">
          <span class="code">{job.cron}</span> <span class="soft">{job.timeZone}</span>
        </span>,
        lock ? <Contenders list={lock.holders} /> : text.unknown,
        lock ? <Contenders list={lock.waiting} /> : text.unknown,
        <Last key="last" job={job} />,
        job.next === undefined ? '–' : timeText(Date.parse(job.next)),
        <JobActions key="actions" name={job.name} />,
      ],
    };
  });
  const titles = [text.name, text.runsAt, text.runBy, text.standby, text.lastRun, text.nextRun];
  const columns = [...titles.map((title) => ({ title })), { title: text.actions, isTools: true }];
  return <Table columns={columns} rows={rows} />;
}

function JobActions({ name }: { readonly name: string }) {
  const text = words.value;
  const runNow = async (isOpen: () => boolean): Promise<void> => {
    await call('run-job', { name });
    if (isOpen()) goTo('locks', { job: name });
  };
  return (
    <>
      <a class="button plain" href={linkTo('locks', { job: name })}>
        {text.history}
      </a>
      {mayChangeNamed('schedule-request', name, '') && (
        <ActionButton
          isPlain
          label={text.runNow}
          title={text.runNowConfirm(name)}
          explanation={text.runNowHint}
          run={runNow}
        />
      )}
      {mayChangeNamed('schedule', name, '') && (
        <ActionButton
          isPlain
          isDangerous
          label={text.delete}
          title={text.deleteConfirm(name)}
          explanation={text.deleteJobHint}
          run={() => call('delete-job', { name })}
        />
      )}
    </>
  );
}

function Last({ job: { running, last } }: { readonly job: ScheduledJob }) {
  const text = words.value;
  if (running !== undefined) return <strong class="leads">{text.runningOn(running.by)}</strong>;
  if (last === undefined) return <>–</>;
  return (
    <>
      {timeText(Date.parse(last.endedAt))}
      {last.error !== undefined && <span class="bad"> {last.error}</span>}
    </>
  );
}
