/**
 * Validated server settings with etcd's defaults. {@link readSettings} builds them from flags, and
 * embedding applications may construct them directly.
 */

import { durationMs } from '../../base/duration.ts';
import { invalid } from '../../base/invalid.ts';
import { type Endpoint, parseClientUrls, parseUrls } from '../../etcd/urls.ts';
import type { TlsProtocol } from '../../ports/streams.ts';
import { type ClusterSettings, clusterSettings } from './cluster-settings.ts';
import { checkFeatureGates } from './feature-gates.ts';
import type { FlagName } from './flag-table.ts';
import { Flags } from './flag-texts.ts';
import { type FlagSources, givenFlags } from './given-flags.ts';
import { withFamilies, withPeerScheme } from './listener-settings.ts';
import { clientTls, ineffectiveTls, peerTls, type TlsFiles, tlsProtocol } from './tls-settings.ts';

export type { TlsFiles } from './tls-settings.ts';

/** The configuration of a server. */
export interface ServerSettings extends ClusterSettings {
  readonly name: string;
  readonly dataDir: string;
  /** Where keys and values are held. `disk` supports data larger than memory. */
  readonly store: 'memory' | 'disk';
  readonly listenClient: readonly Endpoint[];
  /** Dedicated HTTP listeners. If there are any, the other client listeners serve only gRPC. */
  readonly listenClientHttp: readonly Endpoint[];
  readonly advertiseClientUrls: readonly string[];
  /** The peer listeners. The first is advertised unless another URL is configured. */
  readonly listenPeer: readonly Endpoint[];
  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  /** The store size above which writes are rejected. 0 means 2 GiB; negative means no quota. */
  readonly quotaBytes: number;
  readonly requestBytesMax: number;
  readonly txnOperationsMax: number;
  readonly streamsMax: number;
  readonly learnersMax: number;
  /** Compacts history by age (`retention` in ms) or by the number of revisions to retain. */
  readonly autoCompaction:
    | { readonly mode: 'periodic' | 'revision'; readonly retention: number }
    | undefined;
  readonly strictReconfiguration: boolean;
  /** Starts despite a corrupt log, and recovers the lost entries from peers. Default false. */
  readonly repair?: boolean;
  /** Removes all other members and continues as a single-member cluster. */
  readonly forceNewCluster: boolean;
  /** The token type in etcd's syntax: `simple` or `jwt,…`. */
  readonly authToken: string;
  readonly authTokenTtlMs: number;
  readonly pingIntervalMsMin: number;
  readonly keepAliveIntervalMs: number;
  readonly keepAliveTimeoutMs: number;
  readonly progressNotifyIntervalMs: number;
  /**
   * How long to wait for a quorum before listening and notifying the service manager. Default
   * 5,000.
   */
  readonly clusterWaitMs?: number;
  /** Client requests that take longer are logged as warnings; 0 disables this. */
  readonly slowRequestMs: number;
  readonly listenMetrics: readonly Endpoint[];
  readonly clientTls: TlsFiles | undefined;
  readonly tlsProtocol: TlsProtocol;
  /** Generates a certificate in the data directory if `clientTls` is not set. */
  readonly clientAutoTls: boolean;
  readonly peerTls: TlsFiles | undefined;
  /** Generates a peer certificate, signed by a CA derived from the cluster token. */
  readonly peerAutoTls: boolean;
  /** The validity period of generated certificates. */
  readonly autoTlsValidityYears: number;
  /** Host names that browsers may use, besides loopback, IP addresses and advertised names. */
  readonly hostNames: readonly string[];
  /** The allowed CORS origins. */
  readonly origins: readonly string[];
  readonly gateway: boolean;
  /**
   * The access level of the web console at `/ui/`; `off` disables it. With authentication enabled,
   * each user's own permissions apply. Default `read`.
   */
  readonly ui?: 'read' | 'write' | 'off';
  readonly strictSecurity: boolean;
  readonly logLevel: 'debug' | 'info' | 'warn' | 'error';
  /** The explicitly configured values by etcd flag name, for logging. */
  readonly given: Readonly<Record<string, string | number>>;
  /** Warnings to log at startup. */
  readonly warnings: readonly string[];
}

/** The sources of settings, and a check for an existing member. */
export interface SettingsSources extends FlagSources {
  /** Whether a directory already holds a member, whose stored membership then applies. */
  readonly holdsMember?: (dataDir: string) => Promise<boolean>;
}

/** The upper bound of the request size limit: two requests must fit in a log segment. */
const requestBytesCeiling = 32 * 2 ** 20 - 65_536;

