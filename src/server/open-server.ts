/**
 * A complete etcd-compatible server: a cluster member, the key-value service and the client API.
 * {@link EtcdFront} and {@link Listening} can also be used separately.
 *
 * Tools that start etcd wait for the log lines `published`, `enabled capabilities for version` and
 * `ready to serve client requests`.
 */

import { QuorateError } from '../base/errors.ts';
import { clusterVersion, etcdVersion } from '../base/etcd-version.ts';
import { Timeline } from '../console/timeline.ts';
import { addressText, isLoopback, parseClientUrls, parseUrls } from '../etcd/urls.ts';
import type { EndedCall } from '../grpc/server.ts';
import type { Kv } from '../kv/api.ts';
import { openKv } from '../kv/open-kv.ts';
import { recoverLostMajorityOn } from '../member/cluster/lost-majority.ts';
import type { Member } from '../member/member.ts';
import { openMemberOn } from '../member/open-member.ts';
import type { MemberOptions } from '../member/options.ts';
import { watchCredentials } from '../member/tls/read-credentials.ts';
import type { Bcrypt } from '../ports/bcrypt.ts';
import type { Compression } from '../ports/compression.ts';
import type { ReadConsolePage } from '../ports/console-page.ts';
import type { Http } from '../ports/http.ts';
import type { Logger } from '../ports/logger.ts';
import type { Ports } from '../ports/ports.ts';
import type { ProcessStats } from '../ports/process-stats.ts';
import type { Signing } from '../ports/signing.ts';
import type { TextFiles } from '../ports/text-files.ts';
import { absentKv } from './absent-kv.ts';
import { checkedKv } from './checked-kv.ts';
import { EtcdFront } from './etcd-front.ts';
import { alertMetrics } from './http/alert-metrics.ts';
import { DiskTimes, PeerLinks } from './http/metric-sources.ts';
import { measured } from './measured-ports.ts';
import { kvOptions, memberOptions } from './member-settings.ts';
import { untilCounted, untilReady } from './readiness.ts';
import { Reception } from './reception.ts';
import type { ServerSettings } from './settings/settings.ts';
import { namingFile } from './tls.ts';
import { tokenOptions } from './token-settings.ts';
import { Ui } from './ui.ts';

/** The platform dependencies of a server. */
export interface ServerPorts extends Ports {
  readonly http: Http;
  readonly compression: Compression;
  readonly textFiles: TextFiles;
  readonly signing: Signing;
  readonly bcrypt: Bcrypt;
  readonly readConsolePage: ReadConsolePage;
  readonly processStats: () => ProcessStats;
}

/** Server ports, with their disk latency metrics. */
interface WatchedPorts extends ServerPorts {
  readonly diskTimes: DiskTimes;
}

/** Options for opening a server, in addition to its settings. */
export interface ServerOpening {
  /** Aborts opening. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called once the client listeners are open: when the server is ready, or earlier if the cluster
   * takes longer than `clusterWaitMs` to form.
   */
  readonly listening?: (() => void) | undefined;
}

/** How long in-flight calls may continue during shutdown. */
const graceMs = 5_000;
/** How long to wait for the cluster before listening for clients anyway. It is etcd's default. */
const clusterWaitMsDefault = 5_000;

/** A running server. */
export class Server {
  readonly member: Member;
  /** The key-value service, for in-process access. */
  readonly kv: Kv;
  readonly front: EtcdFront;
  readonly #reception: Reception;
  readonly #stopWatching: () => void;
  #closing: Promise<void> | undefined;

  /** Use {@link openServerOn}. */
  constructor(init: {
    readonly member: Member;
    readonly kv: Kv;
    readonly front: EtcdFront;
    readonly reception: Reception;
    readonly stopWatching: () => void;
  }) {
    this.member = init.member;
    this.kv = checkedKv(init.kv);
    this.front = init.front;
    this.#reception = init.reception;
    this.#stopWatching = init.stopWatching;
  }

  /** The client URLs, with their assigned ports. */
  get clientUrls(): readonly string[] {
    return this.#reception.clientUrls;
  }

  /** Resolves when the member stops: with null after `close()`, or else with the cause. */
  get closed(): Promise<QuorateError | null> {
    return this.member.closed;
  }

