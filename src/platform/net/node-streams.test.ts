import { randomBytes } from 'node:crypto';
import net from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { failure, untilReal } from '../../../test/ports/harness.ts';
import { streamsSuite } from '../../../test/ports/streams-suite.ts';
import type { Stream } from '../../ports/streams.ts';
import { NodeStreams } from './node-streams.ts';

streamsSuite('Node', async () => ({
  port: new NodeStreams(),
  until: untilReal,
  close: async () => {},
}));

test('times out while connecting', async () => {
  // The server accepts the TCP connection, but never responds to the TLS handshake.
  const silent = net.createServer((socket) => socket.on('error', () => socket.destroy()).resume());
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
  const { port } = silent.address() as net.AddressInfo;
  const options = {
    address: { host: '127.0.0.1', port },
    tls: { credentials: {} },
    timeoutMs: 100,
  };
  const streams = new NodeStreams();
  const code = await failure({ until: untilReal }, (end) => streams.connect(options, end));
  expect(code).toBe('connection-timeout');
  silent.close();
});

test.each([
  ['lends one buffer for all large chunks', true, 1],
  ['copies every chunk for a subscriber that cannot borrow', false, 0],
])('with mayReuseBuffer, a stream %s', async (_, borrows, bufferCount) => {
  const [small, large] = [randomBytes(100), randomBytes(2 ** 20)];
  const server = net.createServer((socket) => {
    socket.once('data', () => socket.end(large)).write(small);
  });
  onTestFinished(() => void server.close());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = { host: '127.0.0.1', port: (server.address() as net.AddressInfo).port };
  const chunks: Uint8Array[] = [];
  const lent = new Set<ArrayBufferLike>();
  const borrowed = (bytes: Uint8Array): void => {
    lent.add(bytes.buffer);
    chunks.push(bytes.slice());
  };
  const error = await new Promise((closed) => {
    const subscribe = (stream: Stream): void =>
      stream.subscribe({
        received(bytes) {
          if (chunks.push(bytes) === 1) stream.write([Uint8Array.of(1)]);
        },
        ...(borrows && { borrowed }),
        ended: () => stream.end(),
        closed,
      });
    new NodeStreams().connect({ address, timeoutMs: 10_000, mayReuseBuffer: true }, (stream) =>
      stream instanceof Error ? closed(stream) : subscribe(stream),
    );
  });
  expect(error).toBeNull();
  expect(Buffer.concat(chunks).equals(Buffer.concat([small, large]))).toBe(true);
  expect(lent.size).toBe(bufferCount);
});
