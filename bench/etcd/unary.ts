/** A minimal gRPC client on `node:http2`, so that our own client code does not affect results. */
import http2 from 'node:http2';
import { create, type DescMessage, type MessageInitShape, toBinary } from '@bufbuild/protobuf';

const headers = {
  ':method': 'POST',
  'content-type': 'application/grpc',
  te: 'trailers',
} as const;

/** Encodes a message with gRPC's length prefix. */
export function body<Schema extends DescMessage>(
  schema: Schema,
  init: MessageInitShape<Schema>,
): Buffer {
  const message = toBinary(schema, create(schema, init));
  const framed = Buffer.alloc(5 + message.length);
  framed.writeUInt32BE(message.length, 1);
  framed.set(message, 5);
  return framed;
}

/** Stream callbacks: each complete message without its length prefix, then the gRPC status. */
export interface StreamEvents {
  message?(bytes: Buffer): void;
  /** The status is -1 if the stream ended without one. */
  ended(status: number): void;
}

export class Connection {
  readonly #session: http2.ClientHttp2Session;

  constructor(port: number) {
    this.#session = http2.connect(`http://127.0.0.1:${port}`, {
      settings: { initialWindowSize: 2 ** 24, enablePush: false },
    });
    this.#session.on('connect', () => this.#session.setLocalWindowSize(2 ** 26));
    this.#session.on('error', () => {});
  }

  /** Starts a call. Write its request messages to the returned stream. */
  open(path: string, events: StreamEvents): http2.ClientHttp2Stream {
    const stream = this.#session.request({ ...headers, ':path': path });
    let status = -1;
    const readStatus = (fields: http2.IncomingHttpHeaders): void => {
      if (fields['grpc-status'] !== undefined) status = Number(fields['grpc-status']);
    };
    stream.on('response', readStatus).on('trailers', readStatus);
    let rest: Buffer = Buffer.alloc(0);
    stream.on('data', (chunk: Buffer) => {
      if (events.message === undefined) return;
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      while (rest.length >= 5) {
        const end = 5 + rest.readUInt32BE(1);
        if (rest.length < end) break;
        events.message(rest.subarray(5, end));
        rest = rest.subarray(end);
      }
    });
    stream.on('error', () => {}).on('close', () => events.ended(status));
    return stream;
  }

  /** A unary call. */
  call(path: string, request: Buffer): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      let response: Buffer | undefined;
      const stream = this.open(path, {
        message: (bytes) => {
          response = bytes;
        },
        ended: (status) => {
          if (status === 0 && response !== undefined) resolve(response);
          else reject(new Error(`${path} ended with status ${status}`));
        },
      });
      stream.end(request);
    });
  }

  close(): void {
    this.#session.destroy();
  }
}

/** The quantile `fraction` (0 to 1) of sorted numbers. */
export function percentile(sorted: ArrayLike<number>, fraction: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * fraction))] ?? Number.NaN;
}
