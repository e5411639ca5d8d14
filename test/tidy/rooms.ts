/**
 * The rooms of src/ and who may stand on whom: the table behind "Direction of imports" in
 * ARCHITECTURE.md. Each room names what it may import besides itself.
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
  'doors',
];
const sim = [...services, 'client', 'gossip', 'recording'];

/** What each room may import, beside its own files. `doors` are the files directly in src/. */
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
  store: [...services, 'etcd', 'client'],
  operator: [...services, 'etcd', 'client', 'store'],
  // Read by whoever plays it, in a browser too.
  recording: ['base'],
  sim,
  lab: [...sim, 'sim'],
  cli,
  // The program that a store's worker thread runs.
  worker: [...cores, 'console', 'store', 'platform'],
  // It fills in the ports, and knows nothing of those who use them.
  platform: [...cores, 'http2'],
  // `sim` is the business of its own door alone: see the rule.
  doors: [
    ...services,
    'console',
    'server',
    'client',
    'etcd',
    'store',
    'operator',
    'gossip',
    'platform',
    'doors',
  ],
};

/** Rooms that only compute: no world in them, so that the same input gives the same output. */
export const pureRooms: ReadonlySet<string> = new Set([
  'base',
  'raft',
  'swim',
  'mvcc',
  'primitives',
  'engine',
  'http2',
]);

/**
 * Rooms that are being built before the door that will lead to them, by that door. While it is not
 * there, dead files are to be expected in them; once it is, the line has to go.
 */
export const underConstruction: Readonly<Record<string, readonly string[]>> = {};

/** The room that a file of src/ lies in; undefined for any other file. */
export function roomOf(path: string): string | undefined {
  const parts = path.split('/');
  if (parts[0] !== 'src') return undefined;
  return parts.length === 2 ? 'doors' : parts[1];
}
