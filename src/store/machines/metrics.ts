/** The metrics of the machines that this instance has open. They need no quorum. */
import type { Registry } from '../../member/monitoring/prometheus.ts';
import { addLocalMetric, type Sample } from '../local/local-metric.ts';
import type { Core } from '../runtime/core.ts';
import { type OpenMachine, openMachinesOf } from './open-machines.ts';

export function addMachineMetrics(core: Core, registry: Registry): void {
  const { byName } = openMachinesOf(core);
  const add = (name: string, help: string, read: (open: OpenMachine) => number | undefined): void =>
    addLocalMetric(registry, { name: `machine_${name}`, help, labelNames: ['machine'] }, () =>
      [...byName.values()]
        .map((open): Sample => [[open.name], read(open) ?? Number.NaN])
        .filter(([, value]) => Number.isFinite(value)),
    );
  add(
    'commits_total',
    'Batches of commands that this instance committed.',
    ({ committer }) => committer.commits,
  );
  add(
    'conflicts_total',
    'Batches that ran again because what they read had changed.',
    ({ committer }) => committer.conflicts,
  );
  add(
    'loads_total',
    'How often this instance has loaded the whole state.',
    ({ follower }) => follower.loads,
  );
  add(
    'copy_entries',
    'The entries in the local copy.',
    ({ follower }) => follower.latest?.copy.size,
  );
  add('copy_bytes', 'The estimated memory of the local copy.', ({ memoryBytes }) => memoryBytes);
  add(
    'copy_age_seconds',
    'The time since the local copy was last proven current.',
    ({ follower }) => follower.latest && follower.latest.ageMs / 1000,
  );
}
