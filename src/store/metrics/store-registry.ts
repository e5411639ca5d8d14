/** Prometheus metrics of schedules and queues, read on each scrape. Names and labels are public. */
import { Counter, Gauge, type Registry } from '../../member/monitoring/prometheus.ts';
import { nextSlice } from '../../ports/sleep.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { LiveRegistry } from '../backends/live-registry.ts';
import { addMachineMetrics } from '../machines/metrics.ts';
import { allQueues } from '../queues/item-info.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions } from '../runtime/options.ts';
import { type Job, jobsOf } from '../schedules/jobs.ts';
import { ScheduleTable, scheduledQueues } from '../stored-schedules/table.ts';
import { addLocalMetrics } from './local-metrics.ts';
import { slicedRegistry } from './sliced-registry.ts';

type Sample = readonly [labels: Record<string, string>, value: number];
type Add<Subject> = (
  name: string,
  help: string,
  labels: string[],
  samples: (of: Subject) => Sample[],
) => void;

/** The timeout for reading metrics, well below Prometheus's default scrape timeout of 10 s. */
const scrapeMsMax = 3_000;
const seconds = (time: string): number => Date.parse(time) / 1000;
const subjectsPerTurn = 100;

export function storeRegistry(core: Core): Registry {
  const registry = slicedRegistry(() => nextSlice(core.clock));
  LiveRegistry.follow(core.client.backend.metricsRegistry, (metrics) => {
    for (const metric of metrics) registry.registerMetric(metric);
  });

  addSchedules(source(core, registry, (options) => jobsOf(core, options)));

  const ofQueues = source(core, registry, (options) => allQueues(core, options));
  const byState = (queue: string, counts: object): Sample[] =>
    Object.entries(counts).map(([state, count]) => [{ queue, state }, count]);
  ofQueues('queue_items', 'Retained items by state.', ['queue', 'state'], ({ name, counts }) =>
    byState(name, counts),
  );
  ofQueues(
    'queue_finished_total',
    'Items that reached a final state.',
    ['queue', 'state'],
    ({ name, totals }) => byState(name, totals),
  );
  ofQueues(
    'queue_oldest_age_seconds',
    'How long the oldest waiting item has been due, leaving out held tenants and groups.',
    ['queue'],
    ({ name, oldestAgeMs }) => [[{ queue: name }, oldestAgeMs / 1000]],
  );
  ofQueues(
    'queue_items_awaiting_code',
    'Items that wait for a worker with a higher version, or with a patch.',
    ['queue'],
    ({ name, awaitingCode = 0 }) => [[{ queue: name }, awaitingCode]],
  );
  ofQueues(
    'queue_held_tenants',
    'Tenants that are paused, or whose limits hold their waiting items.',
    ['queue'],
    ({ name, heldTenants }) => (heldTenants === undefined ? [] : [[{ queue: name }, heldTenants]]),
  );
  ofQueues(
    'workflow_dropped_events_total',
    'Unread events of the send-or-start transaction that gave way to a cancellation, keepFailed or newer events.',
    ['queue'],
    ({ name, droppedEvents }) => (droppedEvents ? [[{ queue: name }, droppedEvents]] : []),
  );
  ofQueues(
    'queue_ids_freed_early_total',
    'Chosen ids that were freed before keepCompleted.ageMs, because kept ids filled an eighth of the quota.',
    ['queue'],
    ({ name, freedIds }) => (freedIds ? [[{ queue: name }, freedIds]] : []),
  );
  addStoredSchedules(core, registry);
  const ofFailures = source(core, registry, async () => [...core.failedAttempts]);
  ofFailures(
    'queue_failed_attempts_total',
    'Attempts that failed on this instance.',
    ['queue'],
    ([queue, count]) => [[{ queue }, count]],
  );
  const ofAbandoned = source(core, registry, async () => [...core.abandonedHandlers]);
  ofAbandoned(
    'queue_abandoned_handlers_total',
    'Handlers on this instance that did not stop within abandonAfterMs of their signal.',
    ['queue'],
    ([queue, count]) => [[{ queue }, count]],
  );
  source(core, registry, async () => [...core.mismatches])(
    'workflow_mismatches_total',
    'Executions on this instance that started a new call without reaching a recorded one.',
    ['queue'],
    ([queue, count]) => [[{ queue }, count]],
  );
  source(core, registry, async () => [...core.unconsumedEvents])(
    'workflow_unconsumed_events_total',
    'Events that runs had not consumed when they completed on this instance.',
    ['queue'],
    ([queue, count]) => [[{ queue }, count]],
  );

  addLocalMetrics(core, registry);
  addMachineMetrics(core, registry);
  return registry;
}

