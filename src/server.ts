/**
 * `quorate/server`: an embeddable, highly available key-value server for etcd v3 clients. It is the
 * server that `quorate serve` runs.
 */

import { QuorateError } from './base/errors.ts';
import { type NamesOf, readOptions } from './base/known-options.ts';
import { addressText, type Endpoint, parseClientUrls, parseUrls } from './etcd/urls.ts';
import {
  type RestoreReport,
  restoreSnapshotOn,
  type SnapshotStatus,
  snapshotStatus,
} from './kv/restore-snapshot.ts';
import { NodeBcrypt } from './platform/crypto/node-bcrypt.ts';
import { NodeCrypto } from './platform/crypto/node-crypto.ts';
import { NodeSigning } from './platform/crypto/node-signing.ts';
import { holdsMember, isEtcdDirectory } from './platform/files/data-directory.ts';
import { NodeTextFiles } from './platform/files/node-text-files.ts';
import {
  makeDirectoryAtomically,
  SnapshotFile,
  writeFileAtomically,
} from './platform/files/snapshot-file.ts';
import { readConsolePage } from './platform/http/console-page.ts';
import { NodeHttp } from './platform/http/node-http.ts';
import { zapLogger } from './platform/logging/zap-logger.ts';
import { NodeCompression } from './platform/node-compression.ts';
import { nodePorts } from './platform/node-ports.ts';
import { processStats } from './platform/process/process-info.ts';
import { notifyServiceManager } from './platform/process/service-manager.ts';
import { clientCertificate, peerCertificate } from './platform/tls/automatic-tls.ts';
import { userNames } from './ports/access-fields.ts';
import { type WithAnyLogger, withAdaptedLogger } from './ports/application-logger.ts';
import type { Logger } from './ports/logger.ts';
import { settled } from './ports/settled.ts';
import { openServerOn, type Server, type ServerPorts } from './server/open-server.ts';
import { type SavedSnapshot, streamSnapshotFrom } from './server/save-snapshot.ts';
import { readSettingsObject } from './server/settings/check-settings.ts';
import { readSettings, type ServerSettings } from './server/settings/settings.ts';

export { type ErrorCode, QuorateError } from './base/errors.ts';
export type { Kv } from './kv/api.ts';
export type { RestoreReport, SnapshotStatus } from './kv/restore-snapshot.ts';
export {
  type Bytes,
  type KeysOption,
  txnRequest,
} from './mvcc/make-request.ts';
export type { HttpExchange, HttpRequest } from './ports/http.ts';
export type { Logger } from './ports/logger.ts';
export { compareOf, deleteRequest, putRequest, rangeRequest } from './server/checked-kv.ts';
export { EtcdFront, type EtcdFrontOptions } from './server/etcd-front.ts';
export { Listening, type ListeningOptions } from './server/listening.ts';
export type { Server } from './server/open-server.ts';
export type { SavedSnapshot } from './server/save-snapshot.ts';
export type { ServerSettings, TlsFiles } from './server/settings/settings.ts';

/** Options of `openServer()`. */
export interface OpenServerOptions {
  /** A pino-style logger. Default: etcd-style JSON lines on stderr, at `logLevel` and above. */
  readonly logger?: Logger;
  /** Aborts startup, which then rejects with code `aborted`. Default: none. */
  readonly signal?: AbortSignal;
  /**
   * Called once the client listeners are open: when the server is ready, or after `clusterWaitMs`
   * without a quorum. Use it to start servers in sequence. Default: none.
   */
  readonly listening?: () => void;
}

const serverOptionNames: NamesOf<OpenServerOptions> = {
  logger: 'logger',
  signal: 'signal',
  listening: 'function',
};

/**
 * Reads settings as `quorate serve` does: etcd's flags, `ETCD_` and `QUORATE_` variables, or a
 * configuration file.
 *
 * @throws QuorateError `invalid-config`, `file-not-found`
 */
export function readServerSettings(
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>> = {},
): Promise<ServerSettings> {
  const files = new NodeTextFiles();
  const readFile = (path: string): Promise<string> => settled((answer) => files.read(path, answer));
  return readSettings({ args, env, readFile, holdsMember });
}

