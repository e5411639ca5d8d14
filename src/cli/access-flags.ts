/** The flags with which commands connect to a running member. */

import { type Client, connect, readAccess } from '../client.ts';
import type { ParsedFlags } from './flags.ts';

/** The flags, for {@link parseFlags}. */
export const accessKinds = {
  member: 'text',
  'secret-file': 'list',
  'ca-file': 'text',
  'cert-file': 'text',
  'key-file': 'text',
} as const;

/** The flags' help text. */
export const accessUsage = `  --secret-file FILE     file with the cluster secret, if one is set; repeat it to try several
  --ca-file, --cert-file, --key-file FILE   PEM files, if the members use TLS`;

/** The parsed flag values. */
export type AccessFlags = ParsedFlags<typeof accessKinds>['flags'];

/** The `secret` option for the given files, if there are any. */
export async function secretsIn(paths: readonly string[]): Promise<{ secret?: string | string[] }> {
  const files = await Promise.all(paths.map((secretFile) => readAccess({ secretFile })));
  return files.length > 1 ? { secret: files.map(({ secret }) => secret!) } : { ...files[0] };
}

/** Creates a client for the member named by --member. Throws if a credential file is unusable. */
export async function clientOf(address: string, flags: AccessFlags): Promise<Client> {
  return connect({ endpoints: [address], ...(await accessOf(flags)) });
}

/** The `secret` and `tls` options. Throws if a credential file is unusable. */
export async function accessOf(flags: Omit<AccessFlags, 'member'>) {
  const files = {
    ...(flags['ca-file'] === undefined ? {} : { caFile: flags['ca-file'] }),
    ...(flags['cert-file'] === undefined ? {} : { certFile: flags['cert-file'] }),
    ...(flags['key-file'] === undefined ? {} : { keyFile: flags['key-file'] }),
  };
  return { ...(await secretsIn(flags['secret-file'])), ...(await readAccess(files)) };
}
