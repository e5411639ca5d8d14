/**
 * Saves a snapshot from an etcd-compatible server. The Maintenance service streams the database and
 * a trailing SHA-256, which is verified during the download.
 */

import { create } from '@bufbuild/protobuf';
import { equalBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { joinBytes } from '../base/join-bytes.ts';
import { methodOf } from '../etcd/methods.ts';
import * as pb from '../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { downloadSnapshot } from '../etcd/snapshot-download.ts';
import { type Endpoint, parseClientUrls, refusePlain } from '../etcd/urls.ts';
import { GrpcClient } from '../grpc/client.ts';
import { rpcError, statusCodes } from '../grpc/status.ts';
import type { Clock } from '../ports/clock.ts';
import type { Compression } from '../ports/compression.ts';
import { type Crypto, sha256Bytes } from '../ports/crypto.ts';
import type { Http, HttpConnection } from '../ports/http.ts';
import { settled } from '../ports/settled.ts';
import type { Credentials } from '../ports/streams.ts';

/** The server to connect to, and the credentials to use. */
export interface SnapshotSource {
  /** `http://HOST:PORT`, or `https://`. */
  readonly url: string;
  readonly user?: { readonly name: string; readonly password: string };
  readonly allowInsecure?: boolean | undefined;
  /** For `https`: the CA that signed the server's certificate, and the client certificate. */
  readonly credentials?: Credentials;
}

/** Dependencies for saving a snapshot. */
export interface SavingPorts {
  readonly http: Http;
  readonly clock: Clock;
  readonly compression: Compression;
  readonly crypto: Crypto;
}

/** The result of `saveSnapshot()`. */
export interface SavedSnapshot {
  readonly sizeBytes: number;
  /** The etcd storage version, if the server reports it. */
  readonly version: string;
}

const connectMsMax = 5_000;
const authenticateMsMax = 10_000;

/**
 * Streams a snapshot into `write`, awaiting each call.
 * @throws QuorateError `invalid-config` for an invalid URL, `insecure-listener`, `connection-refused` and other
 * connection errors, `rpc-failed`, `rpc-unavailable`, `snapshot-damaged` on a checksum mismatch, or
 * whatever `write` throws
 */
export async function streamSnapshotFrom(
  ports: SavingPorts,
  { url, user, allowInsecure, credentials = {} }: SnapshotSource,
  write: (bytes: Uint8Array) => Promise<void>,
): Promise<SavedSnapshot> {
  const [endpoint] = parseClientUrls([url], 'endpoint') as [Endpoint];
  const { address, secure } = endpoint;
  if (!secure && Object.keys(credentials).length > 0) {
    const text = `certificates were given, but ${url} does not use TLS: use https or unixs`;
    throw new QuorateError('invalid-config', text);
  }
  if (user !== undefined && allowInsecure !== true) refusePlain(endpoint);
  const tls = secure ? { tls: { credentials, protocols: ['h2'] } } : {};
  const connection = await settled<HttpConnection>((answer) =>
    ports.http.connect({ address, ...tls, timeoutMs: connectMsMax }, () => {}, answer),
  );
  try {
    const client = new GrpcClient(connection, ports);
    const token = user === undefined ? undefined : await tokenFor(client, user);
    return await stream(client, { token, ports, write });
  } finally {
    connection.destroy();
  }
}

async function tokenFor(
  client: GrpcClient,
  user: NonNullable<SnapshotSource['user']>,
): Promise<string> {
  const method = methodOf(pb.Auth.method.authenticate);
  const request = create(pb.AuthenticateRequestSchema, user);
  const { token } = await client.unary(method, request, { timeoutMs: authenticateMsMax });
  return token;
}

interface Streaming {
  readonly token: string | undefined;
  readonly ports: SavingPorts;
  readonly write: (bytes: Uint8Array) => Promise<void>;
}

async function stream(
  client: GrpcClient,
  { token, ports, write }: Streaming,
): Promise<SavedSnapshot> {
  const metadata = token === undefined ? {} : { token };
  const responses = downloadSnapshot(ports.clock, (method, { received, ended }) =>
    client.stream(
      method,
      { metadata },
      {
        received,
        ended: (status) => ended(status.code === statusCodes.ok ? undefined : rpcError(status)),
      },
    ),
  );
  const checksum = new Checksum(ports.crypto);
  let version = '';
  for await (const response of responses) {
    version = response.version;
    checksum.add(response.blob);
    await write(response.blob);
  }
  checksum.check();
  return { sizeBytes: checksum.sizeBytes, version };
}

/** Hashes the stream except for its last 32 bytes, which are the expected checksum. */
class Checksum {
  readonly #sum: ReturnType<Crypto['createSha256']>;
  #tail: Uint8Array = new Uint8Array();
  sizeBytes = 0;

  constructor(crypto: Crypto) {
    this.#sum = crypto.createSha256();
  }

  add(bytes: Uint8Array): void {
    this.sizeBytes += bytes.length;
    const all = joinBytes([this.#tail, bytes]);
    const end = Math.max(0, all.length - sha256Bytes);
    this.#sum.update(all.subarray(0, end));
    this.#tail = all.slice(end);
  }

  /** @throws QuorateError `snapshot-damaged` */
  check(): void {
    if (equalBytes(this.#sum.finish(), this.#tail)) return;
    throw new QuorateError(
      'snapshot-damaged',
      'the downloaded snapshot does not match its checksum',
    );
  }
}
