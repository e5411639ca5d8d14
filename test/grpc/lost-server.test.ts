/** How our client handles losing the server in the middle of a call. */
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

/** A TCP proxy between a client and the server, which a test can break. */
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

  /** Closes the connections, as the OS does for a killed process. */
  end(): void {
    for (const client of this.#clients) client.end();
  }

  /** Stops forwarding, as a broken network does. */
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

/** Returns the status of a stream whose server is lost after its first response. */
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

test('detects a killed server immediately', async () => {
  const { code } = await endOf((relay) => relay.end(), { timeoutMs: 5_000 });
  expect(code).toBe(statusCodes.unavailable);
});

test('reports a silent server as unavailable once a ping times out', async () => {
  const options = { timeoutMs: 5_000, keepAliveIntervalMs: 50, keepAliveTimeoutMs: 100 };
  const { code } = await endOf((relay) => relay.silence(), options);
  expect(code).toBe(statusCodes.unavailable);
});
