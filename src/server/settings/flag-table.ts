/**
 * etcd's flags: their types, defaults and level of support. The command line, the environment
 * (`ETCD_` or `QUORATE_` plus the upper-case name) and the configuration file all use this table,
 * so they cannot drift apart.
 *
 * Source: etcd 3.6, server/etcdmain/config.go; shared meanings in its configuration guide.
 */

/** How a flag's value is parsed. */
export type FlagKind = 'text' | 'switch' | 'whole' | 'duration' | 'list';

/** The definition of a flag. */
export interface Flag {
  readonly kind: FlagKind;
  /** The default value, in command-line syntax. */
  readonly standard: string;
  /** Why the flag is accepted but ignored. Undefined if it has an effect. */
  readonly without?: string;
  /** Why only the default is accepted: the server cannot honor other values. */
  readonly refused?: string;
}

const flag = (kind: FlagKind, standard = ''): Flag => ({ kind, standard });
const ignored = (kind: FlagKind, without: string): Flag => ({ kind, standard: '', without });
const refused = (kind: FlagKind, why: string): Flag => ({ kind, standard: '', refused: why });

const ownLog = 'Quorate manages its own log files and their sizes';
/** etcd's exact deprecation message. */
const late = 'is deprecated in 3.6 and will be decommissioned in 3.8';
const noV2 = 'the v2 API is not supported';
const ownStore = "Quorate's store has its own settings";
const ownReads = 'Quorate handles this automatically';
const ownLogger = 'logs are always written to stderr as zap-style JSON';
const noTraces = 'tracing is not supported';
const noDiscovery = 'discovery services are not supported: list the members in initial-cluster';
const steadily = 'space is reclaimed continuously in the background';
const noProxy = 'the v2 proxy is not supported';
const ownPace = 'peer connections use their own timeouts';

