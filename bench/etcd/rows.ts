/**
 * The measured workloads and their targets. A row is named after its request and the number of
 * requests in flight.
 */
import type { LoadRequest } from './load.ts';
import { keyOf, paths, putOf, rangeOf, thousandKeys } from './requests.ts';

/** One workload, which is one row of a results table. */
export interface Row {
  readonly what: string;
  /** The target: maximum CPU µs per request, summed over all members. Defaults to etcd's result. */
  readonly target?: number;
  /** The target for the leader's event loop: maximum CPU µs per request. */
  readonly eventLoopTarget?: number;
  readonly connections: number;
  readonly streams: number;
  readonly load:
    | { readonly by: 'h2load'; readonly path: string; readonly body: Buffer }
    | { readonly by: 'many-keys' | 'go'; readonly kind: LoadRequest['kind'] }
    | { readonly by: 'watchers'; readonly watchers: number };
}

export interface Table {
  readonly title: string;
  /** Whether the table's workloads only read. All servers restart before the first such table. */
  readonly reads: boolean;
  readonly rows: readonly Row[];
}

const oneKey = keyOf('o', 0);
/** The workloads that h2load drives put and read a single key. */
export const put = { by: 'h2load', path: paths.put, body: putOf(oneKey) } as const;
export const range = { by: 'h2load', path: paths.range, body: rangeOf(oneKey) } as const;
const local = { by: 'h2load', path: paths.range, body: rangeOf(oneKey, true) } as const;
const thousand = { by: 'h2load', path: paths.range, body: thousandKeys } as const;
const many = (kind: LoadRequest['kind']) => ({ by: 'many-keys', kind }) as const;
const go = (kind: 'put' | 'txn' | 'range') => ({ by: 'go', kind }) as const;
const watchers = { by: 'watchers', watchers: 1000 } as const;

const inFlight64 = { connections: 16, streams: 4 };
const inFlight256 = { connections: 16, streams: 16 };
const reads256 = { connections: 4, streams: 64 };
const inFlight1 = { connections: 1, streams: 1 };
const inFlight4 = { connections: 4, streams: 1 };
const inFlight16 = { connections: 16, streams: 1 };

/** High-concurrency rows come first, because they warm up the server. */
const threeMemberTables: readonly Table[] = [
  {
    title: 'Writes of many clients',
    reads: false,
    rows: [
      { what: 'put 256', target: 60, eventLoopTarget: 20, ...inFlight256, load: put },
      { what: 'put 64', target: 80, ...inFlight64, load: put },
      { what: 'put 256 many keys', target: 90, ...inFlight256, load: many('put') },
      { what: 'put 64 many keys', ...inFlight64, load: many('put') },
      { what: 'txn 64 many keys', target: 150, ...inFlight64, load: many('txn') },
      { what: 'put 256 Go client', ...inFlight256, load: go('put') },
      { what: 'txn 64 Go client', ...inFlight64, load: go('txn') },
      { what: 'event to 1000 watchers', connections: 10, streams: 10, load: watchers },
    ],
  },
  {
    title: 'Writes of few clients',
    reads: false,
    rows: [
      { what: 'put 16', ...inFlight16, load: put },
      { what: 'put 4', ...inFlight4, load: put },
      { what: 'put 1', target: 700, ...inFlight1, load: put },
      { what: 'put 1 many keys', ...inFlight1, load: many('put') },
    ],
  },
  {
    title: 'Reads of many clients',
    reads: true,
    rows: [
      { what: 'range 256', target: 15, ...reads256, load: range },
      { what: 'serializable range 256', target: 12, eventLoopTarget: 8, ...reads256, load: local },
      { what: 'range 256 Go client', ...reads256, load: go('range') },
      { what: 'range 64 many keys', ...inFlight64, load: many('range') },
      { what: 'serializable range 64 many keys', ...inFlight64, load: many('serializable') },
    ],
  },
  {
    title: 'Reads of few clients',
    reads: true,
    rows: [
      { what: 'range 16 of 1000 keys', connections: 4, streams: 4, load: thousand },
      { what: 'range 1', ...inFlight1, load: range },
      { what: 'serializable range 1', ...inFlight1, load: local },
    ],
  },
];

const oneMemberTables: readonly Table[] = [
  {
    title: 'Writes to one member',
    reads: false,
    rows: [
      { what: 'one member: put 256', ...inFlight256, load: put },
      { what: 'one member: txn 64 many keys', ...inFlight64, load: many('txn') },
      { what: 'one member: put 1', ...inFlight1, load: put },
    ],
  },
  {
    title: 'Reads of one member',
    reads: true,
    rows: [
      { what: 'one member: range 256', ...reads256, load: range },
      { what: 'one member: range 1', ...inFlight1, load: range },
    ],
  },
];

export const sizes = [
  { members: 3, tables: threeMemberTables },
  { members: 1, tables: oneMemberTables },
] as const;
