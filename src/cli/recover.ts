/**
 * `quorate recover`: lets the only survivor of a cluster that lost its majority continue alone.
 * This is a last resort that can lose writes, so it never happens automatically and requires
 * `--yes`.
 */
import { type LostMajorityReport, recoverLostMajority } from '../index.ts';
import { parseFlags } from './flags.ts';

export const recoverUsage = `quorate recover --data DIR --yes   recover from quorum loss with one surviving member

  --data DIR             data directory of the survivor, which must be stopped
  --yes                  confirm this irreversible operation
  --repair               if the log is corrupt, keep the intact entries
  --json                 print the result as JSON

  Use this only if a majority is permanently lost. Acknowledged writes that this member lacks are lost,
  and its uncommitted entries are committed. Choose the most up-to-date survivor. All other members are
  removed: one that returns is rejected with removed-member, and stops. Start the survivor as usual,
  then add new members.

  Example: quorate recover --data /var/lib/app/a --yes`;

const kinds = {
  data: 'text',
  yes: 'switch',
  repair: 'switch',
  json: 'switch',
} as const;

/** Runs the command. Throws `invalid-config` for invalid flags, and data directory errors. */
export async function recoverCommand(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, kinds);
  if (flags.data === undefined || positionals.length > 0) {
    console.error(`Missing --data DIR.\n\n${recoverUsage}`);
    return 2;
  }
  if (!flags.yes) {
    console.error(
      `Nothing was changed. Recovery cannot be undone: confirm it with --yes.\n\n${recoverUsage}`,
    );
    return 2;
  }
  const report = await recoverLostMajority({ dataDir: flags.data, repair: flags.repair });
  console.log(flags.json ? JSON.stringify(report) : describe(report, flags.data));
  return 0;
}

function describe({ name, memberId, clusterId, groups }: LostMajorityReport, data: string): string {
  const lines = groups.map(({ group, lastIndex, term }) => {
    return `  group ${group}: kept entries up to index ${lastIndex}, continuing in term ${term}`;
  });
  return [
    `Member ${memberId} (${name}) is now the only member of cluster ${clusterId}:`,
    ...lines,
    'All other members were removed. Writes that only they had are lost.',
    `Start it on ${data} as usual. Other members can then join with empty data directories.`,
  ].join('\n');
}