/** Reads flags, environment and configuration file. Throws `invalid-config`. */
export async function readSettings(sources: SettingsSources): Promise<ServerSettings> {
  const given = await givenFlags(sources);
  const flags = new Flags(given.texts);
  const name = flags.text('name');
  const dataDir = flags.text('data-dir') || `${name}.etcd`;
  const isThere = (await sources.holdsMember?.(dataDir)) === true;
  flags.refuse(isThere);
  checkDeprecation(flags.text('v2-deprecation'));
  checkFeatureGates(flags);
  const warnings = [...given.warnings];
  const listenPeer = parseUrls(flags.list('listen-peer-urls'), 'listen-peer-urls');
  if (listenPeer.length === 0) throw invalid('listen-peer-urls: at least one URL is required');
  const heartbeatIntervalMs = flags.integer('heartbeat-interval', { least: 1 });
  const electionTimeoutMs = flags.integer('election-timeout', { least: 1, most: 50_000 });
  if (5 * heartbeatIntervalMs > electionTimeoutMs) {
    throw invalid(
      `--election-timeout[${electionTimeoutMs}ms] should be at least as 5 times as ` +
        `--heartbeat-interval[${heartbeatIntervalMs}ms]`,
    );
  }
  const settings: ServerSettings = {
    name,
    dataDir,
    store: storeKind(flags.text('store')),
    listenClient: clientEndpoints(flags, 'listen-client-urls'),
    listenClientHttp: clientEndpoints(flags, 'listen-client-http-urls'),
    advertiseClientUrls: advertisedUrls(flags),
    listenPeer,
    ...clusterSettings(flags, name, isThere),
    heartbeatIntervalMs,
    electionTimeoutMs,
    quotaBytes: flags.integer('quota-backend-bytes', { least: -(2 ** 52) }),
    requestBytesMax: Math.min(
      flags.integer('max-request-bytes', { least: 1 }),
      requestBytesCeiling,
    ),
    txnOperationsMax: flags.integer('max-txn-ops', { least: 1 }),
    streamsMax: Math.min(flags.integer('max-concurrent-streams', { least: 1 }), 2 ** 31 - 1),
    learnersMax: flags.integer('max-learners', { least: 1 }),
    autoCompaction: autoCompaction(flags),
    strictReconfiguration: flags.switch('strict-reconfig-check'),
    repair: flags.switch('repair'),
    forceNewCluster: flags.switch('force-new-cluster'),
    clientAutoTls: flags.switch('auto-tls'),
    peerAutoTls: flags.switch('peer-auto-tls'),
    autoTlsValidityYears: flags.integer('self-signed-cert-validity', { least: 1, most: 100 }),
    authToken: flags.text('auth-token'),
    authTokenTtlMs: 1_000 * flags.integer('auth-token-ttl', { least: 1 }),
    pingIntervalMsMin: flags.duration('grpc-keepalive-min-time'),
    keepAliveIntervalMs: flags.duration('grpc-keepalive-interval') || 2 ** 31 - 1,
    keepAliveTimeoutMs: flags.duration('grpc-keepalive-timeout') || 20_000,
    progressNotifyIntervalMs: flags.duration('watch-progress-notify-interval'),
    clusterWaitMs: flags.duration('wait-cluster-ready-timeout'),
    slowRequestMs: flags.duration('warning-unary-request-duration'),
    listenMetrics: clientEndpoints(flags, 'listen-metrics-urls'),
    tlsProtocol: tlsProtocol(flags),
    clientTls: clientTls(flags, ineffectiveTls(flags, clientListeners, warnings)),
    peerTls: peerTls(flags, ineffectiveTls(flags, ['listen-peer-urls'], warnings)),
    hostNames: flags.list('host-whitelist'),
    origins: flags.list('cors'),
    gateway: flags.switch('enable-grpc-gateway'),
    ui: uiKind(flags.text('ui')),
    strictSecurity: flags.switch('strict-security'),
    logLevel: logLevel(flags.text('log-level')),
    given: flags.given(),
    warnings: [...warnings, ...flags.withoutEffect(), ...doubts(flags)],
  };
  checkTogether(settings);
  return withPeerScheme(withFamilies(settings, flags), flags);
}

const clientListeners = [
  'listen-client-urls',
  'listen-client-http-urls',
  'listen-metrics-urls',
] as const;

function clientEndpoints(flags: Flags, name: FlagName): readonly Endpoint[] {
  return parseClientUrls(flags.list(name), name);
}