export const flagTable = {
  name: flag('text', 'default'),
  'data-dir': flag('text'),
  'wal-dir': ignored('text', 'the write-ahead log is always stored in the data directory'),
  'config-file': flag('text'),
  'listen-client-urls': flag('list', 'http://localhost:2379'),
  'listen-client-http-urls': flag('list'),
  'advertise-client-urls': flag('list', 'http://localhost:2379'),
  'listen-peer-urls': flag('list', 'http://localhost:2380'),
  'initial-advertise-peer-urls': flag('list', 'http://localhost:2380'),
  'initial-cluster': flag('text'),
  'initial-cluster-state': flag('text', 'new'),
  'initial-cluster-token': flag('text', 'etcd-cluster'),
  'heartbeat-interval': flag('whole', '100'),
  'election-timeout': flag('whole', '1000'),
  'initial-election-tick-advance': ignored('switch', ownReads),
  'snapshot-count': ignored('whole', ownLog),
  'snapshot-catchup-entries': ignored('whole', ownLog),
  'max-wals': ignored('whole', `--max-wals ${late}`),
  'max-snapshots': ignored('whole', `--max-snapshots ${late}`),
  'quota-backend-bytes': flag('whole', '0'),
  'max-request-bytes': flag('whole', '1572864'),
  'max-txn-ops': flag('whole', '128'),
  'max-concurrent-streams': flag('whole', '4294967295'),
  'max-learners': flag('whole', '1'),
  'auto-compaction-mode': flag('text', 'periodic'),
  'auto-compaction-retention': flag('text', '0'),
  'strict-reconfig-check': flag('switch', 'true'),
  'pre-vote': ignored('switch', 'pre-vote is always enabled'),
  'force-new-cluster': flag('switch', 'false'),
  'auth-token': flag('text', 'simple'),
  'auth-token-ttl': flag('whole', '300'),
  'bcrypt-cost': ignored('whole', 'passwords are hashed with scrypt'),
  'grpc-keepalive-min-time': flag('duration', '5s'),
  'grpc-keepalive-interval': flag('duration', '2h'),
  'grpc-keepalive-timeout': flag('duration', '20s'),
  'watch-progress-notify-interval': flag('duration', '10m'),
  'listen-metrics-urls': flag('list'),
  metrics: ignored('text', 'the set of metrics is fixed'),
  'cert-file': flag('text'),
  'key-file': flag('text'),
  'trusted-ca-file': flag('text'),
  'client-cert-auth': flag('switch', 'false'),
  'client-crl-file': flag('text'),
  'client-cert-allowed-hostname': flag('list'),
  'client-cert-file': ignored('text', 'the gateway needs no certificate of its own'),
  'client-key-file': ignored('text', 'the gateway needs no certificate of its own'),
  'auto-tls': flag('switch', 'false'),
  'peer-cert-file': flag('text'),
  'peer-key-file': flag('text'),
  'peer-trusted-ca-file': flag('text'),
  'peer-client-cert-auth': flag('switch', 'false'),
  'peer-crl-file': flag('text'),
  'peer-auto-tls': flag('switch', 'false'),
  'peer-cert-allowed-cn': flag('list'),
  'peer-cert-allowed-hostname': flag('list'),
  'peer-client-cert-file': flag('text'),
  'peer-client-key-file': flag('text'),
  'peer-skip-client-san-verification': ignored(
    'switch',
    'the names in server certificates are always verified',
  ),
  'self-signed-cert-validity': flag('whole', '1'),
  'tls-min-version': flag('text', 'TLS1.2'),
  'tls-max-version': flag('text'),
  'cipher-suites': flag('list'),
  'host-whitelist': flag('list'),
  cors: flag('list'),
  'strict-security': flag('switch', 'false'),
  'dual-stack': flag('switch', 'false'),
  'peer-tls-from-urls': flag('switch', 'false'),
  store: flag('text', 'disk'),
  repair: flag('switch', 'false'),
  'log-level': flag('text', 'info'),
  logger: ignored('text', ownLogger),
  'log-outputs': ignored('list', ownLogger),
  'log-format': ignored('text', ownLogger),
  'enable-v2': ignored('switch', noV2),
  'v2-deprecation': ignored(
    'text',
    '--v2-deprecation is deprecated and scheduled for removal in v3.8. ' +
      'The default value is enforced, ignoring user input',
  ),
  'enable-grpc-gateway': flag('switch', 'true'),
  ui: flag('text', 'read'),
  'enable-pprof': ignored('switch', 'use the Node.js inspector for profiling'),
  'socket-reuse-port': ignored('switch', 'socket reuse options are not supported'),
  'socket-reuse-address': ignored('switch', 'socket reuse options are not supported'),
  'backend-batch-interval': ignored('duration', ownStore),
  'backend-batch-limit': ignored('whole', ownStore),
  'backend-bbolt-freelist-type': ignored('text', ownStore),
  'unsafe-no-fsync': ignored(
    'switch',
    'writes are always synced to disk before they are acknowledged',
  ),
  'experimental-initial-corrupt-check': ignored('switch', ownReads),
  'experimental-compact-hash-check-enabled': ignored('switch', ownReads),
  'experimental-enable-lease-checkpoint': ignored('switch', ownReads),
  'experimental-enable-lease-checkpoint-persist': ignored('switch', ownReads),
  'experimental-stop-grpc-service-on-defrag': ignored('switch', steadily),
  'experimental-txn-mode-write-with-shared-buffer': ignored('switch', ownStore),
  'corrupt-check-time': ignored('duration', ownReads),
  'compact-hash-check-time': ignored('duration', ownReads),
  'compaction-batch-limit': ignored('whole', steadily),
  'compaction-sleep-interval': ignored('duration', steadily),
  'bootstrap-defrag-threshold-megabytes': ignored('whole', `Skipping defragmentation: ${steadily}`),
  'downgrade-check-time': ignored('duration', 'the cluster version is fixed'),
  'memory-mlock': ignored('switch', ownStore),
  'feature-gates': ignored('list', "etcd's feature gates do not apply to Quorate"),
  'raft-read-timeout': ignored('duration', ownPace),
  'raft-write-timeout': ignored('duration', ownPace),
  'warning-apply-duration': ignored('duration', ownReads),
  'wait-cluster-ready-timeout': flag('duration', '5s'),
  'warning-unary-request-duration': flag('duration', '300ms'),
  'enable-log-rotation': ignored('switch', ownLogger),
  'log-rotation-config-json': ignored('text', ownLogger),
  'enable-distributed-tracing': ignored('switch', noTraces),
  'distributed-tracing-address': ignored('text', noTraces),
  'distributed-tracing-service-name': ignored('text', noTraces),
  'distributed-tracing-instance-id': ignored('text', noTraces),
  'distributed-tracing-sampling-rate': ignored('whole', noTraces),
  proxy: { ...refused('text', noProxy), standard: 'off' },
  'proxy-failure-wait': ignored('whole', noProxy),
  'proxy-refresh-interval': ignored('whole', noProxy),
  'proxy-dial-timeout': ignored('whole', noProxy),
  'proxy-write-timeout': ignored('whole', noProxy),
  'proxy-read-timeout': ignored('whole', noProxy),
  'enable-v2v3': ignored('text', noV2),
  debug: ignored('switch', 'use --log-level instead'),
  'log-package-levels': ignored('text', 'use --log-level instead'),
  'set-member-localaddr': ignored('switch', 'the operating system chooses the source address'),
  discovery: refused('text', noDiscovery),
  'discovery-proxy': refused('text', noDiscovery),
  'discovery-srv': refused('text', noDiscovery),
  'discovery-endpoints': refused('list', noDiscovery),
  'discovery-srv-name': ignored('text', noDiscovery),
  'discovery-fallback': ignored('text', noDiscovery),
  'discovery-token': ignored('text', noDiscovery),
  'discovery-user': ignored('text', noDiscovery),
  'discovery-password': ignored('text', noDiscovery),
  'discovery-dial-timeout': ignored('duration', noDiscovery),
  'discovery-request-timeout': ignored('duration', noDiscovery),
  'discovery-keepalive-time': ignored('duration', noDiscovery),
  'discovery-keepalive-timeout': ignored('duration', noDiscovery),
  'discovery-insecure-transport': ignored('switch', noDiscovery),
  'discovery-insecure-skip-tls-verify': ignored('switch', noDiscovery),
  'discovery-cert': ignored('text', noDiscovery),
  'discovery-key': ignored('text', noDiscovery),
  'discovery-cacert': ignored('text', noDiscovery),
} as const satisfies Readonly<Record<string, Flag>>;

