/**
 * Sends the same requests to two servers and reports where the responses differ. Member ids, terms
 * and remaining lease TTLs may legitimately differ, and are ignored.
 */
import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../../../src/base/errors.ts';
import { methodOf } from '../../../src/etcd/methods.ts';
import * as pb from '../../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { GrpcClient } from '../../../src/grpc/client.ts';
import type { Status } from '../../../src/grpc/status.ts';
import { NodeHttp } from '../../../src/platform/http/node-http.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { NodeCompression } from '../../../src/platform/node-compression.ts';
import type { HttpConnection } from '../../../src/ports/http.ts';
import { settled } from '../../../src/ports/settled.ts';
import type { AnyRequest } from './requests.ts';

/** A connection to one of the servers under test. */
export class Peer {
  readonly #connection: HttpConnection;
  readonly client: GrpcClient;

  private constructor(connection: HttpConnection) {
    this.#connection = connection;
    const options = { clock: new NodeClock(), compression: new NodeCompression() };
    this.client = new GrpcClient(connection, options);
  }

  static async connect(port: number): Promise<Peer> {
    const options = { address: { host: '127.0.0.1', port }, timeoutMs: 5_000 };
    return new Peer(await settled((answer) => new NodeHttp().connect(options, () => {}, answer)));
  }

  /** Sends a request and returns the normalized response. */
  async answer({ method, request }: AnyRequest): Promise<Answer> {
    try {
      const response = await this.client.unary(method, request as never);
      return { response: comparable(response) };
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const { code, message } = error.details.status as Status;
      return { code, message };
    }
  }

  /** The historical events that a watch receives, up to `untilRevision`. */
  watch(create_: pb.WatchCreateRequest, untilRevision: number): Promise<unknown[]> {
    return new Promise((resolve, reject) => {
      const told: unknown[] = [];
      const end = (): void => {
        resolve(told);
        stream.cancel();
      };
      const stream = this.client.stream(
        methodOf(pb.Watch.method.watch),
        { timeoutMs: 20_000 },
        {
          received: (response: pb.WatchResponse) => {
            const { events, canceled, compactRevision, cancelReason } = response;
            for (const event of events) {
              if (Number(event.kv!.modRevision) > untilRevision) return end();
              told.push(comparable(event));
            }
            if (!canceled) return;
            told.push({ canceled, compactRevision: String(compactRevision), cancelReason });
            end();
          },
          ended: ({ code, message }) =>
            reject(new Error(`the watch has ended: ${code} ${message}`)),
        },
      );
      const request = { requestUnion: { case: 'createRequest', value: create_ } } as const;
      stream.send(create(pb.WatchRequestSchema, request));
    });
  }

  close(): void {
    this.#connection.destroy();
  }
}

export interface Answer {
  readonly code?: number;
  readonly message?: string;
  readonly response?: unknown;
}

const left = new Set([
  'clusterId',
  'memberId',
  'raftTerm',
  '$typeName',
  '$unknown',
  'authRevision',
]);

/** Converts bytes and numbers to strings, and drops the fields that may differ. */
export function comparable(value: unknown, name = ''): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1');
  if (typeof value === 'bigint') return name === 'TTL' && value > 0n ? 'some' : String(value);
  if (Array.isArray(value)) {
    const list = value.map((each) => comparable(each));
    // Lists of leases, and of a lease's keys, are unordered.
    const unordered = name === 'leases' || name === 'keys';
    return unordered ? list.map((each) => JSON.stringify(each)).sort() : list;
  }
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([each, inner]) => !left.has(each) && inner !== undefined)
      .map(([each, inner]) => [each, comparable(inner, each)]),
  );
}

/** Formats a request for failure messages. */
export function describe({ method, request }: AnyRequest): string {
  return `${method.path} ${JSON.stringify(comparable(request))}`;
}
