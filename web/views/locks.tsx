/** The view of locks, elections, scheduled jobs and leases. */
import type { LeaseState, Lock, Paged, ScheduledJob } from '../../src/console/protocol.ts';
import { Section } from '../parts/basics.tsx';
import { useFilterField } from '../parts/inputs.tsx';
import { Pages, usePages } from '../parts/pages.tsx';
import { hasMember } from '../state/live.ts';
import { route } from '../state/route.ts';
import { words } from '../words/words.ts';
import { JobRuns } from './job-runs.tsx';
import { JobsTable } from './jobs-table.tsx';
import { LeasesTable } from './leases-table.tsx';
import { LocksTable } from './locks-table.tsx';

export function Locks() {
  const job = route.value.details.get('job');
  return (
    <div class="stack">
      <LockList />
      <JobList />
      {job && <JobRuns key={job} name={job} />}
      {hasMember.value && <LeaseList />}
    </div>
  );
}

function LockList() {
  const text = words.value;
  const [wanted, field] = useFilterField(text.findLock, 'locks');
  const locks = usePages<Paged<Lock>>('locks', { text: wanted });
  return (
    <Section title={text.locksAndElections} tools={field}>
      <Pages pages={locks} empty={wanted ? text.noLockMatches : text.noLocks}>
        {(items) => <LocksTable locks={items} />}
      </Pages>
    </Section>
  );
}

function JobList() {
  const text = words.value;
  const jobs = usePages<Paged<ScheduledJob>>('jobs');
  // Most clusters that serve only etcd's API never have one.
  if (hasMember.value && !jobs.problem && !jobs.value?.total && jobs.cursors.length === 0)
    return null;
  return (
    <Section title={text.jobs}>
      <Pages pages={jobs} empty={text.noJobs}>
        {(items) => <JobsTable jobs={items} />}
      </Pages>
    </Section>
  );
}

function LeaseList() {
  const text = words.value;
  return (
    <Section title={text.leases}>
      <Pages pages={usePages<Paged<LeaseState>>('leases')} empty={text.noLeases}>
        {(leases) => <LeasesTable leases={leases} />}
      </Pages>
    </Section>
  );
}
