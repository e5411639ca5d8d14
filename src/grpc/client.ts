/**
 * A gRPC client on one connection. The caller handles endpoint selection and reconnects. A failed
 * call reports whether the server may have processed it.
 */
import type { CancelSignal } from '../base/cancel-signal.ts';
import type { QuorateError } from '../base/errors.ts';
import { isError } from '../base/type-checks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Compression } from '../ports/compression.ts';
import type { HttpCall, HttpConnection, HttpHeaders } from '../ports/http.ts';
import { frame } from './frame.ts';
import { IncomingMessages } from './incoming.ts';
import {
  decodeMessage,
  type Metadata,
  metadataFromHeaders,
  metadataToHeaders,
  timeoutText,
} from './metadata.ts';
import type { Method } from './method.ts';
import { rpcError, type Status, statusCodes, statusOf, statusOfHttp } from './status.ts';

/** Options shared by all calls of a client. */
export interface GrpcClientOptions {
  readonly clock: Clock;
  readonly compression: Compression;
  /** The maximum size of a response message. Default 2^31 − 1. */
  readonly messageBytesMax?: number;
}

/** Per-call options. */
export interface CallOptions {
  readonly metadata?: Metadata;
  /** Sent to the server as the deadline, and also enforced locally. */
  readonly timeoutMs?: number;
  readonly signal?: CancelSignal;
}

/** Callbacks of a streaming call. `ended` is always the last. */
export interface StreamReceiver<Response> {
  /** Receives the server's initial metadata. */
  metadata?(metadata: Metadata): void;
  received(response: Response): void;
  drained?(): void;
  /** Receives the final status, which includes the trailing metadata. */
  ended(status: Status): void;
}

/** The client side of a streaming call. */
export interface ClientStream<Request> {
  /** Sends a request. Returns false if the caller should wait for `drained`. */
  send(request: Request): boolean;
  /** Half-closes the stream: no more requests follow. */
  end(): void;
  /** Cancels the call. `ended` follows with status `cancelled`. */
  cancel(): void;
  pause(): void;
  resume(): void;
}

/** Makes calls on one connection. */
export class GrpcClient {
  readonly #connection: HttpConnection;
  readonly #options: GrpcClientOptions;

  constructor(connection: HttpConnection, options: GrpcClientOptions) {
    this.#connection = connection;
    this.#options = options;
  }

  /**
   * Makes a unary call.
   * @throws QuorateError `rpc-failed` or `rpc-unavailable`, with the status in its details
   */
  unary<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      let answer: { readonly response: Response } | undefined;
      const stream = this.stream(method, options, {
        received: (response) => {
          answer ??= { response };
        },
        ended: (status) => {
          if (status.code !== statusCodes.ok) reject(rpcError(status));
          else if (answer === undefined)
            reject(rpcError(statusOf('internal', 'the server sent no response')));
          else resolve(answer.response);
        },
      });
      stream.send(request);
      stream.end();
    });
  }

  /** Starts a call of any streaming mode. */
  stream<Request, Response>(
    method: Method<Request, Response>,
    options: CallOptions,
    receiver: StreamReceiver<Response>,
  ): ClientStream<Request> {
    return new OutgoingCall(this.#connection, method, {
      ...this.#options,
      ...options,
      receiver,
    });
  }
}

class OutgoingCall<Request, Response> implements ClientStream<Request> {
  readonly #method: Method<Request, Response>;
  readonly #receiver: StreamReceiver<Response>;
  readonly #http: HttpCall;
  readonly #cleanUp: (() => void)[] = [];
  #incoming: IncomingMessages | undefined;
  #status: Status | undefined;
  #over = false;

