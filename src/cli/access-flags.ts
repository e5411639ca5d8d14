/** The flags with which commands connect to a running member. */

import { type Client, connect, readAccess, readSecretFile } from '../client.ts';
import { QuorateError } from '../index.ts';
import type { ParsedFlags } from './flags.ts';

/** The flags, for {@link parseFlags}. */
export const accessKinds = {
  member: 'text',
  'secret-file': 'list',
  'secret-env': 'list',
  'ca-file': 'text',
  'cert-file': 'text',
  'key-file': 'text',
} as const;

/** The flags' help text. */
export const accessUsage = `  --secret-file FILE     file with the cluster secret, if one is set; repeat it to try several
  --secret-env NAME      variable with that secret (default: QUORATE_SECRET; with --bucket, also STORE_SECRET)
  --ca-file, --cert-file, --key-file FILE   PEM files, if the members use TLS`;

/** The parsed flag values. */
export type AccessFlags = ParsedFlags<typeof accessKinds>['flags'];

/** The flags of commands that read a bucket's backup. */
export const keyKinds = { 'encryption-key-file': 'list', 'encryption-key-env': 'list' } as const;

/** Their help text. */
export const keyUsage = `  --encryption-key-file FILE   file with the backup's encryption key; repeat it to try several
  --encryption-key-env NAME    variable with that key (default: QUORATE_ENCRYPTION_KEY or STORE_ENCRYPTION_KEY)`;

interface WithBucket {
  readonly bucket?: string | undefined;
}

/** The most secrets that a client tries. */
const secretsMax = 8;

/** The `secret` option, if the flags or the environment have one. */
export async function secretsOf(
  flags: Pick<AccessFlags, 'secret-file' | 'secret-env'> & WithBucket,
): Promise<{ secret?: string | string[] }> {
  // `quorate init` uses the `STORE_` names, and only for a cluster with a bucket.
  const defaults = ['QUORATE_SECRET', ...(flags.bucket === undefined ? [] : ['STORE_SECRET'])];
  const secrets = await spellings(flags['secret-file'], flags['secret-env'], defaults);
  if (secrets.length > 1) return { secret: secrets.slice(0, secretsMax) };
  return secrets[0] === undefined ? {} : { secret: secrets[0] };
}

/** The `encryptionKey` option, if the flags or the environment have one. */
export async function keysOf(
  flags: ParsedFlags<typeof keyKinds>['flags'],
): Promise<{ encryptionKey?: string[] }> {
  const defaults = ['QUORATE_ENCRYPTION_KEY', 'STORE_ENCRYPTION_KEY'];
  const keys = await spellings(flags['encryption-key-file'], flags['encryption-key-env'], defaults);
  return keys.length === 0 ? {} : { encryptionKey: keys };
}

/**
 * The values of the files and variables, first trimmed, then as they are, and with and without a
 * final line break: the service may have trimmed its value or not.
 * @param defaults if no file or variable is named, the first of these variables that is set counts
 */
async function spellings(
  paths: readonly string[],
  names: readonly string[],
  defaults: readonly string[],
): Promise<string[]> {
  const isNamed = paths.length + names.length > 0;
  const variables = isNamed ? names : defaults.filter((name) => process.env[name]).slice(0, 1);
  const files = await Promise.all(paths.map(readSecretFile));
  const given = variables.map(variableValue);
  // What `readFileSync(path, 'utf8')` gives the service, with any byte-order mark.
  const exact = [
    ...files.map((bytes) => new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes)),
    ...given,
  ];
  const trimmed = exact.map((value) => value.trim());
  const lines = exact.map((value) => value.replace(/\r?\n$/, ''));
  const endings = ['\n', '\r\n'].flatMap((end) => trimmed.map((value) => value + end));
  const others = [...exact, ...lines, ...endings].filter((value) => value.trim() !== '');
  return [...new Set([...trimmed, ...others])];
}

function variableValue(name: string): string {
  const value = process.env[name];
  if (value) return value;
  // The name is left out: a shell may have put the secret itself in its place.
  const text =
    'the variable that --secret-env or --encryption-key-env names is not set: give its name, without "$"';
  throw new QuorateError('invalid-config', text);
}

/** Creates a client for the member named by --member. Throws if a credential file is unusable. */
export async function clientOf(address: string, flags: AccessFlags): Promise<Client> {
  return connect({ endpoints: [address], ...(await accessOf(flags)) });
}

/** The `secret` and `tls` options. Throws if a credential file is unusable. */
export async function accessOf(flags: Omit<AccessFlags, 'member'> & WithBucket) {
  const files = {
    ...(flags['ca-file'] === undefined ? {} : { caFile: flags['ca-file'] }),
    ...(flags['cert-file'] === undefined ? {} : { certFile: flags['cert-file'] }),
    ...(flags['key-file'] === undefined ? {} : { keyFile: flags['key-file'] }),
  };
  return { ...(await secretsOf(flags)), ...(await readAccess(files)) };
}
