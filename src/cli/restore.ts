/** `quorate restore`: creates a data directory for a new cluster from a backup. */
import { backupFile, type RestoredMember, restoreMember } from '../index.ts';
import { parseFlags } from './flags.ts';
import { restoreBucketCommand, restoreBucketUsage, storeChangeUsage } from './restore-bucket.ts';

export const restoreUsage = `quorate restore FILE --data DIR --name NAME   restore a backup into a new cluster

  --data DIR             data directory to create; must not exist
  --name NAME            the member's name
  --peer NAME=HOST:PORT  an initial member, including this one; each restores the same file
  --group NAME[=NEW]     only this group, optionally renamed; may be repeated
  --token TEXT           distinguishes clusters that restore the same file with the same names
  --bump-revision N      add N to a store's fencing tokens; several peers need the same N, which the command suggests
${storeChangeUsage}
  --json                 print the result as JSON

  The file is verified before anything is written. The restored cluster has a new id and rejects
  members of the old one, and its fencing tokens are higher. Then start each member as usual, with the same name and directory.

  Examples: quorate restore app.backup --data /var/lib/app/a --name a
            quorate restore app.backup --data ./b --name b --peer a=10.0.0.1:7001 --peer b=10.0.0.2:7001

${restoreBucketUsage}`;

const kinds = {
  data: 'text',
  name: 'text',
  peer: 'list',
  group: 'list',
  token: 'text',
  'bump-revision': 'number',
  'mark-compacted': 'switch',
  'bump-term': 'number',
  'keep-time': 'switch',
  'without-auth': 'switch',
  json: 'switch',
} as const;

/** Runs the command. Throws `invalid-config` for invalid flags, and backup file errors. */
export async function restoreCommand(args: readonly string[]): Promise<number> {
  if (args.some((arg) => /^--?bucket(=|$)/.test(arg))) return restoreBucketCommand(args);
  const { flags, positionals } = parseFlags(args, kinds);
  const [file] = positionals;
  const { data, name, token } = flags;
  if (file === undefined || positionals.length > 1 || data === undefined || name === undefined) {
    console.error(`FILE, --data DIR and --name NAME are required.\n\n${restoreUsage}`);
    return 2;
  }
  const peers = flags.peer.map((peer) => {
    const [peerName = '', address = ''] = splitAtEquals(peer);
    return { name: peerName, address };
  });
  if (peers.some((peer) => peer.name === '' || peer.address === '')) {
    console.error(`--peer must be NAME=HOST:PORT.\n\n${restoreUsage}`);
    return 2;
  }
  const groups = flags.group.map((each) => {
    const [from = '', newName] = splitAtEquals(each);
    return newName === undefined ? from : { from, name: newName };
  });
  const report = await restoreMember({
    from: backupFile(file),
    dataDir: data,
    bumpRevision: flags['bump-revision'] ?? 0,
    bumpTerm: flags['bump-term'] ?? 0,
    keepTime: flags['keep-time'],
    withoutAuth: flags['without-auth'],
    name,
    ...(peers.length === 0 ? {} : { peers }),
    ...(groups.length === 0 ? {} : { groups }),
    ...(token === undefined ? {} : { clusterToken: token }),
  });
  console.log(flags.json ? JSON.stringify(report) : describe(report, data, name));
  return 0;
}

/** Splits at the first `=`. */
function splitAtEquals(text: string): readonly string[] {
  const at = text.indexOf('=');
  return at === -1 ? [text] : [text.slice(0, at), text.slice(at + 1)];
}

function describe({ clusterId, memberId, groups }: RestoredMember, data: string, name: string) {
  const lines = groups.map(({ name: newName, from, index, term }) => {
    const renamed = newName === from ? '' : `, renamed from ${from}`;
    return `  group ${newName}${renamed}, at index ${index}, term ${term}`;
  });
  return [
    `Restored ${data} for ${name}, member ${memberId} of the new cluster ${clusterId}:`,
    ...lines,
    'Start the member as usual, with this name and data directory.',
  ].join('\n');
}