function addStoredSchedules(core: Core, registry: Registry): void {
  const ofOverdue = source(core, registry, async (options) => {
    // A role may be limited to the queues that this store uses.
    const stored = await scheduledQueues(core, options).catch((error: unknown) => {
      if (hasCode(error, 'access-denied')) return [];
      throw error;
    });
    return Promise.all(
      Array.from(new Set([...core.scheduledQueues, ...stored]), async (queue) => ({
        queue,
        ...(await new ScheduleTable(core, queue).overdue(options)),
      })),
    );
  });
  ofOverdue(
    'queue_schedules_overdue',
    'Stored schedules whose due time has passed without a push.',
    ['queue'],
    ({ queue, count }) => [[{ queue }, count]],
  );
  ofOverdue(
    'queue_schedules_overdue_seconds',
    'How long the earliest of them has been due.',
    ['queue'],
    ({ queue, ageMs }) => [[{ queue }, ageMs / 1000]],
  );
}

function addSchedules(add: Add<Job>): void {
  add(
    'schedule_running',
    'Always 1; names the instance that is running the schedule.',
    ['schedule', 'runner'],
    ({ name, running }) => (running ? [[{ schedule: name, runner: running.by }, 1]] : []),
  );
  add(
    'schedule_last_run_timestamp_seconds',
    'When the last run ended.',
    ['schedule', 'runner'],
    ({ name, last }) =>
      last ? [[{ schedule: name, runner: last.by }, seconds(last.endedAt)]] : [],
  );
  add(
    'schedule_last_run_failed',
    'Whether the last run failed on all attempts.',
    ['schedule'],
    ({ name, last }) => (last ? [[{ schedule: name }, last.error === undefined ? 0 : 1]] : []),
  );
  add(
    'schedule_next_run_timestamp_seconds',
    'The next scheduled time. A time far in the past means that all instances missed the run.',
    ['schedule'],
    ({ name, next }) => (next ? [[{ schedule: name }, seconds(next)]] : []),
  );
}

/** Metrics that share one read per scrape. They are left out while the cluster does not respond. */
function source<Subject>(
  core: Core,
  registry: Registry,
  read: (options: CallOptions) => Promise<readonly Subject[]>,
): Add<Subject> {
  let reading: Promise<readonly Subject[]> | undefined;
  const readOnce = (): Promise<readonly Subject[]> => {
    reading ??= read({ timeoutMs: scrapeMsMax })
      .catch((err: unknown) => {
        core.logger.debug({ err }, 'some store metrics were left out of this scrape');
        return [];
      })
      .finally(() => {
        reading = undefined;
      });
    return reading;
  };
  return (name, help, labelNames, samples) => {
    const fill = async (): Promise<void> => {
      const subjects = await readOnce();
      metric.reset();
      for (let at = 0; at < subjects.length; at += subjectsPerTurn) {
        if (at > 0) await nextSlice(core.clock);
        for (const [labels, value] of subjects.slice(at, at + subjectsPerTurn).flatMap(samples)) {
          if (metric instanceof Gauge) metric.set(labels, value);
          else metric.inc(labels, value);
        }
      }
    };
    // Overlapping scrapes share one pass, or each would reset the other's samples.
    let filling: Promise<void> | undefined;
    const collect = (): Promise<void> => {
      filling ??= fill().finally(() => {
        filling = undefined;
      });
      return filling;
    };
    const config = { name: `quorate_${name}`, help, labelNames, registers: [registry], collect };
    const metric = name.endsWith('_total') ? new Counter(config) : new Gauge(config);
  };
}
