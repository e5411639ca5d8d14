/** What our client makes of a server that is gone in the middle of a call. */
import { connect, createServer, type Socket } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { QuorateError } from '../../src/base/errors.ts';
import { GrpcClient } from '../../src/grpc/client.ts';
import { type Status, statusCodes } from '../../src/grpc/status.ts';
import { NodeHttp } from '../../src/platform/http/node-http.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeCompression } from '../../src/platform/node-compression.ts';
import type { HttpConnection, HttpConnectOptions } from '../../src/ports/http.ts';
import { type EchoServer, echo, startEcho } from './echo.ts';

/** Passes bytes on between a client and the server, as long as it is let. */
class Relay {
  readonly #clients: Socket[] = [];
  readonly #listener = createServer((client) => {
    const { host, port } = server.listener.address;
    const onward = connect({ host, port });
    for (const socket of [client, onward]) socket.on('error', () => {});
    client.pipe(onward).pipe(client);
    this.#clients.push(client);
  });

  async open(options: Omit<HttpConnectOptions, 'address'>): Promise<HttpConnection> {
    await new Promise<void>((resolve) => this.#listener.listen(0, '127.0.0.1', resolve));
    const { port } = this.#listener.address() as { port: number };
    const address = { host: '127.0.0.1', port };
    return new Promise((resolve, reject) => {
      new NodeHttp().connect(
        { address, ...options },
        () => {},
        (answer) => (answer instanceof QuorateError ? reject(answer) : resolve(answer)),
      );
    });
  }

  /** As the system does for a process that was killed. */
  end(): void {
    for (const client of this.#clients) client.end();
  }

  /** As a network does that has broken: nothing comes any more. */
  silence(): void {
    for (const client of this.#clients) client.unpipe().pause();
  }

  close(): void {
    for (const client of this.#clients) client.destroy();
    this.#listener.close();
  }
}

let server: EchoServer;
beforeAll(async () => {
  server = await startEcho();
});
afterAll(() => server.close());

/** How a stream ends whose server is lost after its first answer. */
async function endOf(
  lose: (relay: Relay) => void,
  options: Omit<HttpConnectOptions, 'address'>,
): Promise<Status> {
  const relay = new Relay();
  try {
    const connection = await relay.open(options);
    const ports = { clock: new NodeClock(), compression: new NodeCompression() };
    return await new Promise<Status>((ended) => {
      const received = (): void => lose(relay);
      const call = new GrpcClient(connection, ports).stream(echo.talk, {}, { received, ended });
      call.send('a');
    });
  } finally {
    relay.close();
  }
}

test('a server that was killed is known to be gone at once', async () => {
  const { code } = await endOf((relay) => relay.end(), { timeoutMs: 5_000 });
  expect(code).toBe(statusCodes.unavailable);
});

test('a server that has fallen silent is unavailable once it answers no ping', async () => {
  const options = { timeoutMs: 5_000, keepAliveIntervalMs: 50, keepAliveTimeoutMs: 100 };
  const { code } = await endOf((relay) => relay.silence(), options);
  expect(code).toBe(statusCodes.unavailable);
});
