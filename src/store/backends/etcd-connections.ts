/**
 * Connections to the members of an etcd cluster: one at a time is used, and when it breaks or its
 * member cannot help, the next one is asked. It also brings the token, where users log in.
 */
import { QuorateError } from '../../base/errors.ts';
import { methodOf } from '../../etcd/methods.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Endpoint } from '../../etcd/urls.ts';
import {
  type CallOptions,
  type ClientStream,
  GrpcClient,
  type StreamReceiver,
} from '../../grpc/client.ts';
import type { Method } from '../../grpc/method.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Compression } from '../../ports/compression.ts';
import type { Http, HttpConnection } from '../../ports/http.ts';
import { settled } from '../../ports/settled.ts';
import type { ConnectTls } from '../../ports/streams.ts';
import { codedError } from './etcd-errors.ts';

/** What connecting takes. */
export interface EtcdPorts {
  readonly http: Http;
  readonly clock: Clock;
  readonly compression: Compression;
}

/** Whom to connect to, and as whom. */
export interface EtcdTarget {
  readonly endpoints: readonly Endpoint[];
  readonly tls: ConnectTls;
  readonly user: { readonly name: string; readonly password: string } | undefined;
}

const connectMsMax = 3_000;
/** A member that answers no ping for so long is as good as gone. */
const keepAlive = { keepAliveIntervalMs: 2_000, keepAliveTimeoutMs: 3_000 };
/** Codes after which another member may do better. */
const moving: ReadonlySet<string> = new Set([
  ...['rpc-unavailable', 'no-leader', 'server-stopped', 'learner-unsupported', 'timeout'],
  ...['request-timed-out', 'request-timed-out-connection-lost', 'unhealthy-cluster'],
]);

interface Connected {
  readonly client: GrpcClient;
  readonly connection: HttpConnection;
  readonly token: string | undefined;
}

export class EtcdConnections {
  readonly #ports: EtcdPorts;
  readonly #target: EtcdTarget;
  #at = 0;
  #current: Promise<Connected> | undefined;
  /** Also those that others have taken the place of, while something is under way on them. */
  readonly #open = new Set<HttpConnection>();
  #closed = false;

  constructor(ports: EtcdPorts, target: EtcdTarget) {
    this.#ports = ports;
    this.#target = target;
  }

  /** The configured endpoints. */
  get urls(): readonly string[] {
    return this.#target.endpoints.map(({ url }) => url);
  }

  /** One request, one answer. @throws QuorateError in the words of the key-value service */
  async unary<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions,
  ): Promise<Response> {
    const connected = this.#connected();
    const { client, token } = await connected;
    try {
      return await client.unary(method, request, { ...options, metadata: metadataOf(token) });
    } catch (error) {
      const coded = codedError(error);
      if (coded instanceof QuorateError) this.#failed(coded, connected);
      throw coded;
    }
  }

  /** A call that streams; what it ends with is told as an error, in the words of the service. */
  async stream<Request, Response>(
    method: Method<Request, Response>,
    receiver: Pick<StreamReceiver<Response>, 'received'> & { ended(error: QuorateError): void },
  ): Promise<ClientStream<Request>> {
    const connected = this.#connected();
    const { client, token } = await connected;
    return client.stream(
      method,
      { metadata: metadataOf(token) },
      {
        received: (response) => receiver.received(response),
        ended: (status) => {
          const error = codedError(status);
          this.#failed(error, connected);
          receiver.ended(error);
        },
      },
    );
  }

  /** Asks one endpoint by itself, on a connection of its own. */
  async askOne<Request, Response>(
    endpoint: Endpoint,
    method: Method<Request, Response>,
    request: Request,
  ): Promise<Response> {
    const { client, connection, token } = await this.#connect(endpoint);
    try {
      // Also one that knows of no leader can say how it is.
      const metadata = token === undefined ? {} : { token };
      const options = { timeoutMs: connectMsMax, metadata };
      return await client.unary(method, request, options);
    } finally {
      connection.destroy();
    }
  }

  close(): void {
    this.#closed = true;
    for (const connection of this.#open) connection.destroy();
  }

  #connected(): Promise<Connected> {
    if (this.#closed) throw new QuorateError('closing', 'the store has closed');
    if (this.#current !== undefined) return this.#current;
    const { endpoints } = this.#target;
    const endpoint = endpoints[this.#at % endpoints.length]!;
    const connecting = this.#connect(endpoint, () => this.#forget(connecting));
    this.#current = connecting;
    connecting.catch(() => this.#forget(connecting));
    return connecting;
  }

  async #connect(endpoint: Endpoint, closed: () => void = () => {}): Promise<Connected> {
    const { address, secure } = endpoint;
    const { tls, user } = this.#target;
    const options = { address, ...(secure ? { tls } : {}), timeoutMs: connectMsMax, ...keepAlive };
    let connection: HttpConnection | undefined;
    const ended = (): void => {
      if (connection !== undefined) this.#open.delete(connection);
      closed();
    };
    connection = await settled<HttpConnection>((answer) =>
      this.#ports.http.connect(options, ended, answer),
    );
    if (this.#closed) connection.destroy();
    else this.#open.add(connection);
    const client = new GrpcClient(connection, this.#ports);
    if (user === undefined) return { client, connection, token: undefined };
    try {
      const request = { $typeName: 'etcdserverpb.AuthenticateRequest', ...user } as const;
      const method = methodOf(pb.Auth.method.authenticate);
      const { token } = await client.unary(method, request, { timeoutMs: connectMsMax });
      return { client, connection, token };
    } catch (error) {
      connection.destroy();
      throw unapplied(codedError(error));
    }
  }

  /** ContentionBackoff to the next member, if that may help; a token that is refused is asked for anew. */
  #failed({ code }: QuorateError, connected: Promise<Connected>): void {
    if (moving.has(code) || code === 'invalid-auth-token') this.#forget(connected);
  }

  #forget(connected: Promise<Connected>): void {
    if (this.#current !== connected) return;
    this.#current = undefined;
    this.#at++;
    // What is under way on it may still be answered.
    connected.then(
      ({ connection }) => connection.close(),
      () => {},
    );
  }
}

function metadataOf(token: string | undefined): Record<string, string> {
  // A member that knows of no leader says so at once, and another is asked.
  return { hasleader: 'true', ...(token === undefined ? {} : { token }) };
}

/** Whoever could not log in has written nothing. */
function unapplied(error: unknown): unknown {
  if (!(error instanceof QuorateError) || !error.maybeApplied) return error;
  return new QuorateError(error.code, error.message, { details: error.details, cause: error });
}