/**
 * Starts a server: a cluster member, its key-value service and its client listeners. Resolves when
 * it is ready to serve, which requires a quorum.
 *
 * @throws QuorateError `invalid-config`, `insecure-listener`, `address-in-use`, `tls-failed`,
 *   `file-not-found`, `aborted`, and those of `openMember`
 *
 * @example
 * ```ts
 * import { openServer, readServerSettings } from 'quorate/server';
 *
 * const server = await openServer(await readServerSettings(['--name', 'a']));
 * console.log(server.clientUrls);
 * await server.close();
 * ```
 */
export async function openServer(
  settings: ServerSettings,
  given: WithAnyLogger<OpenServerOptions> = {},
): Promise<Server> {
  const options = readOptions(withAdaptedLogger<OpenServerOptions>(given), serverOptionNames);
  settings = readSettingsObject(settings, 'server');
  if (isEtcdDirectory(settings.dataDir)) {
    throw new QuorateError(
      'invalid-config',
      `${settings.dataDir} contains etcd data, which Quorate cannot open directly: import ` +
        'its snapshot or database into a new directory with "quorate snapshot restore FILE --data-dir NEW"',
    );
  }
  const logger = options.logger ?? zapLogger({ level: settings.logLevel });
  const ports: ServerPorts = {
    ...nodePorts({ dataDir: settings.dataDir, logger }),
    http: new NodeHttp(),
    compression: new NodeCompression(),
    textFiles: new NodeTextFiles(),
    signing: new NodeSigning(),
    bcrypt: new NodeBcrypt(),
    readConsolePage,
    processStats,
  };
  return openServerOn(ports, await withCertificates(settings), options);
}

/**
 * Sends `READY=1`, `STOPPING=1` or `STATUS=…` to the service manager, usually systemd. Does nothing
 * if no service manager expects notifications.
 *
 * @throws QuorateError `unreachable`
 */
export function tellServiceManager(text: string): Promise<void> {
  return notifyServiceManager(text);
}

/** Generates the certificates that the server is configured to create itself. */
async function withCertificates(settings: ServerSettings): Promise<ServerSettings> {
  const { dataDir, autoTlsValidityYears: validityYears, clusterToken } = settings;
  const hostsOf = (urls: readonly string[], listened: readonly Endpoint[]): string[] =>
    [...parseClientUrls(urls, 'advertised URLs'), ...listened].map(({ address }) => address.host);
  const { tlsProtocol: protocol } = settings;
  let { clientTls, peerTls } = settings;
  if (settings.clientAutoTls && clientTls === undefined) {
    const hosts = hostsOf(settings.advertiseClientUrls, settings.listenClient);
    const files = await clientCertificate({ dataDir, hosts, validityYears });
    clientTls = { ...files, clientCertificateRequired: false, protocol };
  }
  if (settings.peerAutoTls && peerTls === undefined) {
    const hosts = hostsOf(settings.advertisePeerUrls, settings.listenPeer);
    const files = await peerCertificate({ dataDir, hosts, validityYears }, clusterToken);
    peerTls = { ...files, clientCertificateRequired: true, protocol };
  }
  return { ...settings, clientTls, peerTls };
}

const restoreOptionNames = {
  skipHashCheck: 'boolean',
  bumpRevision: 'number',
  markCompacted: 'boolean',
  withoutAuth: 'boolean',
};

/**
 * Creates the data directory `settings.dataDir` from a snapshot that `etcdctl snapshot save` took
 * of etcd or Quorate. Keys, revisions, leases, users and roles are preserved. Restore the same file
 * on each initial member of the new cluster, then start them as usual.
 *
 * @param options.skipHashCheck accepts a database file without a checksum. Default false.
 * @param options.bumpRevision added to the revision, for clients that have seen revisions newer
 *   than the snapshot. Default 0.
 * @param options.markCompacted marks all earlier revisions as compacted. Default false.
 * @param options.withoutAuth disables authentication. Required if passwords were hashed with an
 *   unsupported cost and must be reset. Default false.
 * @throws QuorateError `snapshot-damaged`, `file-exists` if the directory exists, `file-not-found`,
 *   `invalid-config`, `invalid-auth-management`, or a disk error; no directory is created then
 */
