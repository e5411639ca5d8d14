/** The JSON gateway over WebSockets, which browsers and proxies use for streaming requests. */

import { once } from 'node:events';
import net from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { until } from '../processes/waiting.ts';
import { type FrontServer, startFront } from './front-server.ts';

let server: FrontServer;
beforeAll(async () => {
  server = await startFront({ origins: ['http://known.example'] });
});
afterAll(() => server.close());

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** Opens a socket and collects its parsed messages. */
async function open(path: string, options: { origin?: string; protocols?: string[] } = {}) {
  const { protocols = [], ...rest } = options;
  const socket = new WebSocket(`ws://127.0.0.1:${server.port}${path}`, protocols, rest);
  const messages: Record<string, unknown>[] = [];
  socket.on('message', (data: Buffer) => void messages.push(JSON.parse(data.toString())));
  await once(socket, 'open');
  return { socket, messages, say: (what: unknown) => socket.send(JSON.stringify(what)) };
}

test('one stream carries several watches and delivers the events of each', async () => {
  const { socket, messages, say } = await open('/v3/watch');
  say({ create_request: { key: base64('a') } });
  await until('the first watch', () => messages.length === 1);
  say({ create_request: { key: base64('b') } });
  await until('the second watch', () => messages.length === 2);
  expect(messages[1]).toMatchObject({ result: { created: true } });
  const put = await open('/v3/kv/put');
  put.say({ key: base64('b'), value: base64('x'.repeat(70_000)) });
  await once(put.socket, 'close');
  expect(put.messages).toMatchObject([{ header: { cluster_id: '11' } }]);
  await until('the change', () => messages.length === 3);
  expect(messages[2]).toMatchObject({ result: { events: [{ kv: { key: base64('b') } }] } });
  socket.close();
  await until('the watches to end', () => server.kv.sinks.size === 0);
});

test('messages may come in fragments, with pings between them', async () => {
  const { socket, messages } = await open('/v3/kv/range');
  const request = JSON.stringify({ key: base64('b') });
  const ponged = once(socket, 'pong');
  socket.send(request.slice(0, 5), { fin: false });
  socket.ping('here?');
  socket.send(request.slice(5), { fin: true });
  expect(String((await ponged)[0])).toBe('here?');
  const [code] = await once(socket, 'close');
  expect(code).toBe(1000);
  expect(messages).toMatchObject([{ count: '1' }]);
});

test('responds to a malformed request with an error message', async () => {
  const { socket, messages } = await open('/v3/watch');
  socket.send('{');
  await once(socket, 'close');
  expect(messages).toMatchObject([{ code: 3, error: expect.any(String) as string }]);
});

test('accepts a token as a subprotocol, and rejects other origins and unknown paths', async () => {
  const { socket, say } = await open('/v3/kv/range', { protocols: ['Bearer', 'token.1'] });
  expect(socket.protocol).toBe('Bearer');
  say({ key: base64('a') });
  await once(socket, 'close');
  expect(server.kv.seenCallers.at(-1)).toBe('token.1');
  await expect(open('/v3/watch', { origin: 'http://evil.example' })).rejects.toThrow('403');
  await expect(open('/v3/nothing')).rejects.toThrow('404');
  const known = await open('/v3/watch', { origin: 'http://known.example' });
  known.socket.terminate();
});

test('reports a framing violation and closes the connection', async () => {
  const { socket } = await open('/v3/watch');
  const raw = (socket as unknown as { _socket: net.Socket })._socket;
  raw.write(Uint8Array.of(0x81, 0x01, 0x20));
  const [code] = await once(socket, 'close');
  expect(code).toBe(1002);
});

test('answers a request for an HTTP/2 upgrade over HTTP/1.1', async () => {
  const socket = net.connect(server.port, '127.0.0.1');
  const body = JSON.stringify({ key: base64('b') });
  socket.end(
    'POST /v3/kv/range HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade, HTTP2-Settings, close\r\n' +
      `Upgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
  let answer = '';
  for await (const part of socket) answer += String(part);
  expect(answer).toMatch(/^HTTP\/1\.1 200 OK/);
  expect(answer).toContain('"count":"1"');
});

test('a message that grows too large is rejected before it is complete', async () => {
  const { socket, messages } = await open('/v3/kv/put');
  socket.send(Buffer.alloc(16 * 2 ** 20), { fin: false });
  await once(socket, 'close');
  expect(messages).toMatchObject([{ code: 8, error: 'the request body is too large' }]);
});