  /** Shuts down gracefully: rejects new calls, finishes pending ones and transfers leadership. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#stopWatching();
    await this.#reception.close(graceMs);
    await this.kv.close();
    await this.member.close();
  }
}

/**
 * Opens a server on the given I/O interfaces (ports). `openServer` passes those of the platform.
 * @throws QuorateError see `openServer`
 */
export async function openServerOn(
  given: ServerPorts,
  settings: ServerSettings,
  opening: ServerOpening = {},
): Promise<Server> {
  const { clock } = given;
  const timeline = new Timeline(clock);
  const logger = timeline.recording(given.logger);
  const diskTimes = new DiskTimes();
  const ports = { ...measured(given, diskTimes), logger, diskTimes };
  logger.info({ version: etcdVersion, given: settings.given }, 'starting a server');
  for (const warning of settings.warnings) logger.warn({}, warning);
  checkExposure(settings, logger);
  const reception = new Reception(ports, settings, frontOn(absentKv, ports, settings));
  const aborter = new AbortController();
  const giveUp = (reason: unknown): void => aborter.abort(reason);
  const canceled = (): void => giveUp(new QuorateError('aborted', 'server startup was aborted'));
  opening.signal?.addEventListener('abort', canceled, { once: true });
  if (opening.signal?.aborted) canceled();
  let { listening } = opening;
  const listens = (): void => {
    listening?.();
    listening = undefined;
  };
  const { clusterWaitMs = clusterWaitMsDefault } = settings;
  const stopWaiting = clock.after(clusterWaitMs, () => {
    logger.warn({ clusterWaitMs }, 'no leader yet; accepting client connections anyway');
    reception.openToClients().then(listens, giveUp);
  });
  try {
    await reception.openPages();
    await reception.tryToListen();
    const { signal } = aborter;
    const server = await openBehind(reception, { ports, settings, timeline, signal, giveUp });
    stopWaiting();
    listens();
    return server;
  } catch (error) {
    stopWaiting();
    await reception.close(0);
    throw aborter.signal.aborted ? aborter.signal.reason : error;
  } finally {
    opening.signal?.removeEventListener('abort', canceled);
  }
}

/** Opens the member and its key-value service, and routes the listeners' requests to them. */
async function openBehind(
  reception: Reception,
  init: {
    readonly ports: WatchedPorts;
    readonly settings: ServerSettings;
    readonly timeline: Timeline;
    readonly signal: AbortSignal;
    readonly giveUp: (reason: unknown) => void;
  },
): Promise<Server> {
  const { ports, settings, timeline, signal, giveUp } = init;
  const { logger } = ports;
  const token = await tokenOptions(ports, settings);
  if (settings.forceNewCluster) await forceNewCluster(ports, logger);
  const undo: (() => Promise<void>)[] = [];
  try {
    const served: { kv?: Kv } = {};
    const options: MemberOptions = {
      ...(await memberOptions(ports, settings)),
      // As in etcd, a member may join only after it was announced with `member add`.
      admits: (address) => served.kv?.isAnnounced(address) === true,
      signal,
    };
    const member = await openMemberOn(ports, options, { isOperated: true }).catch((error) => {
      throw namingFile(error, settings.peerTls, 'peer');
    });
    undo.push(() => member.close());
    // Abort opening if the member stops, as it does on learning that it was removed while offline.
    // Otherwise opening would hang.
    member.closed.then((error) =>
      giveUp(error ?? new QuorateError('closing', 'the member has closed')),
    );
    const stopWatching =
      settings.peerTls === undefined
        ? () => {}
        : watchCredentials(ports, settings.peerTls, (credentials) => member.reload(credentials));
    logger.info(
      { memberId: String(member.id), name: settings.name, cluster: settings.clusterToken },
      'the member has started',
    );
    const { bcrypt } = ports;
    const kv = await openKv({ ...kvOptions(ports, settings, member), token, bcrypt, signal });
    undo.push(() => kv.close());
    served.kv = kv;
    await untilCounted(kv, member, signal);
    const { ui: rights = 'read' } = settings;
    const hostNames = knownNames(settings);
    const { clock, readConsolePage: readPage } = ports;
    const ui =
      rights === 'off'
        ? undefined
        : new Ui({ member, kv, clock, readPage, hostNames, timeline, rights });
    const alerts = () =>
      alertMetrics({ member, kv }, ports, [...reception.credentials, member.credentials]);
    const front = frontOn(kv, ports, settings, { ui, alerts });
    reception.use(front);
    await reception.openToClients();
    const server = new Server({ member, kv, front, reception, stopWatching });
    await publish(server, settings, ports);
    return server;
  } catch (error) {
    for (const close of undo.reverse()) await close().catch(() => {});
    throw error;
  }
}

function frontOn(
  kv: Kv,
  ports: WatchedPorts,
  settings: ServerSettings,
  { ui, alerts }: { readonly ui?: Ui | undefined; readonly alerts?: () => Promise<string> } = {},
): EtcdFront {
  return new EtcdFront({
    kv,
    ui,
    clock: ports.clock,
    compression: ports.compression,
    requestBytesMax: settings.requestBytesMax,
    ended: slowRequestWarning(settings, ports.logger),
    gateway: settings.gateway,
    certificateNamesUser: settings.clientTls?.certificateNamesUser ?? true,
    hostNames: knownNames(settings),
    origins: settings.origins,
    surroundings: {
      process: ports.processStats,
      disk: ports.diskTimes,
      peers: new PeerLinks(() => kv.peers(), ports.clock),
      alerts,
    },
  });
}

/** Applies `--force-new-cluster`. As in etcd, it does nothing if the directory has no member. */
async function forceNewCluster(ports: ServerPorts, logger: Logger): Promise<void> {
  try {
    const { name, groups } = await recoverLostMajorityOn(ports);
    const message =
      'force-new-cluster: removed all other members; continuing as a single-member cluster';
    logger.warn({ name, groups: groups.length }, message);
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'not-a-member') throw error;
  }
}

