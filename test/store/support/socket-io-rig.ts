/** Socket.IO servers on in-memory stores, each with a connected client. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server, type ServerOptions } from 'socket.io';
import { io as connect } from 'socket.io-client';
import { onTestFinished } from 'vitest';
import { type AdapterOptions, createAdapter } from '../../../src/socket.io.ts';
import { type MemoryStore, memoryStore } from '../../../src/store.ts';
import { until } from '../../processes/waiting.ts';

export async function instance(
  store: MemoryStore,
  server: Partial<ServerOptions>,
  options: AdapterOptions,
) {
  const http = createServer().listen(0, '127.0.0.1');
  const io = new Server(http, { ...server, adapter: createAdapter(store, options) });
  const errors: unknown[] = [];
  io.of('/').adapter.on('error', (error) => errors.push(error.code ?? error.name));
  onTestFinished(async () => {
    await store.close();
    await io.close();
  });
  await once(http, 'listening');
  const client = async (nsp = '/', auth = {}) => {
    const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}${nsp}`;
    const socket = connect(url, {
      auth,
      transports: ['websocket'],
      forceNew: true,
      reconnection: false,
    });
    onTestFinished(() => void socket.close());
    const seen: unknown[] = [];
    const resume = { pid: '', offset: '' };
    socket.on('event', (value, last) => {
      seen.push(value);
      if (typeof last === 'function') last(value);
      else resume.offset = last;
    });
    await new Promise<void>((resolve) => socket.once('connect', resolve));
    resume.pid = Reflect.get(socket, '_pid');
    const received = (count: number) =>
      until(`${count} events`, () => seen.length >= count).then(() => seen);
    return { socket, resume, received, remote: io.of(nsp).sockets.get(socket.id!)! };
  };
  return { store, io, errors, client, ...(await client()) };
}

export async function pair(server: Partial<ServerOptions> = {}, options: AdapterOptions = {}) {
  const store = memoryStore();
  const both = await Promise.all([
    instance(store, server, options),
    instance(store.another(), server, options),
  ]);
  await store.advance(0);
  return both;
}
