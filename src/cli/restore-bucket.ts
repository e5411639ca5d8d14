/** `quorate restore --bucket`: recovers a self-managing cluster that has lost a majority of its disks. */
import { wrongValue } from '../base/known-options.ts';
import { type ClusterRestore, restoreCluster } from '../cluster.ts';
import { QuorateError } from '../index.ts';
import type { BucketOptions } from '../ports/bucket.ts';
import { accessKinds, accessOf, accessUsage, keyKinds, keysOf, keyUsage } from './access-flags.ts';
import { type ParsedFlags, parseFlags } from './flags.ts';

export const storeChangeUsage = `  --keep-time            don't count the time since the backup, so that keys which have expired since can be read
  --without-auth         turn access control off, if it has locked out an application that embeds the store`;

export const restoreBucketUsage = `quorate restore --bucket URL [--yes]   recover a cluster that has a bucket

  --bucket URL           the replicas' cluster.bucket: s3://, gs://, azblob:// or a path; credentials come from the environment or the application's SDK
  --s3-endpoint URL, --s3-region NAME, --s3-style path|host   override those settings for --bucket
  --s3-encryption KIND, --s3-kms-key-id KEY   the encryption headers of uploads, also for --into
  --yes                  restore; without it, the command only says what would be lost
  --at TIME              restore the backup as of an ISO 8601 time with a zone, such as 2026-12-24T18:00:00Z
  --data DIR             restore from a stopped replica's directory
  --into URL             copy the backup into this empty bucket, as an independent store; needs no --yes
${storeChangeUsage}
${keyUsage}
${accessUsage}
  --force                restore even if the cluster is running (which stops it), the bucket is damaged, or --data is older
  --json                 print the result as JSON

  It takes the most advanced surviving replica, or else the backup. Waiting replicas then start from
  that state, with higher fencing tokens. Replicas that have served the old state stop, and must restart.

  Examples: quorate restore --bucket s3://my-bucket/shop --secret-file secret.txt --yes
            quorate restore --bucket s3://my-bucket/shop --into s3://my-bucket/staging`;

const { member: _, ...access } = accessKinds;
const kinds = {
  ...access,
  ...keyKinds,
  bucket: 'text',
  's3-endpoint': 'text',
  's3-region': 'text',
  's3-style': 'text',
  's3-encryption': 'text',
  's3-kms-key-id': 'text',
  yes: 'switch',
  at: 'text',
  data: 'text',
  into: 'text',
  force: 'switch',
  'keep-time': 'switch',
  'without-auth': 'switch',
  json: 'switch',
} as const;

/** Runs the command. Exits with 2 if a restore is needed but was not confirmed. */
export async function restoreBucketCommand(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, kinds);
  if (!flags.bucket || positionals.length > 0) {
    console.error(`Give either FILE or --bucket URL.\n\n${restoreBucketUsage}`);
    return 2;
  }
  const { into } = flags;
  // A copy destroys nothing.
  const isConfirmed = flags.yes || into !== undefined;
  const at = flags.at === undefined ? undefined : timeOf(flags.at);
  if (at !== undefined && at.getTime() > Date.now())
    console.error(`Warning: --at ${at.toISOString()} is in the future, so it undoes no write.`);
  const encryption = {
    serverSideEncryption: flags['s3-encryption'] as BucketOptions['serverSideEncryption'],
    kmsKeyId: flags['s3-kms-key-id'],
  };
  const outcome = await restoreCluster({
    // A copy only reads its source, which may be of another kind.
    bucket: bucketAt(flags.bucket, { ...locationOf(flags), ...(into === undefined && encryption) }),
    ...(await accessOf(flags)),
    ...(await keysOf(flags)),
    ...(at === undefined ? {} : { at }),
    ...(into === undefined ? {} : { into: bucketAt(into, encryption) }),
    ...(flags.data === undefined ? {} : { dataDir: flags.data }),
    keepTime: flags['keep-time'],
    withoutAuth: flags['without-auth'],
    force: flags.force,
    dryRun: !isConfirmed,
  });
  const isNeeded = outcome.source !== 'sealed';
  const restored = isNeeded && isConfirmed;
  const text =
    into === undefined ? describe(outcome, restored) : `Restored into ${into}. ${outcome.loss}`;
  console.log(flags.json ? JSON.stringify({ ...outcome, restored }) : text);
  return isNeeded && !restored ? 2 : 0;
}

function bucketAt(url: string, settings: Omit<BucketOptions, 'url'>): string | BucketOptions {
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  return given.length === 0 ? url : { url, ...Object.fromEntries(given) };
}

function locationOf(flags: ParsedFlags<typeof kinds>['flags']) {
  const { 's3-endpoint': endpoint, 's3-region': region, 's3-style': style } = flags;
  if (style !== undefined && style !== 'path' && style !== 'host')
    throw wrongValue('--s3-style', style, 'path or host');
  return { endpoint, region, forcePathStyle: style && style === 'path' };
}

/** Parses `--at`. A zone is required, or the result would depend on the machine's time zone. */
function timeOf(text: string): Date {
  const time = new Date(text.trim());
  const day = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d.*(Z|[+-]\d\d:?\d\d)$/i.exec(text.trim())?.[1];
  // `Date` turns February 30 into a day in March.
  const exists = day !== undefined && new Date(day).toJSON()?.startsWith(day) === true;
  if (exists && !Number.isNaN(time.getTime())) return time;
  const message = `--at is ${JSON.stringify(text)}: it must be a time that exists, with a zone, such as 2026-12-24T18:00:00Z`;
  throw new QuorateError('invalid-config', message);
}

function describe({ source, from, unreachable, loss }: ClusterRestore, restored: boolean): string {
  if (source === 'sealed') return loss;
  const origin = {
    backup: 'the backup',
    replica: `the replica ${from}`,
    directory: from,
    empty: 'nothing',
  }[source];
  return [
    ...unreachable.map((member) => `No response from ${member}.`),
    `${restored ? 'Restored' : 'Would restore'} from ${origin}. ${loss}`,
    restored
      ? 'Waiting replicas start by themselves. Restart those that were already serving.'
      : 'Nothing was changed. Make sure that the missing members are gone for good, and confirm with --yes.',
  ].join('\n');
}