/** The advertised client URLs, which default to the listen URLs. */
function advertisedUrls(flags: Flags): readonly string[] {
  const isTold = flags.isGiven('advertise-client-urls') || !flags.isGiven('listen-client-urls');
  if (isTold) return flags.list('advertise-client-urls');
  return flags.list('listen-client-urls').map((url) => url.replace(anyAddress, '$1localhost$2'));
}

/** A wildcard address, which other machines cannot connect to. */
const anyAddress = /^(https?:\/\/)(?:0\.0\.0\.0|\[::\])(:|$)/;

/** Warnings about settings that are valid but probably unintended. */
function doubts(flags: Flags): string[] {
  const doubts: string[] = [];
  if (flags.switch('peer-auto-tls')) {
    const text = 'peers are authenticated only by initial-cluster-token: keep it secret';
    doubts.push(`peer-auto-tls: ${text}`);
  }
  const isTold = flags.isGiven('advertise-client-urls');
  if (!isTold && flags.list('listen-client-urls').some((url) => anyAddress.test(url))) {
    const text = `the member list will advertise ${advertisedUrls(flags).join()}`;
    doubts.push(`listen-client-urls is given without advertise-client-urls: ${text}`);
  }
  const requestBytes = flags.integer('max-request-bytes');
  if (requestBytes > 32 * 2 ** 20) {
    doubts.push(
      `max-request-bytes: requests larger than ${requestBytesCeiling} bytes are always rejected`,
    );
  }
  return doubts;
}

const missingForMetrics =
  'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url';

/** Validates constraints that involve several settings. */
function checkTogether(settings: ServerSettings): void {
  const { name, listenClient } = settings;
  const hasClientTls = settings.clientTls !== undefined || settings.clientAutoTls;
  const hasPeerTls = settings.peerTls !== undefined || settings.peerAutoTls;
  if (name === '') throw invalid('a member needs a name');
  if (listenClient.length === 0) throw invalid('listen-client-urls: at least one URL is required');
  for (const { secure, url } of [...listenClient, ...settings.listenClientHttp]) {
    const scheme = url.split(':', 1)[0];
    if (secure && !hasClientTls) throw invalid(`${scheme} needs cert-file and key-file`);
  }
  for (const { secure } of settings.listenMetrics) {
    if (secure && !hasClientTls) throw invalid(missingForMetrics);
  }
  if (settings.listenPeer.some(({ secure }) => secure) && !hasPeerTls) {
    throw invalid('https between peers needs peer-cert-file, peer-key-file, peer-trusted-ca-file');
  }
}

function autoCompaction(flags: Flags): ServerSettings['autoCompaction'] {
  const mode = flags.text('auto-compaction-mode');
  const retention = flags.text('auto-compaction-retention');
  if (mode !== 'periodic' && mode !== 'revision') {
    throw invalid(`auto-compaction-mode must be periodic or revision, not "${mode}"`);
  }
  if (retention === '' || retention === '0') return undefined;
  if (mode === 'revision') {
    if (!/^\d{1,15}$/.test(retention))
      throw invalid('auto-compaction-retention must be a number of revisions');
    return { mode, retention: Number(retention) };
  }
  // A number without a unit is in hours.
  const ms = /^\d+$/.test(retention)
    ? Number(retention) * 3_600_000
    : durationMs(retention, 'auto-compaction-retention');
  return { mode, retention: ms };
}

/** The flag has no effect, but values that etcd rejects are rejected here too. */
function checkDeprecation(text: string): void {
  if (['', 'write-only', 'write-only-drop-data', 'gone'].includes(text)) return;
  throw invalid(`invalid value "${text}" for flag -v2-deprecation: invalid value "${text}"`);
}

function storeKind(text: string): ServerSettings['store'] {
  if (text === 'memory' || text === 'disk') return text;
  throw invalid(`store must be memory or disk, not "${text}"`);
}

function uiKind(text: string): 'read' | 'write' | 'off' {
  if (text === 'read' || text === 'write' || text === 'off') return text;
  throw invalid(`ui must be read, write or off, not "${text}"`);
}

function logLevel(text: string): ServerSettings['logLevel'] {
  const level = text.toLowerCase();
  switch (level) {
    case '':
      return 'info';
    case 'debug':
    case 'info':
    case 'warn':
    case 'error':
      return level;
    case 'warning':
      return 'warn';
    case 'dpanic':
    case 'panic':
    case 'fatal':
      return 'error';
    default:
      throw invalid(`log-level: unknown level "${text}"`);
  }
}
