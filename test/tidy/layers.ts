/**
 * The layers of src/ and their allowed dependencies, as summarized in ARCHITECTURE.md.
 * Each layer lists the other layers that it may import.
 */
const ports = ['base'];
const cores = ['base', 'ports'];
const engine = [...cores, 'raft', 'swim', 'mvcc', 'storage'];
const machine = [...engine, 'engine'];
const member = [...machine, 'machine'];
const kv = [...member, 'member', 'primitives'];
const services = [...kv, 'kv', 'grpc'];
const cli = [
  ...services,
  'console',
  'server',
  'client',
  'etcd',
  'store',
  'operator',
  'gossip',
  'sim',
  'entry-points',
];
const sim = [...services, 'client', 'gossip', 'recording'];

/**
 * What each layer may import besides its own files. `entry-points` are the files directly in src/.
 */
export const mayImport: Readonly<Record<string, readonly string[]>> = {
  base: [],
  ports,
  raft: cores,
  swim: cores,
  mvcc: [...cores, 'storage'],
  storage: cores,
  primitives: [...cores, 'storage', 'mvcc'],
  engine,
  machine,
  member,
  kv,
  console: [...kv, 'kv', 'store', 'operator'],
  grpc: cores,
  http2: cores,
  gossip: [...cores, 'swim'],
  etcd: services,
  server: [...services, 'etcd', 'console'],
  client: services,
  cluster: [...services, 'client'],
  store: [...services, 'etcd', 'client', 'cluster'],
  operator: [...services, 'etcd', 'client', 'store'],
  service: [...cores, 'store', 'platform'],
  adapters: [...cores, 'mvcc', 'primitives', 'machine', 'store', 'service', 'platform'],
  // The format of recordings, which replay code also reads in a browser.
  recording: ['base'],
  sim,
  lab: [...sim, 'sim'],
  testing: [...kv, 'store', 'sim', 'platform'],
  cli,
  // The program that a store's worker thread runs.
  worker: [...cores, 'console', 'store', 'platform'],
  // `platform` implements the I/O interfaces in `ports`, and does not depend on their users.
  platform: [...cores, 'http2'],
  // Only its own entry point may import `sim` or `testing`; the `direction` rule enforces that.
  'entry-points': [
    ...services,
    'console',
    'server',
    'client',
    'cluster',
    'etcd',
    'store',
    'operator',
    'gossip',
    'service',
    'adapters',
    'platform',
    'entry-points',
  ],
};

/** Layers without I/O, in which the same input always gives the same output. */
export const pureLayers: ReadonlySet<string> = new Set([
  'base',
  'raft',
  'swim',
  'mvcc',
  'primitives',
  'engine',
  'http2',
]);

/**
 * Layers whose entry point does not exist yet, keyed by that entry point. Their unreachable files
 * are allowed until it exists, and then the entry must be removed.
 */
export const underConstruction: Readonly<Record<string, readonly string[]>> = {};

/** The layer of a file in src/; undefined for any other file. */
export function layerOf(path: string): string | undefined {
  const parts = path.split('/');
  if (parts[0] !== 'src') return undefined;
  return parts.length === 2 ? 'entry-points' : parts[1];
}

/**
 * The folders of src/store/, each of which may import only earlier ones: the backends, the runtime, and then
 * one for each feature. The files directly in src/store/ assemble them, and come last.
 */
export const storeLayers: readonly string[] = [
  'backends',
  'runtime',
  'values',
  'writes',
  'keys',
  'counters',
  'locks',
  'topics',
  'channels',
  'local',
  'shared-cache',
  'machines',
  'items',
  'output',
  'schedules',
  'stored-schedules',
  'workflows',
  'queues',
  'outbox',
  'metrics',
  '.',
];

/** The folder of a file in src/store/; undefined for any other file. */
export function storeLayerOf(path: string): string | undefined {
  const parts = path.split('/');
  if (layerOf(path) !== 'store') return undefined;
  return parts.length === 3 ? '.' : parts[2];
}

/**
 * The modules of src/store/ that the adapters may import. `all` has the public classes and the checks of their
 * options. An adapter that needs more is listed by its folder, with the reason.
 */
export const adaptersMayImport: Readonly<Record<string, readonly string[]>> = {
  all: [
    'store',
    'channels/channel',
    'items/item-run',
    'keys/changes',
    'keys/keyspace',
    'local/limiter',
    'locks/lock',
    'queues/queue',
    'queues/work-options',
    'queues/workflow',
    'shared-cache/shared-cache',
    'topics/topic',
    'values/formats',
    'backends/calls/failures',
    'backends/key-layout',
    'runtime/options',
    'runtime/per-store',
    'writes/put-options',
  ],
  // Follows any output, topic or live query.
  'event-stream': ['runtime/streamable'],
  // Keeps a local copy of the sessions.
  'express-session': [
    'backends/calls/retrying-client',
    'keys/pager',
    'local/feed',
    'local/local-state',
    'local/options',
    'local/own-text',
    'local/past-quota',
    'runtime/core',
    'writes/ranges',
  ],
  // Names the entries of a shared cache.
  keyv: ['shared-cache/layout', 'shared-cache/parts'],
  // Compares the declarations of several modules.
  nestjs: ['runtime/across-copies', 'values/same-value'],
  // Keeps a local copy of the tags, and refuses Next's revalidation in a job.
  next: [
    'keys/seen-history',
    'local/feed',
    'local/past-quota',
    'runtime/core',
    'runtime/handler-context',
    'shared-cache/parts',
  ],
  // Has its own deadlines and retention.
  'socket-io': ['backends/calls/deadline', 'runtime/core', 'runtime/retention'],
};
