/** One connection to an etcd member: its calls, its auth token and its keepalive. */
import { QuorateError } from '../../../base/errors.ts';
import { methodOf } from '../../../etcd/methods.ts';
import * as pb from '../../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import {
  type CallOptions,
  type ClientStream,
  GrpcClient,
  type GrpcClientOptions,
} from '../../../grpc/client.ts';
import { frame } from '../../../grpc/frame.ts';
import type { Method } from '../../../grpc/method.ts';
import type { HttpConnection } from '../../../ports/http.ts';
import { hasCode, withOutcome } from '../calls/failures.ts';
import { codedError, isStaleToken } from './etcd-errors.ts';

export interface EtcdUser {
  readonly name: string;
  readonly password: string;
}

export interface EtcdStreamReceiver<Response> {
  received(response: Response): void;
  ended(error: QuorateError): void;
}

const authenticate = methodOf(pb.Auth.method.authenticate);
const loginMsMax = 3_000;
/** Silence is counted in ticks, so that a blocked event loop is not taken for a dead member. */
const keepAlive = { tickMs: 1_000, probeTicks: 2, deadTicks: 5 };

export class EtcdChannel {
  readonly #connection: HttpConnection;
  readonly #ports: GrpcClientOptions;
  readonly #client: GrpcClient;
  readonly #user: EtcdUser | undefined;
  readonly #streams = new Set<{ cancel(): void }>();
  #login: Promise<{ token?: string }> | undefined;
  #isLoggingIn = false;
  #calls = 0;
  #silentTicks = 0;
  #isRetired = false;
  #cancelTick = (): void => {};

  constructor(connection: HttpConnection, ports: GrpcClientOptions, user: EtcdUser | undefined) {
    this.#connection = connection;
    this.#ports = ports;
    this.#client = new GrpcClient(connection, ports);
    this.#user = user;
    this.#tick();
  }

  /** Like etcd's client, logs in again and repeats the call if the token was stale. */
  async unary<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions,
  ): Promise<Response> {
    for (let mayRenew = this.#user !== undefined; ; mayRenew = false) {
      const login = this.#credentials();
      const metadata = { ...options.metadata, ...(await login) };
      try {
        return await this.#call(method, request, { ...options, metadata });
      } catch (error) {
        if (!isStaleToken(error)) throw error;
        if (this.#login === login) this.dropToken();
        if (!mayRenew) throw error;
      }
    }
  }

  async stream<Request, Response>(
    method: Method<Request, Response>,
    options: CallOptions,
    receiver: EtcdStreamReceiver<Response>,
  ): Promise<ClientStream<Request>> {
    const metadata = { ...options.metadata, ...(await this.#credentials()) };
    if (!this.#connection.open) throw goneAway();
    const stream = this.#client.stream(
      method,
      { ...options, metadata },
      {
        received: (response) => {
          this.#silentTicks = 0;
          receiver.received(response);
        },
        ended: (status) => {
          this.#streams.delete(stream);
          receiver.ended(codedError(status));
        },
      },
    );
    this.#streams.add(stream);
    return stream;
  }

  /** The next call logs in again. Concurrent calls share one login. */
  dropToken(): void {
    if (!this.#isLoggingIn) this.#login = undefined;
  }

  /** Closes the connection once its calls and streams have ended. */
  retire(): void {
    this.#isRetired = true;
  }

  destroy(): void {
    this.#cancelTick();
    this.#connection.destroy();
  }

  #credentials(): Promise<{ token?: string }> {
    this.#login ??= this.#logIn();
    return this.#login;
  }

  async #logIn(): Promise<{ token?: string }> {
    if (this.#user === undefined) return {};
    const request = { $typeName: 'etcdserverpb.AuthenticateRequest', ...this.#user } as const;
    this.#isLoggingIn = true;
    try {
      const { token } = await this.#call(authenticate, request, { timeoutMs: loginMsMax });
      return { token };
    } catch (error) {
      // Continue without a token, so that credentials can be deployed before authentication is
      // enabled.
      if (hasCode(error, 'auth-not-enabled')) return {};
      this.#login = undefined;
      throw withOutcome(error, false);
    } finally {
      this.#isLoggingIn = false;
    }
  }

  async #call<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions,
  ): Promise<Response> {
    if (!this.#connection.open) throw goneAway();
    this.#calls++;
    try {
      const response = await this.#client.unary(method, request, options);
      this.#silentTicks = 0;
      return response;
    } catch (error) {
      const coded = codedError(error);
      throw hasCode(coded, 'rpc-failed') && !this.#connection.open ? goneAway(coded) : coded;
    } finally {
      this.#calls--;
    }
  }

  #tick(): void {
    this.#cancelTick = this.#ports.clock.after(keepAlive.tickMs, () => this.#tick());
    const { open } = this.#connection;
    // Cancel the streams after a GOAWAY: the member waits for them to end, and a watch never does.
    if (!open) for (const stream of this.#streams) stream.cancel();
    if (this.#calls + this.#streams.size === 0) {
      this.#silentTicks = 0;
      if (this.#isRetired || !open) this.destroy();
    } else if (++this.#silentTicks >= keepAlive.deadTicks) this.destroy();
    else if (open && this.#silentTicks === keepAlive.probeTicks) this.#probe();
  }

  /**
   * etcd disconnects clients that send HTTP/2 pings while idle or within
   * `--grpc-keepalive-min-time`. Health checks have no such limit, and any response shows that the
   * member is alive.
   */
  #probe(): void {
    const alive = (): void => {
      this.#silentTicks = 0;
    };
    const call = this.#connection.request(
      '/grpc.health.v1.Health/Check',
      { 'content-type': 'application/grpc', te: 'trailers' },
      { responded: alive, received: alive, trailers: alive, closed: alive },
    );
    call.write(frame(new Uint8Array()));
    call.end();
  }
}

function goneAway(cause?: QuorateError): QuorateError {
  return new QuorateError('rpc-unavailable', 'the member is closing the connection', {
    maybeApplied: cause?.maybeApplied ?? false,
    cause,
  });
}
