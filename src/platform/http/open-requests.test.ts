import { EventEmitter } from 'node:events';
import { expect, test, vi } from 'vitest';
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
