/**
 * Jobs as figures for Prometheus, read when somebody asks. Names and labels are part of the interface.
 */
import { Gauge, Registry } from '../member/monitoring/prometheus.ts';
import type { Job } from './schedules/jobs.ts';

type Labels = Record<string, string>;
type Figure = (job: Job) => readonly [labels: Labels, value: number] | undefined;

const seconds = (time: string): number => Date.parse(time) / 1000;

const figures: Readonly<Record<string, readonly [help: string, labels: string[], Figure]>> = {
  running: [
    'Always 1; which instance is at a run of the job.',
    ['instance'],
    ({ running }) => running && [{ instance: running.by }, 1],
  ],
  last_run_timestamp_seconds: [
    'When the last run ended, and which instance ran it.',
    ['instance'],
    ({ last }) => last && [{ instance: last.by }, seconds(last.endedAt)],
  ],
  last_run_failed: [
    'Whether the last run was given up.',
    [],
    ({ last }) => last && [{}, last.error === undefined ? 0 : 1],
  ],
  next_run_timestamp_seconds: [
    'The time that comes next; one that has long passed was missed by all instances.',
    [],
    ({ next }) => (next === undefined ? undefined : [{}, seconds(next)]),
  ],
};

/** @param jobs asked once for all figures that are wanted at a time; fails never */
export function jobRegistry(jobs: () => Promise<readonly Job[]>): Registry {
  const registry = new Registry();
  let asked: Promise<readonly Job[]> | undefined;
  const ask = (): Promise<readonly Job[]> => {
    asked ??= jobs().finally(() => {
      asked = undefined;
    });
    return asked;
  };
  for (const [name, [help, labels, figure]] of Object.entries(figures)) {
    new Gauge({
      name: `quorate_job_${name}`,
      help,
      labelNames: ['job', ...labels],
      registers: [registry],
      async collect() {
        const found = await ask();
        this.reset();
        for (const job of found) {
          const [more, value] = figure(job) ?? [];
          if (value !== undefined) this.set({ job: job.name, ...more }, value);
        }
      },
    });
  }
  return registry;
}