export async function restoreSnapshot(
  file: string,
  settings: ServerSettings,
  options: {
    readonly skipHashCheck?: boolean;
    readonly bumpRevision?: number;
    readonly markCompacted?: boolean;
    readonly withoutAuth?: boolean;
  } = {},
): Promise<RestoreReport> {
  options = readOptions(options, restoreOptionNames);
  settings = readSettingsObject(settings, 'restore');
  const { skipHashCheck = false, bumpRevision = 0, markCompacted = false } = options;
  const { withoutAuth = false } = options;
  const { name, dataDir, clusterToken, initialCluster } = settings;
  const founders = initialCluster.map((peer) => ({
    name: peer.name,
    address: addressText(parseUrls([peer.url], 'initial-cluster')[0]!.address),
  }));
  const changes = { bumpRevision, markCompacted, withoutAuth, skipHashCheck };
  const source = new SnapshotFile(file);
  try {
    return await makeDirectoryAtomically(dataDir, (path) =>
      restoreSnapshotOn(nodePorts({ dataDir: path }), source, {
        ...changes,
        name,
        founders,
        clusterToken,
      }),
    );
  } finally {
    source.close();
  }
}

const saveOptionNames = {
  url: 'text',
  user: userNames,
  allowInsecure: 'boolean',
  authorityPath: 'text',
  certificatePath: 'text',
  keyPath: 'text',
};

/**
 * Saves an etcd snapshot of a running Quorate or etcd server. The file appears only once it is
 * complete, verified and durable, and replaces any existing file.
 *
 * @throws QuorateError `invalid-config`, `insecure-listener`, `connection-refused`, `timeout`,
 *   `tls-failed`, `rpc-failed`, `rpc-unavailable`, `snapshot-damaged`, `file-not-found`, or a disk error
 */
export async function saveSnapshot(
  file: string,
  options: {
    /** `http://HOST:PORT`, or `https://`. */
    readonly url: string;
    readonly user?: { readonly name: string; readonly password: string };
    /** Allows sending the password to another host without TLS. Default false. */
    readonly allowInsecure?: boolean | undefined;
    /** The CA file for `https`. Default: the system's CAs. */
    readonly authorityPath?: string | undefined;
    /** The client certificate file. Default: none. */
    readonly certificatePath?: string | undefined;
    /** The client's private key file. Default: none. */
    readonly keyPath?: string | undefined;
  },
): Promise<SavedSnapshot> {
  options = readOptions(options, saveOptionNames);
  const files = new NodeTextFiles();
  const read = async (path: string | undefined): Promise<string | undefined> =>
    path === undefined ? undefined : settled((answer) => files.read(path, answer));
  const { url, user, allowInsecure, authorityPath, certificatePath, keyPath } = options;
  const paths = [authorityPath, certificatePath, keyPath];
  const [authority, certificate, key] = await Promise.all(paths.map(read));
  const source = {
    url,
    allowInsecure,
    ...(user === undefined ? {} : { user }),
    credentials: {
      ...(authority === undefined ? {} : { authorities: [authority] }),
      ...(certificate === undefined ? {} : { certificate }),
      ...(key === undefined ? {} : { key }),
    },
  };
  const ports = {
    ...nodePorts({ dataDir: '.' }),
    http: new NodeHttp(),
    compression: new NodeCompression(),
  };
  return writeFileAtomically(file, (write) => streamSnapshotFrom(ports, source, write));
}

/**
 * Reads an etcd snapshot and returns a summary.
 * @throws QuorateError `snapshot-damaged`, `file-not-found`, or a disk error
 */
export function readSnapshotStatus(
  file: string,
  options: { readonly skipHashCheck?: boolean } = {},
): SnapshotStatus {
  options = readOptions(options, { skipHashCheck: 'boolean' });
  const source = new SnapshotFile(file);
  try {
    const { skipHashCheck = false } = options;
    return snapshotStatus(source, new NodeCrypto(), { skipHashCheck });
  } finally {
    source.close();
  }
}
