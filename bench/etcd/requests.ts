/** The requests that are measured: keys of 8 bytes, values of 256. */
import * as pb from '../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { body } from './unary.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const value = new Uint8Array(256).fill(0x76);

/** How many keys the many-keys client reads and writes. */
export const manyKeys = 10_000;
/** Puts per transaction while filling a server. */
const putsPerTransaction = 100;

/** The 8-byte key number `at` under a one-letter `prefix`. */
export function keyOf(prefix: string, at: number): string {
  return prefix + String(at).padStart(7, '0');
}

export const paths = {
  put: '/etcdserverpb.KV/Put',
  range: '/etcdserverpb.KV/Range',
  txn: '/etcdserverpb.KV/Txn',
  watch: '/etcdserverpb.Watch/Watch',
} as const;

export const putOf = (key: string): Buffer => body(pb.PutRequestSchema, { key: bytes(key), value });

export const rangeOf = (key: string, serializable = false): Buffer =>
  body(pb.RangeRequestSchema, { key: bytes(key), serializable });

/** A range request for the 1,000 keys under the prefix `m`. */
export const thousandKeys = body(pb.RangeRequestSchema, {
  key: bytes(keyOf('m', 0)),
  rangeEnd: bytes('n'),
});

/** A transaction that puts a key if another key does not exist. */
export const txnOf = (key: string): Buffer =>
  body(pb.TxnRequestSchema, {
    compare: [{ key: bytes('none'), target: 0, targetUnion: { case: 'version', value: 0n } }],
    success: [{ request: { case: 'requestPut', value: { key: bytes(key), value } } }],
  });

/** Transactions that put `count` keys under `prefix`. */
export function* filling(prefix: string, count: number): Iterable<Buffer> {
  for (let from = 0; from < count; from += putsPerTransaction) {
    const success = Array.from({ length: Math.min(putsPerTransaction, count - from) }, (_, at) => ({
      request: {
        case: 'requestPut' as const,
        value: { key: bytes(keyOf(prefix, from + at)), value },
      },
    }));
    yield body(pb.TxnRequestSchema, { success });
  }
}

export const watchOf = (key: string): Buffer =>
  body(pb.WatchRequestSchema, {
    requestUnion: { case: 'createRequest', value: { key: bytes(key) } },
  });
