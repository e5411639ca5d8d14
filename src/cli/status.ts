/** `quorate status`: shows cluster health and scheduled jobs. */
import { sizeText } from '../base/size-text.ts';
import type { Job, OperatedMember } from '../store.ts';
import { asOperator, operatorUsage } from './operator-access.ts';
import { table } from './table.ts';

export const statusUsage = `quorate status [flags]       show a cluster's members, health, leader and jobs

${operatorUsage}

  Exits with 1 if the cluster does not accept writes: no leader, no quorum, an alarm or a full disk.

  Examples: quorate status
            quorate status --member 127.0.0.1:7001 --json`;

/** Runs the command. Throws `invalid-config` for wrong flags, and why nobody answers. */
export function statusCommand(args: readonly string[]): Promise<number> {
  return asOperator(args, {}, async (operator, { flags }) => {
    const { healthy, problems, members } = await operator.health();
    // Without a leader, or a store in the embedded members, there are none to be told.
    const jobs = healthy ? await operator.store.jobs().catch(() => []) : [];
    if (flags.json) console.log(JSON.stringify({ healthy, problems, members, jobs }));
    else
      console.log(
        [memberTable(members), ...(jobs.length > 0 ? ['', jobTable(jobs)] : [])].join('\n'),
      );
    if (!healthy && !flags.json)
      console.log(`\nThe cluster does not accept writes: ${problems.join('; ')}`);
    return healthy ? 0 : 1;
  });
}

/** Members as `status` and `members` show them. */
export function memberTable(members: readonly OperatedMember[]): string {
  const rows = members.map(({ id, name, role, leader, reachable, addresses, ...facts }) => [
    name === '' ? '-' : name,
    id,
    leader ? 'leader' : role,
    role === 'announced' ? 'unstarted' : reachable ? 'online' : 'unreachable',
    addresses.join(),
    facts.sizeBytes === undefined ? '' : sizeText(facts.sizeBytes),
    facts.problems.join('; '),
  ]);
  return table([['NAME', 'ID', 'ROLE', 'STATE', 'ADDRESS', 'SIZE', ''], ...rows]);
}

function jobTable(jobs: readonly Job[]): string {
  const rows = jobs.map(({ name, cron, running, last, next }) => [
    ...[name, cron, running === undefined ? '' : `by ${running.by}`],
    last === undefined ? '' : `${last.time} ${last.error ?? ''}`.trim(),
    next ?? '',
  ]);
  return table([['JOB', 'SCHEDULE', 'RUNNING', 'LAST', 'NEXT'], ...rows]);
}
