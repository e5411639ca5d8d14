/** `quorate status`: shows cluster health and scheduled jobs. */

import { sizeText } from '../base/size-text.ts';
import type { ReplicaProcess } from '../member/cluster/manager.ts';
import { listedMachinesMax, type StoredMachine, storedMachines } from '../store/machines/stored.ts';
import type { Job, ManagedStatus, OperatedMember, Operator, SpaceUsage } from '../store.ts';
import { QuorateError } from '../store.ts';
import { asOperator, operatorUsage } from './operator-access.ts';
import { table } from './table.ts';

export const statusUsage = `quorate status [flags]       show a cluster's members, health, space, machines and jobs

${operatorUsage}

  Exits with 1 if the cluster does not accept writes: no leader, no quorum, an alarm or a full disk.
  Also if a member is quarantined, or its configured peers belong to another cluster, or the backup has stalled.

  Examples: quorate status
            quorate status --member 127.0.0.1:7001 --json`;

/** Runs the command. Throws `invalid-config` for invalid flags, and connection errors. */
export function statusCommand(args: readonly string[]): Promise<number> {
  return asOperator(args, {}, async (operator, { flags }) => {
    const { healthy, problems, members, cluster } = await operator.health();
    // Jobs cannot be listed without a leader, or if the embedded members have no store.
    const jobs = healthy ? await operator.store.jobs().catch(() => []) : [];
    const { space, spaceError } = members.some(({ leader }) => leader)
      ? await spaceOf(operator)
      : {};
    const { machines = [], machinesError } = space === undefined ? {} : await machinesOf(operator);
    if (flags.json)
      console.log(
        JSON.stringify({
          healthy,
          problems,
          members,
          jobs,
          cluster,
          space,
          spaceError,
          machines,
          machinesError,
        }),
      );
    else
      console.log(
        [
          memberTable(members, cluster),
          ...(cluster === undefined ? [] : ['', summary(cluster)]),
          ...(space === undefined ? [] : ['', spaceTable(space)]),
          ...(spaceError === undefined ? [] : ['', `Space: unknown: ${spaceError}`]),
          ...(machines.length > 0 ? ['', machineTable(machines)] : []),
          ...(machinesError === undefined ? [] : ['', `Machines: unknown: ${machinesError}`]),
          ...(jobs.length > 0 ? ['', jobTable(jobs)] : []),
        ].join('\n'),
      );
    if (!healthy && !flags.json) {
      const isMinor = (each: string) => each === cluster?.backupProblem || isMemberFault(each);
      const verdict = problems.every(isMinor) ? 'is unhealthy' : 'does not accept writes';
      console.log(`\nThe cluster ${verdict}: ${problems.join('; ')}`);
    }
    return healthy ? 0 : 1;
  });
}

/** Members as `status` and `members` show them. */
export function memberTable(members: readonly OperatedMember[], cluster?: ManagedStatus): string {
  // Only servers report their size.
  const sized = (cell: string) =>
    members.some(({ sizeBytes }) => sizeBytes !== undefined) ? [cell] : [];
  const roleOf = (name: string) => cluster?.roles.find((each) => each.name === name);
  const located = (cells: readonly string[]) =>
    cluster?.roles.some(({ process }) => process) || cluster?.clientProcesses ? cells : [];
  const rows = members.map(({ id, name, role, leader, reachable, addresses, ...fields }) => [
    name === '' ? '-' : name,
    id,
    leader ? 'leader' : (roleOf(name)?.role ?? role),
    role === 'announced' ? 'unstarted' : reachable ? 'online' : 'unreachable',
    addresses.join(),
    ...located(processCells(roleOf(name)?.process)),
    ...sized(fields.sizeBytes === undefined ? '' : sizeText(fields.sizeBytes)),
    [...fields.problems, ...(roleOf(name)?.cannotWrite ? ['cannot write'] : [])].join('; '),
  ]);
  for (const process of cluster?.clientProcesses ?? [])
    rows.push(['-', '-', 'client', 'online', '-', ...processCells(process), ...sized(''), '']);
  const more = [...located(['HOST', 'PID', 'DIRECTORY']), ...sized('SIZE')];
  return table([['NAME', 'ID', 'ROLE', 'STATE', 'ADDRESS', ...more, ''], ...rows]);
}

