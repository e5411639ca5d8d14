/**
 * Connections to an etcd cluster. One is used at a time, with failover when it breaks or its member
 * cannot serve a request.
 */
import { QuorateError } from '../../../base/errors.ts';
import type { Endpoint } from '../../../etcd/urls.ts';
import type { CallOptions, ClientStream } from '../../../grpc/client.ts';
import type { Method } from '../../../grpc/method.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Compression } from '../../../ports/compression.ts';
import type { Http, HttpConnection } from '../../../ports/http.ts';
import { settled } from '../../../ports/settled.ts';
import type { ConnectTls } from '../../../ports/streams.ts';
import { EtcdChannel, type EtcdStreamReceiver, type EtcdUser } from './etcd-channel.ts';

/** The I/O dependencies of a connection. */
export interface EtcdPorts {
  readonly http: Http;
  readonly clock: Clock;
  readonly compression: Compression;
}

/** The endpoints and credentials to connect with. */
export interface EtcdTarget {
  readonly endpoints: readonly Endpoint[];
  readonly tls: ConnectTls;
  readonly user: EtcdUser | undefined;
}

const connectMsMax = 3_000;
const hedgeAfterMs = 500;
/**
 * Request metadata that makes a leaderless member reject the call at once, so another can be tried.
 */
const metadata = { hasleader: 'true' };
/** Error codes that trigger failover to another member. */
const moving: ReadonlySet<string> = new Set([
  ...['rpc-unavailable', 'no-leader', 'server-stopped', 'learner-unsupported', 'timeout'],
  ...['request-timed-out', 'request-timed-out-connection-lost', 'unhealthy-cluster'],
]);

export class EtcdConnections {
  /** How many times the active connection has been abandoned. */
  failovers = 0;
  readonly #ports: EtcdPorts;
  readonly #target: EtcdTarget;
  #at = 0;
  #current: Promise<EtcdChannel> | undefined;
  /** Includes retired channels that still have calls in flight. */
  readonly #open = new Set<EtcdChannel>();
  #closed = false;

  constructor(ports: EtcdPorts, target: EtcdTarget) {
    this.#ports = ports;
    this.#target = target;
  }

  /** The configured endpoints. */
  get urls(): readonly string[] {
    return this.#target.endpoints.map(({ url }) => url);
  }

  /** Makes a unary call. @throws QuorateError with one of the key-value service's codes */
  async unary<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions,
  ): Promise<Response> {
    const connected = this.#connected();
    try {
      return await (await connected).unary(method, request, { ...options, metadata });
    } catch (error) {
      this.#failed(error, connected);
      throw error;
    }
  }

  /** Opens a stream. Its final status is reported as an error with a key-value service code. */
  async stream<Request, Response>(
    method: Method<Request, Response>,
    receiver: EtcdStreamReceiver<Response>,
    { renewToken = false } = {},
  ): Promise<ClientStream<Request>> {
    const connected = this.#connected();
    try {
      const channel = await connected;
      if (renewToken) channel.dropToken();
      return await channel.stream(
        method,
        { metadata },
        {
          received: (response) => receiver.received(response),
          ended: (error) => {
            this.#failed(error, connected);
            receiver.ended(error);
          },
        },
      );
    } catch (error) {
      this.#failed(error, connected);
      throw error;
    }
  }

  /** Calls a specific endpoint over a temporary connection. */
  async callEndpoint<Request, Response>(
    endpoint: Endpoint,
    method: Method<Request, Response>,
    request: Request,
  ): Promise<Response> {
    const channel = await this.#connect(endpoint);
    try {
      return await channel.unary(method, request, { timeoutMs: connectMsMax });
    } finally {
      channel.destroy();
    }
  }

  close(): void {
    this.#closed = true;
    for (const channel of this.#open) channel.destroy();
  }

  #connected(): Promise<EtcdChannel> {
    if (this.#closed) throw new QuorateError('closing', 'the store has closed');
    if (this.#current !== undefined) return this.#current;
    const connecting = this.#connectHedged(() => this.#forget(connecting));
    this.#current = connecting;
    connecting.catch(() => this.#forget(connecting));
    return connecting;
  }

  /** A paused member never completes the handshake, so the next endpoint is tried alongside it. */
  #connectHedged(closed: () => void): Promise<EtcdChannel> {
    const { endpoints } = this.#target;
    const first = this.#at;
    return new Promise((resolve, reject) => {
      let winner: number | undefined;
      let pending = 0;
      const attempt = async (at: number): Promise<void> => {
        pending++;
        try {
          const channel = await this.#connect(endpoints[at % endpoints.length]!, () => {
            if (winner === at) closed();
          });
          if (winner !== undefined) return channel.destroy();
          winner = at;
          this.#at = at;
          resolve(channel);
        } catch (error) {
          if (--pending === 0) reject(error);
        } finally {
          cancelHedge();
        }
      };
      const cancelHedge = this.#ports.clock.after(hedgeAfterMs, () => {
        if (endpoints.length > 1 && !this.#closed) void attempt(first + 1);
      });
      void attempt(first);
    });
  }

  async #connect(endpoint: Endpoint, closed: () => void = () => {}): Promise<EtcdChannel> {
    const { address, secure } = endpoint;
    const { tls, user } = this.#target;
    const options = { address, ...(secure ? { tls } : {}), timeoutMs: connectMsMax };
    let channel: EtcdChannel | undefined;
    const ended = (): void => {
      if (channel !== undefined) this.#open.delete(channel);
      channel?.destroy();
      closed();
    };
    const connection = await settled<HttpConnection>((answer) =>
      this.#ports.http.connect(options, ended, answer),
    );
    channel = new EtcdChannel(connection, this.#ports, user);
    if (this.#closed) channel.destroy();
    else this.#open.add(channel);
    return channel;
  }

  /** Fails over to the next member if the error calls for it. */
  #failed(error: unknown, connected: Promise<EtcdChannel>): void {
    if (error instanceof QuorateError && moving.has(error.code)) this.#forget(connected);
  }

  #forget(connected: Promise<EtcdChannel>): void {
    if (this.#current !== connected) return;
    this.#current = undefined;
    this.#at++;
    this.failovers++;
    // Let calls in flight on the old channel finish.
    connected.then(
      (channel) => channel.retire(),
      () => {},
    );
  }
}