/** A flag's name, without dashes. */
export type FlagName = keyof typeof flagTable;

function isFlagName(name: string): name is FlagName {
  return Object.hasOwn(flagTable, name);
}

/** Resolves a flag name, including the `experimental-` aliases of flags that became stable. */
export function flagNamed(name: string): FlagName | undefined {
  if (isFlagName(name)) return name;
  const plain = name.replace(/^experimental-/, '').replace('catch-up', 'catchup');
  return isFlagName(plain) && plain !== name ? plain : undefined;
}

/** The nested settings of etcd's configuration file, by section. */
export const fileSections: Readonly<Record<string, Readonly<Record<string, FlagName>>>> = {
  'client-transport-security': {
    'cert-file': 'cert-file',
    'key-file': 'key-file',
    'client-cert-file': 'client-cert-file',
    'client-key-file': 'client-key-file',
    'trusted-ca-file': 'trusted-ca-file',
    'client-cert-auth': 'client-cert-auth',
    'crl-file': 'client-crl-file',
    'auto-tls': 'auto-tls',
    'allowed-hostname': 'client-cert-allowed-hostname',
  },
  'peer-transport-security': {
    'cert-file': 'peer-cert-file',
    'key-file': 'peer-key-file',
    'trusted-ca-file': 'peer-trusted-ca-file',
    'client-cert-auth': 'peer-client-cert-auth',
    'crl-file': 'peer-crl-file',
    'auto-tls': 'peer-auto-tls',
    'client-cert-file': 'peer-client-cert-file',
    'client-key-file': 'peer-client-key-file',
    'allowed-cn': 'peer-cert-allowed-cn',
    'allowed-hostname': 'peer-cert-allowed-hostname',
    'skip-client-san-verification': 'peer-skip-client-san-verification',
  },
};