/** Warns if `--initial-advertise-peer-urls` has changed: it applies only to the first start. */
function warnOfOtherAddress(member: Member, settings: ServerSettings, logger: Logger): void {
  const known = member.members().find(({ id }) => id === member.id)?.address;
  const given = parseUrls(settings.advertisePeerUrls, 'initial-advertise-peer-urls');
  const isGiven = 'initial-advertise-peer-urls' in settings.given;
  if (!isGiven || given.some(({ address }) => addressText(address) === known)) return;
  const message =
    'the configured peer address differs from the one registered in the cluster: change it with "member update"';
  logger.warn({ known, given: settings.advertisePeerUrls }, message);
}

/**
 * Warns if `--initial-cluster` lists others but this member is alone. The flag applies only to the
 * first start, so a member that was bootstrapped alone stays alone.
 */
function warnOfOthersMissing(member: Member, settings: ServerSettings, logger: Logger): void {
  const others = settings.initialCluster.filter(({ name }) => name !== settings.name);
  if (member.members().length > 1 || others.length === 0) return;
  const message =
    'ignoring initial-cluster, because the data directory already holds a single-member ' +
    'cluster: add the others with "member add", or bootstrap again from an empty directory';
  logger.warn({ 'initial-cluster': others.map(({ name }) => name) }, message);
}

/** Publishes this member's client URLs to the cluster, and announces that it is serving. */
async function publish(
  server: Server,
  settings: ServerSettings,
  { clock, logger }: Pick<Ports, 'clock' | 'logger'>,
): Promise<void> {
  const { kv } = server;
  const wanted = settings.advertiseClientUrls;
  // A port assigned by the system is known only now.
  const urls = wanted.some((url) => /^http.*:0\/?$/.test(url)) ? server.clientUrls : wanted;
  const { clusterWaitMs: limitMs = clusterWaitMsDefault } = settings;
  warnOfOtherAddress(server.member, settings, logger);
  warnOfOthersMissing(server.member, settings, logger);
  const isLed = await untilReady(kv, urls, { clock, limitMs });
  if (!isLed) logger.warn({}, 'no leader: only serializable (local) reads are available');
  const fields = { memberId: kv.memberId.toString(16), clusterId: kv.clusterId.toString(16) };
  logger.info(
    { ...fields, name: settings.name, clientUrls: urls },
    'published member to the cluster',
  );
  logger.info({ clusterVersion }, 'enabled capabilities for version');
  for (const url of server.clientUrls) {
    logger.info({ url, version: etcdVersion }, 'ready to serve client requests');
    const how = /^(https|unixs):/.test(url) ? 'securely' : 'insecurely';
    logger.info({ url }, `serving client traffic ${how}`);
  }
}

/** Logs slow requests with etcd's message, which operators search for. */
function slowRequestWarning(
  { slowRequestMs }: ServerSettings,
  logger: Logger,
): (call: EndedCall) => void {
  return ({ path, type, code, tookMs }) => {
    if (slowRequestMs === 0 || type !== 'unary' || tookMs < slowRequestMs) return;
    if (path === '/quoratepb.Store/Poll') return;
    logger.warn({ method: path, code, tookMs }, 'request stats');
  };
}

/** The host names that requests may use: the configured ones, and those in advertised URLs. */
function knownNames({ hostNames, ...settings }: ServerSettings): string[] {
  const { advertiseClientUrls, listenClient, listenClientHttp } = settings;
  const advertised = parseClientUrls(advertiseClientUrls, 'advertise-client-urls');
  const endpoints = [...advertised, ...listenClient, ...listenClientHttp];
  return [...hostNames, ...endpoints.map(({ address }) => address.host)];
}

/**
 * Warns about or rejects unencrypted listeners that other machines can reach, and certificates that
 * no listener uses.
 */
function checkExposure(settings: ServerSettings, logger: Logger): void {
  const forClients = [...settings.listenClient, ...settings.listenClientHttp];
  const listened = [...forClients, ...settings.listenMetrics];
  if (settings.clientTls !== undefined && !listened.some(({ secure }) => secure)) {
    const urls = listened.map(({ url }) => url).join(',');
    const message = `a certificate is configured for client traffic, but no client URL uses https: ${urls}`;
    if (settings.strictSecurity) throw new QuorateError('insecure-listener', message);
    logger.warn({ urls }, `${message}; clients connect without TLS`);
  }
  const exposed = [...forClients, ...settings.listenPeer].filter(
    ({ address, secure }) => !secure && !isLoopback(address.host),
  );
  for (const { url } of exposed) {
    const message = `${url} is reachable from other hosts without TLS: anyone who can connect can read and write all data`;
    if (settings.strictSecurity) throw new QuorateError('insecure-listener', message);
    logger.warn({ url }, message);
  }
}
