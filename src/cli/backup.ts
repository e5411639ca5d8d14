/**
 * `quorate backup`: backs up a running member, a stopped member's directory or a bucket to a file,
 * or inspects a backup file.
 */
import { type BackupInfo, backupDirectory, backupFile, QuorateError } from '../index.ts';
import {
  accessKinds,
  accessOf,
  accessUsage,
  clientOf,
  keyKinds,
  keysOf,
  keyUsage,
} from './access-flags.ts';
import { type ParsedFlags, parseFlags } from './flags.ts';

export const backupUsage = `quorate backup --member HOST:PORT --out FILE   back up groups of a running member
quorate backup --data DIR --out FILE           back up the directory of a stopped member
quorate backup --bucket URL --out FILE         back up a cluster that has a bucket, running or not
quorate backup --check FILE                    verify a backup and list its contents

  --out FILE             output file; must not exist
  --group NAME           only this group; may be repeated
  --local                use the member's local state, without a quorum check
${accessUsage}
${keyUsage}
  --json                 print the result as JSON

  Each group is a consistent snapshot at one index. A backup of a directory includes its entire log,
  and can only be restored into a directory. So can one that was read from a bucket. The file is not encrypted.

  Examples: quorate backup --member 127.0.0.1:7001 --out /var/backups/app-2026-11-21.backup
            quorate backup --data /var/lib/app/a --out a.backup --group counters
            quorate backup --check a.backup --json`;

const kinds = {
  ...accessKinds,
  ...keyKinds,
  bucket: 'text',
  data: 'text',
  out: 'text',
  check: 'text',
  group: 'list',
  local: 'switch',
  json: 'switch',
} as const;

/** Runs the command. Throws `invalid-config` for invalid flags, and any backup error. */
export async function backupCommand(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, kinds);
  const { member, bucket, data, out, check, group, local, json } = flags;
  const sources = [member, bucket, data, check].filter((each) => each !== undefined);
  if (
    sources.length !== 1 ||
    (check === undefined) === (out === undefined) ||
    positionals.length > 0
  ) {
    console.error(
      `Specify exactly one of --member, --data or --bucket (each with --out), or --check.\n\n${backupUsage}`,
    );
    return 2;
  }
  if (check !== undefined) return printSummary(check, json, []);
  if (bucket !== undefined) return backUpBucket(bucket, out!, flags);
  const file = backupFile(out!);
  const groups = group.length === 0 ? {} : { groups: group };
  if (data !== undefined) {
    await file.write(backupDirectory({ dataDir: data, ...groups })).catch((error: unknown) => {
      throw withLockHint(error, data);
    });
    return printSummary(file.path, json, []);
  }
  const client = await clientOf(member!, flags);
  try {
    const consistency = local ? 'local' : 'linearizable';
    const backup = await client.backup({ consistency, ...groups });
    await file.write(backup);
    return await printSummary(file.path, json, backup.missing);
  } finally {
    await client.close();
  }
}

async function backUpBucket(
  bucket: string,
  out: string,
  flags: ParsedFlags<typeof kinds>['flags'],
) {
  if (flags.group.length > 0 || flags.local)
    throw new QuorateError('invalid-config', '--group and --local cannot be used with --bucket');
  const { backupCluster } = await import('../cluster.ts');
  const to = backupFile(out);
  const access = { ...(await accessOf(flags)), ...(await keysOf(flags)) };
  const {
    isComplete,
    backupTimeMs = 0,
    unreachable,
  } = await backupCluster({ bucket, to, ...access });
  if (!isComplete) {
    for (const member of unreachable) console.error(`No response from ${member}.`);
    console.error(
      `The file comes from the bucket alone, and lacks any writes after ${new Date(backupTimeMs).toISOString()}.`,
    );
  }
  return printSummary(to.path, flags.json, []);
}

/** If the directory is in use, explains how to back up a running member. */
function withLockHint(error: unknown, data: string): unknown {
  if (!(error instanceof QuorateError) || error.code !== 'directory-locked') return error;
  const text = `${data} is in use by a running member: back it up with --member HOST:PORT`;
  return new QuorateError('directory-locked', text, { cause: error });
}

async function printSummary(
  path: string,
  json: boolean,
  missing: readonly string[],
): Promise<number> {
  const info = await backupFile(path).inspect();
  console.log(json ? JSON.stringify({ file: path, ...info, missing }) : describe(path, info));
  if (missing.length > 0) {
    console.error(
      `Groups not backed up, because they are not open on that member: ${missing.join(', ')}.`,
    );
  }
  return 0;
}

function describe(path: string, info: BackupInfo): string {
  const { member, clusterId, timeMs, groups, sizeBytes, sha256 } = info;
  const lines = groups.map(({ name, index, term, machine, source }) => {
    const kind = machine === undefined ? source : `${machine.kind}, version ${machine.version}`;
    return `  group ${name} at index ${index}, term ${term} (${kind})`;
  });
  const when = new Date(timeMs).toISOString();
  return [
    `${path}: ${sizeBytes} bytes, verified, from member ${member} of cluster ${clusterId}, ${when}`,
    ...lines,
    `  sha256 ${sha256}`,
  ].join('\n');
}