function processCells(process: ReplicaProcess | undefined): string[] {
  return process ? [process.host, String(process.pid), process.dataDir] : ['-', '-', '-'];
}

function summary(status: ManagedStatus): string {
  const { clients, failuresTolerated, backupAgeMs, leaseMs, lastRecovery } = status;
  const [at, kept] = [lastRecovery?.atMs, lastRecovery?.keptUntilMs].map((ms) =>
    new Date(ms ?? 0).toISOString(),
  );
  const backup = backupAgeMs === undefined ? 'none' : `${(backupAgeMs / 1000).toFixed(1)} s behind`;
  return table([
    ['Client replicas:', String(clients)],
    ['Failures tolerated:', String(failuresTolerated)],
    ['Backup:', backup + encryptionText(status)],
    ...(leaseMs === undefined
      ? []
      : [['Recovery:', `automatic, with a lease of ${leaseMs / 1000} s`]]),
    ...(lastRecovery ? [['Last recovery:', `${at}; writes after ${kept} may be lost`]] : []),
    ...(status.release === undefined ? [] : [['Release level:', levelText(status)]]),
  ]);
}

function encryptionText({ isBackupEncrypted }: ManagedStatus): string {
  if (isBackupEncrypted === undefined) return '';
  return isBackupEncrypted ? ', encrypted' : ', not encrypted';
}

function levelText({ release = '', rollback }: ManagedStatus): string {
  if (rollback === undefined) return release;
  const end =
    rollback.untilMs === undefined
      ? `to ${release}, and its window starts when the last older replica has left`
      : `until ${new Date(rollback.untilMs).toISOString()}, to ${release}`;
  return `${release}; a rollback is possible ${end}`;
}

/** Waits a few seconds for a large store to be counted. */
async function spaceOf(
  operator: Operator,
): Promise<{ space?: SpaceUsage | undefined; spaceError?: string }> {
  try {
    let space = await operator.space();
    for (let left = 5; left > 0 && space?.isPartial; left--) space = await operator.space();
    return { space };
  } catch (error) {
    // The rest of the status needs neither an administrator nor a quorum.
    if (error instanceof QuorateError) return { spaceError: `${error.message} (${error.code})` };
    throw error;
  }
}

function spaceTable({ usedBytes, quotaBytes, largest, isPartial }: SpaceUsage): string {
  const quota = quotaBytes === undefined ? '' : ` of ${sizeText(quotaBytes)}`;
  const note = isPartial ? '; still counting, so run this again for the whole list' : '';
  const head = `Space: ${sizeText(usedBytes)}${quota}, with history${note}`;
  const rows = largest.map(({ kind, name, bytes }) => [`${kind} ${name}`, sizeText(bytes)]);
  return rows.length === 0 ? head : `${head}\n${table([['USED BY', 'LIVE DATA'], ...rows])}`;
}

async function machinesOf({
  store,
}: Operator): Promise<{ machines?: StoredMachine[]; machinesError?: string }> {
  try {
    return { machines: await storedMachines(store.core) };
  } catch (error) {
    if (error instanceof QuorateError) return { machinesError: `${error.message} (${error.code})` };
    throw error;
  }
}

function machineTable(machines: readonly StoredMachine[]): string {
  const rows = machines.map(({ name, entries, bytes }) => [name, String(entries), sizeText(bytes)]);
  const note =
    rows.length < listedMachinesMax
      ? ''
      : `\nOnly the first ${listedMachinesMax} machines are listed.`;
  return table([['MACHINE', 'ENTRIES', 'SIZE'], ...rows]) + note;
}

function jobTable(jobs: readonly Job[]): string {
  const rows = jobs.map(({ name, cron, running, last, next }) => [
    ...[name, cron, running === undefined ? '' : `by ${running.by}`],
    last === undefined ? '' : `${last.time} ${last.error ?? ''}`.trim(),
    next ?? '',
  ]);
  return table([['JOB', 'SCHEDULE', 'RUNNING', 'LAST', 'NEXT'], ...rows]);
}

/**
 * Whether a problem affects only one member, so that the others still accept writes. It matches on
 * text because members report no codes for their problems.
 */
function isMemberFault(problem: string): boolean {
  return /is quarantined$|^configured peers belong to a different cluster/.test(problem);
}
