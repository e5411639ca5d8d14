/** `quorate/client`: access to a cluster's groups from a process that is not a member. */

import { type NamesOf, readOptions } from './base/known-options.ts';
import {
  type ClientMachines,
  type ConnectedClient,
  type ConnectOptions,
  connectOn,
  connectOptionNames,
} from './client/client.ts';
import { NodeCrypto } from './platform/crypto/node-crypto.ts';
import { nodeRandom } from './platform/crypto/node-random.ts';
import { NodeTextFiles } from './platform/files/node-text-files.ts';
import { jsonLogger } from './platform/logging/json-logger.ts';
import { NodeStreams } from './platform/net/node-streams.ts';
import { NodeClock } from './platform/node-clock.ts';
import { checkEnforceable } from './platform/tls/tls-options.ts';
import { type WithAnyLogger, withAdaptedLogger } from './ports/application-logger.ts';
import { settled } from './ports/settled.ts';

export { type ErrorCode, QuorateError } from './base/errors.ts';
export type {
  Client,
  ClientMachines,
  ConnectedClient,
  ConnectOptions,
} from './client/client.ts';
export type { ClientBackup } from './client/client-backup.ts';
export type {
  ClientGroup,
  ClientProposeOptions,
  TypedClientGroup,
} from './client/client-group.ts';
export type { SessionMark } from './engine/group/envelope.ts';
export type { BackupAsked } from './member/backup/backup-calls.ts';
export type { QueryOptions } from './member/groups/typed-group.ts';
export type { RequestOptions } from './member/requests.ts';

/** Paths of credential files for {@link readAccess}. Setting any PEM file enables TLS. */
export interface AccessFiles {
  /** The file with the shared secret. Surrounding whitespace is ignored. Default: none. */
  readonly secretFile?: string;
  /** The PEM file with the CAs that signed the members' certificates. Default: none. */
  readonly caFile?: string;
  /** The PEM file with the client certificate. Default: none. */
  readonly certFile?: string;
  /** The PEM file with the client's private key. Default: none. */
  readonly keyFile?: string;
}

const accessFileNames: NamesOf<AccessFiles> = {
  secretFile: 'text',
  caFile: 'text',
  certFile: 'text',
  keyFile: 'text',
};

/** The exact bytes, which the CLI needs for a secret that its service did not trim. @internal */
export function readSecretFile(path: string): Promise<Uint8Array> {
  return settled((done) => new NodeTextFiles().readBytes(path, done));
}

/**
 * Reads credentials for {@link connect} from files, which keeps secrets off the command line.
 * @throws QuorateError `file-not-found`, `file-too-large`, `permission-denied`, `disk-failed`
 */
export async function readAccess(
  files: AccessFiles,
): Promise<Pick<ConnectOptions, 'tls'> & { readonly secret?: string }> {
  const text = async (path: string | undefined): Promise<string | undefined> =>
    path === undefined
      ? undefined
      : settled<string>((then) => new NodeTextFiles().read(path, then));
  files = readOptions(files, accessFileNames);
  const { secretFile, caFile, certFile, keyFile } = files;
  const [secret, authority, certificate, key] = await Promise.all(
    [secretFile, caFile, certFile, keyFile].map(text),
  );
  const credentials = {
    ...(authority === undefined ? {} : { authorities: [authority] }),
    ...(certificate === undefined ? {} : { certificate }),
    ...(key === undefined ? {} : { key }),
  };
  const tls = { credentials, dialedName: 'host' } as const;
  return {
    ...(secret === undefined ? {} : { secret: secret.trim() }),
    ...(Object.keys(credentials).length === 0 ? {} : { tls }),
  };
}

/**
 * Creates a cluster client. On the first request it connects to one of the endpoints, which
 * forwards commands to the leader. Commands are retried after lost connections and leader changes,
 * and take effect only once.
 *
 * @throws QuorateError `invalid-config`
 *
 * @example
 * ```ts
 * import { machine, map } from 'quorate';
 * import { connect } from 'quorate/client';
 *
 * const counters = machine({
 *   state: { values: map<string, number>() },
 *   commands: {
 *     inc({ values }, key: string) {
 *       const next = (values.get(key) ?? 0) + 1;
 *       values.set(key, next);
 *       return next;
 *     },
 *   },
 *   queries: { get: ({ values }, key: string) => values.get(key) ?? 0 },
 * });
 *
 * const client = connect({ endpoints: ['127.0.0.1:7000'], machines: { counters } });
 * await client.counters.commands.inc('visits');
 * console.log(await client.counters.queries.get('visits'));
 * await client.close();
 * ```
 */
export function connect<Machines extends ClientMachines = Record<never, never>>(
  given: WithAnyLogger<ConnectOptions<Machines>>,
): ConnectedClient<Machines> {
  const options = readOptions(
    withAdaptedLogger<ConnectOptions<Machines>>(given),
    connectOptionNames,
  );
  if (options.tls?.credentials) checkEnforceable(options.tls.credentials);
  const ports = {
    clock: new NodeClock(),
    random: nodeRandom(),
    streams: new NodeStreams(),
    crypto: new NodeCrypto(),
    logger: options.logger || jsonLogger({ level: 'warn' }),
  };
  return connectOn(ports, options);
}
