/** The view of locks, elections, scheduled jobs and leases. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { LeaseState, Leases, Listed, Lock, ScheduledJob } from '../../src/console/protocol.ts';
import { Section } from '../parts/basics.tsx';
import { Dialog } from '../parts/dialog.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { bytesOf, lineOf } from '../state/bytes.ts';
import { type QueryState, useQuery } from '../state/query.ts';
import { route } from '../state/route.ts';
import { call } from '../state/server.ts';
import { session } from '../state/session.ts';
import { numberText, words } from '../words/words.ts';
import { jobLock } from './job-lock.ts';
import { JobRuns } from './job-runs.tsx';
import { JobsTable } from './jobs-table.tsx';
import { LeasesTable } from './leases-table.tsx';
import { LocksTable } from './locks-table.tsx';

export function Locks() {
  const text = words.value;
  const leases = useQuery<Leases>('leases');
  const jobs = useQuery<Listed<ScheduledJob>>('jobs');
  const hasMember = session.value?.hasMember !== false;
  const [revoking, setRevoking] = useState<LeaseState>();
  const { locks = [] } = leases.value ?? {};
  const selected = jobs.value?.items.find(({ name }) => name === route.value.details.get('job'));
  const isJobLock = ({ name }: Lock): boolean => lineOf(bytesOf(name)).startsWith(jobLock);
  return (
    <div class="stack">
      {hasMember && leases.value !== undefined && (
        <Section title={text.locksAndElections}>
          <LocksTable locks={locks.filter((lock) => !isJobLock(lock))} />
        </Section>
      )}
      {(!hasMember || jobs.problem !== undefined || (jobs.value?.items.length ?? 0) > 0) && (
        <List title={text.jobs} none={text.noJobs} query={jobs}>
          {(items) => <JobsTable jobs={items} locks={locks.filter(isJobLock)} />}
        </List>
      )}
      {selected !== undefined && <JobRuns key={selected.name} name={selected.name} />}
      {hasMember && (
        <List title={text.leases} none={text.noLeases} query={leases}>
          {(items) => <LeasesTable leases={items} end={setRevoking} />}
        </List>
      )}
      {revoking !== undefined && (
        <RevokeLease lease={revoking} close={() => setRevoking(undefined)} />
      )}
    </div>
  );
}

function List<Item>({
  title,
  none,
  query: { value, problem },
  children,
}: {
  readonly title: string;
  readonly none: string;
  readonly query: QueryState<Listed<Item>>;
  readonly children: (items: readonly Item[]) => ComponentChildren;
}) {
  const text = words.value;
  const { items = [], total = 0 } = value ?? {};
  return (
    <Section title={title}>
      <QueryProblem problem={problem} />
      {value !== undefined && items.length === 0 && <p class="empty">{none}</p>}
      {items.length > 0 && children(items)}
      {total > items.length && (
        <p class="soft">{text.ofTotal(numberText(items.length), numberText(total))}</p>
      )}
    </Section>
  );
}

function RevokeLease({ lease, close }: { readonly lease: LeaseState; readonly close: () => void }) {
  const text = words.value;
  const run = async (): Promise<void> => {
    await call('revoke', { id: lease.id });
  };
  return (
    <Dialog
      title={text.revokeLeaseConfirm}
      action={text.revokeLease}
      isDangerous
      run={run}
      close={close}
    >
      <p>{text.revokeLeaseHint}</p>
      <ul class="code">
        {lease.keys.map((key) => (
          <li key={key}>{lineOf(bytesOf(key))}</li>
        ))}
      </ul>
    </Dialog>
  );
}
