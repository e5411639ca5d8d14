/**
 * `quorate snapshot`: exports and imports etcd snapshots. It saves the state of a running server,
 * and creates a new member's data directory from a snapshot taken by Quorate or etcdctl. The flags
 * match etcdctl's.
 */
import {
  QuorateError,
  readServerSettings,
  readSnapshotStatus,
  restoreSnapshot,
  saveSnapshot,
} from '../server.ts';
import { parseFlags } from './flags.ts';
import { userOf } from './operator-access.ts';

export const snapshotUsage = `quorate snapshot save FILE [flags]   save a snapshot of a running member

  --endpoints HOST:PORT              the member (127.0.0.1:2379)
  --user NAME:PASSWORD               credentials; --password may be given separately
  --allow-insecure                   send that password to another host without TLS
  --cacert FILE --cert FILE --key FILE   TLS CA, client certificate and key
  --json                             print the result as JSON; -w json means the same

quorate snapshot restore FILE [flags]   create a data directory from an etcd snapshot

  --data-dir DIR                     data directory to create (NAME.etcd); must not exist
  --name NAME                        the member's name (default)
  --initial-cluster NAME=URL,…       initial members; each restores the same file
  --initial-advertise-peer-urls URL  peer URL to advertise
  --initial-cluster-token TEXT       distinguishes clusters (etcd-cluster)
  --skip-hash-check                  accept a plain database file that has no checksum
  --bump-revision N                  raise the revision by N, for clients that have seen later ones
  --mark-compacted                   mark all earlier revisions as compacted
  --without-auth                     disable authentication; users need new passwords
  --json                             print the result as JSON; -w json means the same

  Then start each member: quorate serve, with the same name, directory and URLs.

quorate snapshot status FILE [--json] [--skip-hash-check]   print a summary of a snapshot

  Examples: quorate snapshot save --endpoints 127.0.0.1:2379 backup.db
            quorate snapshot restore backup.db --name a --data-dir /var/lib/quorate/a`;

const saveKinds = {
  json: 'switch',
  w: 'text',
  'write-out': 'text',
  endpoints: 'text',
  user: 'text',
  password: 'text',
  'allow-insecure': 'switch',
  cacert: 'text',
  cert: 'text',
  key: 'text',
} as const;
const shared = {
  json: 'switch',
  w: 'text',
  'write-out': 'text',
  'skip-hash-check': 'switch',
} as const;
const restoreKinds = {
  ...shared,
  'data-dir': 'text',
  name: 'text',
  'initial-cluster': 'text',
  'initial-advertise-peer-urls': 'text',
  'initial-cluster-token': 'text',
  'bump-revision': 'number',
  'mark-compacted': 'switch',
  'without-auth': 'switch',
} as const;

/** Flags shared with `quorate serve`, which are validated by that command's parser. */
const serverFlags = [
  'data-dir',
  'name',
  'initial-cluster',
  'initial-advertise-peer-urls',
  'initial-cluster-token',
] as const;

/** Runs the command. Throws `invalid-config` for invalid flags, and snapshot file errors. */
export async function snapshotCommand(args: readonly string[]): Promise<number> {
  const [verb, ...rest] = args;
  if (args.some((arg) => ['-h', '-help', '--help', 'help'].includes(arg))) {
    console.log(snapshotUsage);
    return 0;
  }
  if (verb === 'save') return save(rest);
  if (verb === 'restore') return restore(rest);
  if (verb === 'status') return status(rest);
  console.error(`Specify save, restore or status.\n\n${snapshotUsage}`);
  return 2;
}

async function save(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, saveKinds);
  const [file] = positionals;
  if (file === undefined || positionals.length > 1) return missingFile();
  const endpoint = flags.endpoints ?? '127.0.0.1:2379';
  if (endpoint.includes(',')) {
    throw new QuorateError(
      'invalid-config',
      'a snapshot is taken from one member: specify exactly one endpoint',
    );
  }
  const { user, password, cacert, cert, key } = flags;
  const scheme = cacert !== undefined || cert !== undefined ? 'https' : 'http';
  // Unlike a signal's default action, `exit` deletes the partial file.
  process.once('SIGINT', () => process.exit(130));
  process.once('SIGTERM', () => process.exit(143));
  const saved = await saveSnapshot(file, {
    url: endpoint.includes('://') ? endpoint : `${scheme}://${endpoint}`,
    ...(user === undefined ? {} : { user: userOf(user, password) }),
    allowInsecure: flags['allow-insecure'],
    authorityPath: cacert,
    certificatePath: cert,
    keyPath: key,
  });
  if (isJson(flags)) console.log(JSON.stringify({ file, ...saved }));
  else console.log(`Snapshot saved at ${file}: ${saved.sizeBytes} bytes, version ${saved.version}`);
  return 0;
}

async function restore(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, restoreKinds);
  const [file] = positionals;
  if (file === undefined || positionals.length > 1) return missingFile();
  const bumpRevision = flags['bump-revision'] ?? 0;
  if (!Number.isSafeInteger(bumpRevision) || bumpRevision < 0) {
    console.error('--bump-revision must be a non-negative integer.');
    return 2;
  }
  const given = serverFlags.flatMap((name) => {
    const value = flags[name];
    return value === undefined ? [] : [`--${name}=${value}`];
  });
  const settings = await readServerSettings(given);
  const report = await restoreSnapshot(file, settings, {
    skipHashCheck: flags['skip-hash-check'],
    bumpRevision,
    markCompacted: flags['mark-compacted'],
    withoutAuth: flags['without-auth'],
  });
  if (isJson(flags)) {
    console.log(JSON.stringify(report));
    return 0;
  }
  const { keys, records, leases, users, revision, compactRevision, authEnabled } = report;
  const lines = [
    `Restored ${settings.dataDir} for ${settings.name}, member ${report.memberId} of a new cluster.`,
    `  keys ${keys}, records ${records}, leases ${leases}, users ${users}`,
    `  revision ${revision}, compacted at ${compactRevision < 0 ? 'none' : compactRevision}`,
    `  authentication is ${authEnabled ? 'on' : 'off'}`,
  ];
  console.log(lines.join('\n'));
  return 0;
}

function status(args: readonly string[]): number {
  const { flags, positionals } = parseFlags(args, shared);
  const [file] = positionals;
  if (file === undefined || positionals.length > 1) return missingFile();
  const { hash, revision, totalKeys, totalSizeBytes } = readSnapshotStatus(file, {
    skipHashCheck: flags['skip-hash-check'],
  });
  if (isJson(flags)) {
    // The field names match etcdctl's output.
    const fields = { hash: Number.parseInt(hash, 16), revision, totalKey: totalKeys };
    console.log(JSON.stringify({ ...fields, totalSize: totalSizeBytes }));
  } else {
    console.log(`hash ${hash}, revision ${revision}, keys ${totalKeys}, bytes ${totalSizeBytes}`);
  }
  return 0;
}

function missingFile(): number {
  console.error(`Missing FILE argument.\n\n${snapshotUsage}`);
  return 2;
}

function isJson(flags: {
  readonly json: boolean;
  readonly w?: string | undefined;
  readonly 'write-out'?: string | undefined;
}) {
  return flags.json || (flags.w ?? flags['write-out']) === 'json';
}
