import { EventEmitter, once } from 'node:events';
import { createServer, get, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { NodeClock } from '../node-clock.ts';
import { OpenRequests } from './open-requests.ts';

test('steady traffic does not prolong the wait for the requests that were in flight', async () => {
  const [server, requests] = [new EventEmitter(), new OpenRequests(new NodeClock())];
  requests.follow(server);
  const arrive = () => {
    const response = Object.assign(new EventEmitter(), { getHeader() {} });
    server.emit('request', {}, response);
    return response;
  };
  const first = arrive();
  const answered = vi.fn();
  void requests.answeredSoFar().then(answered);
  await Promise.resolve(arrive());
  expect(answered).not.toHaveBeenCalled();
  first.emit('close');
  await vi.waitFor(() => expect(answered).toHaveBeenCalled());
});

test('a pipelined request counts once it has the connection, which it may never get', async () => {
  const [server, requests] = [new EventEmitter(), new OpenRequests(new NodeClock())];
  requests.follow(server);
  const response = Object.assign(new EventEmitter(), { socket: null });
  server.emit('request', { socket: {} }, response);
  await requests.ended();
  response.emit('socket');
  const ended = vi.fn();
  void requests.ended().then(ended);
  await Promise.resolve();
  expect(ended).not.toHaveBeenCalled();
  response.emit('close');
  await vi.waitFor(() => expect(ended).toHaveBeenCalled());
});

const type = 'Text/Event-Stream; charset=utf-8';
test.each<[string, (response: ServerResponse) => unknown, boolean]>([
  ['setHeader()', (response) => response.setHeader('content-type', type), true],
  ['an object', (response) => response.writeHead(200, { 'Content-Type': type }), true],
  ['a flat list', (response) => response.writeHead(200, 'OK', ['CONTENT-TYPE', type]), true],
  ['pairs', (response) => response.writeHead(200, [['content-type', type]]), true],
  ['another header', (response) => response.writeHead(200, { 'x-content-type': type }), false],
])('a response whose type is set by %s is recognized', async (_, setType, isStream) => {
  const server = createServer((_, response) => {
    setType(response);
    response.write('data: hello\n\n');
  });
  const requests = new OpenRequests(new NodeClock());
  requests.follow(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const request = get({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  onTestFinished(() => {
    request.destroy();
    server.close();
  });
  await once(request, 'response');
  expect(requests.areAnswered).toBe(isStream);
});