  constructor(
    connection: HttpConnection,
    method: Method<Request, Response>,
    init: GrpcClientOptions & CallOptions & { readonly receiver: StreamReceiver<Response> },
  ) {
    const { receiver, metadata = {}, timeoutMs, signal, clock } = init;
    this.#method = method;
    this.#receiver = receiver;
    const headers = {
      'content-type': 'application/grpc',
      te: 'trailers',
      'grpc-accept-encoding': 'identity,gzip',
      ...(timeoutMs === undefined ? {} : { 'grpc-timeout': timeoutText(timeoutMs) }),
      ...metadataToHeaders(metadata),
    };
    this.#http = connection.request(method.path, headers, {
      responded: (status, answered) => this.#responded(status, answered, init),
      received: (bytes) => this.#incoming?.push(bytes),
      trailers: (trailers) => {
        this.#status = statusFromHeaders(trailers);
      },
      drained: () => this.#receiver.drained?.(),
      closed: (error) => this.#closed(error),
    });
    if (timeoutMs !== undefined) {
      const expired = statusOf('deadline-exceeded', 'deadline exceeded');
      this.#cleanUp.push(clock.after(timeoutMs, () => this.#abort(expired)));
    }
    if (signal !== undefined) {
      const abort = (): void => this.cancel();
      signal.addEventListener('abort', abort, { once: true });
      this.#cleanUp.push(() => signal.removeEventListener('abort', abort));
      if (signal.aborted) clock.endOfTurn(abort);
    }
  }

  send(request: Request): boolean {
    return !this.#over && this.#http.write(frame(this.#method.request.encode(request)));
  }

  end(): void {
    if (!this.#over) this.#http.end();
  }

  cancel(): void {
    this.#abort(statusOf('cancelled', 'the call was cancelled'));
  }

  pause(): void {
    this.#http.pause();
  }

  resume(): void {
    this.#http.resume();
  }

  #responded(http: number, headers: HttpHeaders, init: GrpcClientOptions): void {
    // A trailers-only response carries its status in the headers.
    if (headers['grpc-status'] !== undefined) this.#status = statusFromHeaders(headers);
    else if (http !== 200) this.#status = statusOfHttp(http);
    this.#receiver.metadata?.(metadataFromHeaders(headers));
    const { compression, messageBytesMax = 2 ** 31 - 1 } = init;
    const { 'grpc-encoding': encoding } = headers;
    this.#incoming = new IncomingMessages(
      {
        compression,
        messageBytesMax,
        encoding: typeof encoding === 'string' ? encoding : 'identity',
        source: this.#http,
      },
      {
        message: (bytes) => this.#received(bytes),
        ended: () =>
          this.#finish(this.#status ?? statusOf('internal', 'the server sent no gRPC status')),
        failed: (status) => this.#abort(status),
      },
    );
  }

  #received(bytes: Uint8Array): void {
    let response: Response;
    try {
      response = this.#method.response.decode(bytes);
    } catch (error) {
      const reason = isError(error) ? error.message : String(error);
      return this.#abort(statusOf('internal', `the response is malformed: ${reason}`));
    }
    if (!this.#over) this.#receiver.received(response);
  }

  #closed(error: QuorateError | null): void {
    if (error !== null && this.#status === undefined) {
      return this.#finish({ ...statusOf('unavailable', error.message) });
    }
    if (this.#incoming !== undefined) this.#incoming.end();
    else this.#finish(this.#status ?? statusOf('unavailable', 'the connection was closed'));
  }

  #abort(status: Status): void {
    if (this.#over) return;
    this.#http.reset('cancel');
    this.#finish(status);
  }

  #finish(status: Status): void {
    if (this.#over) return;
    this.#over = true;
    this.#incoming?.stop();
    for (const clean of this.#cleanUp) clean();
    this.#receiver.ended(status);
  }
}

function statusFromHeaders(headers: HttpHeaders): Status {
  const { 'grpc-status': code, 'grpc-message': message = '' } = headers;
  return {
    code: typeof code === 'string' && /^\d+$/.test(code) ? Number(code) : statusCodes.unknown,
    message: decodeMessage(String(message)),
    metadata: metadataFromHeaders(headers),
  };
}
