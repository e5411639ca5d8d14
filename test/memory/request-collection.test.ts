/**
 * V8 frees requests cheaply as long as no old-generation object refers to them. These tests run
 * only minor collections, and check that almost nothing survives them.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import type { Codec } from '../../src/grpc/method.ts';
import { GrpcServer } from '../../src/grpc/server.ts';
import { statusOf } from '../../src/grpc/status.ts';
import { frameFlags, frameTypes, preface, writeFrameHead } from '../../src/http2/frame.ts';
import { ServerConnection } from '../../src/http2/server-connection.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeCompression } from '../../src/platform/node-compression.ts';
import { httpLimitDefaults } from '../../src/ports/http.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as (options: { type: 'minor' | 'major' }) => void;

const path = '/test.Echo/Once';
const bytes: Codec<Uint8Array> = { encode: (message) => message, decode: (message) => message };

/** The number of concurrent requests, and of rounds between two collections. */
const together = 64;
const rounds = 16;

/** A server that holds its responses until `answer` is called. */
class Server {
  readonly #grpc = new GrpcServer({
    clock: new NodeClock(),
    compression: new NodeCompression(),
    messageBytesMax: 1000,
    statusOfError: () => statusOf('internal', 'a test is wrong'),
  });
  readonly #connection = new ServerConnection(
    {
      exchange: (stream) => this.#grpc.handle(stream),
      wake: () => {},
      nowMs: () => 0,
      pinged: () => {},
      over: () => {},
    },
    {
      peer: { remote: { host: '127.0.0.1', port: 1 }, secure: false, certificate: null },
      limits: httpLimitDefaults,
    },
  );
  readonly #waiting: (() => void)[] = [];
  #nextStream = 1;
  answered = 0;

  constructor() {
    const method = { path, requestStream: false, responseStream: false, request: bytes };
    this.#grpc.unary(
      { ...method, response: bytes },
      (request) => new Promise((resolve) => this.#waiting.push(() => resolve(request))),
    );
    this.#connection.receive(new TextEncoder().encode(preface));
    this.#receive(frameTypes.settings, 0, 0, new Uint8Array(0));
    const bytesMore = new Uint8Array([0x3f, 0xff, 0, 0]);
    this.#receive(frameTypes.windowUpdate, 0, 0, bytesMore);
  }

  ask(): void {
    const stream = this.#nextStream;
    this.#nextStream += 2;
    this.#receive(frameTypes.headers, frameFlags.endHeaders, stream, fields);
    this.#receive(frameTypes.data, frameFlags.endStream, stream, message);
  }

  answerOldest(): void {
    this.#waiting.shift()!();
    this.answered++;
  }

  /** Drains the output, as a socket would. */
  take(): number {
    return this.#connection.take().reduce((sum, { length }) => sum + length, 0);
  }

  #receive(type: number, flags: number, stream: number, payload: Uint8Array): void {
    const frame = new Uint8Array(9 + payload.length);
    writeFrameHead(frame, 0, { length: payload.length, type, flags, stream });
    frame.set(payload, 9);
    this.#connection.receive(frame);
  }
}

const literal = (text: string): readonly number[] => [
  text.length,
  ...new TextEncoder().encode(text),
];
/** The headers: POST, http, the path and the gRPC content type. */
const fields = Uint8Array.of(
  ...[0x83, 0x86, 0x04, ...literal(path)],
  ...[0, ...literal('content-type'), ...literal('application/grpc')],
);
const message = Uint8Array.of(0, 0, 0, 0, 3, 1, 2, 3);

test('completed requests leave no garbage in the old generation', async () => {
  const server = new Server();
  const serve = async (): Promise<void> => {
    for (let round = 0; round < rounds; round++) {
      for (let at = 0; at < together; at++) {
        server.ask();
        server.answerOldest();
      }
      await new Promise(setImmediate);
      expect(server.take()).toBeGreaterThan(together * message.length);
    }
    collect({ type: 'minor' });
  };
  for (let at = 0; at < together; at++) server.ask();
  for (let warm = 0; warm < 20; warm++) await serve();
  collect({ type: 'major' });
  const before = process.memoryUsage().heapUsed;
  const answeredBefore = server.answered;
  for (let time = 0; time < 20; time++) await serve();
  const kept = process.memoryUsage().heapUsed - before;
  expect(kept / (server.answered - answeredBefore)).toBeLessThan(50);
});
