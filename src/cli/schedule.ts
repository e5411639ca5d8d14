/** `quorate schedule`: lists, runs and deletes the scheduled jobs of a store. */
import type { Job, RunRecord } from '../store/schedules/jobs.ts';
import { asOperator, operatorUsage } from './operator-access.ts';
import { runSubcommand, type Subcommand, usageError } from './subcommands.ts';
import { table } from './table.ts';

export const scheduleUsage = `quorate schedule [list]          list scheduled jobs
quorate schedule history NAME    list a job's last 100 runs, newest first
quorate schedule run NAME        request an extra run now
quorate schedule delete NAME     delete a job that no instance schedules

${operatorUsage}

  Examples: quorate schedule history nightly-report --json
            quorate schedule run nightly-report --member 10.0.0.1:7001 --secret-file secret`;

/** Runs the command. Throws `invalid-config` for invalid arguments, and the store's errors. */
export function scheduleCommand(args: readonly string[]): Promise<number> {
  return asOperator(args, {}, ({ store }, given) => {
    const onJob = (run: Subcommand['run']): Subcommand => ({
      operands: ['NAME'],
      async run(name) {
        if ((await store.jobs()).some((job) => job.name === name)) return run(name);
        throw usageError(`there is no job "${name}": \`quorate schedule\` lists them`);
      },
    });
    return runSubcommand('schedule', given, {
      list: {
        operands: [],
        async run() {
          const jobs = await store.jobs();
          return { json: jobs, text: jobTable(jobs) };
        },
      },
      history: onJob(async (name) => {
        const runs = await store.scheduleHistory(name);
        return { json: runs, text: runTable(runs) };
      }),
      run: onJob(async (name) => {
        await store.runSchedule(name);
        return { json: { requested: true }, text: 'Run requested.' };
      }),
      delete: onJob(async (name) => {
        await store.deleteSchedule(name);
        return { json: { deleted: true }, text: 'Job deleted.' };
      }),
    });
  });
}

function jobTable(jobs: readonly Job[]): string {
  if (jobs.length === 0) return 'No scheduled jobs.';
  return table([
    ['JOB', 'SCHEDULE', 'NEXT RUN', 'RUNNING ON', 'LAST RUN', 'ERROR'],
    ...jobs.map(({ name, cron, timeZone, next = '-', running, last }) => [
      name,
      `${cron} (${timeZone})`,
      next,
      running?.by ?? '-',
      last?.endedAt ?? '-',
      last?.error ?? '-',
    ]),
  ]);
}

function runTable(runs: readonly RunRecord[]): string {
  if (runs.length === 0) return 'No runs yet.';
  return table([
    ['TIME', 'TRIGGER', 'INSTANCE', 'ATTEMPTS', 'DURATION', 'ERROR'],
    ...runs.map(({ time, manual, by, attempts, startedAt, endedAt, error = '-' }) => [
      time,
      manual ? 'manual' : 'schedule',
      by,
      String(attempts),
      `${Date.parse(endedAt) - Date.parse(startedAt)}ms`,
      error,
    ]),
  ]);
}
