/** The Socket.IO adapter with real servers and clients, on an in-memory store. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server, type ServerOptions } from 'socket.io';
import { io as connect } from 'socket.io-client';
import { expect, it, onTestFinished } from 'vitest';
import { type AdapterOptions, createAdapter } from '../../src/socket.io.ts';
import { type MemoryStore, memoryStore } from '../../src/store.ts';
import { patienceMs, until } from '../processes/waiting.ts';

async function instance(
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

async function pair(server: Partial<ServerOptions> = {}, options: AdapterOptions = {}) {
  const store = memoryStore();
  const both = await Promise.all([
    instance(store, server, options),
    instance(store.another(), server, options),
  ]);
  await store.advance(0);
  return both;
}

it('delivers in one order, with and without acknowledgements', async () => {
  const [a, b] = await pair();
  a.io.emit('event', 1);
  const acks = a.io.timeout(patienceMs).emitWithAck('event', Buffer.of(2));
  b.io.emit('event', 3);
  expect(await acks).toEqual([Buffer.of(2), Buffer.of(2)]);
  for (const { received } of [a, b]) expect(await received(3)).toEqual([1, Buffer.of(2), 3]);
  expect(await a.io.to('empty').timeout(patienceMs).emitWithAck('event', 4)).toEqual([]);
  expect(await a.io.local.timeout(patienceMs).emitWithAck('event', 5)).toEqual([5]);
});

it('manages rooms and sockets across instances', async () => {
  const [a, b] = await pair();
  a.io.socketsJoin('room');
  a.io.to('room').emit('event', 1);
  a.io.in(a.remote.id).socketsLeave('room');
  a.io.except('room').emit('event', 2);
  const fetched = await a.io.in('room').fetchSockets();
  expect(fetched.map(({ handshake }) => handshake)).toEqual([b.remote.handshake]);
  expect(await fetched[0]!.timeout(patienceMs).emitWithAck('event', 3)).toBe(3);
  a.io.emit('event', 4);
  a.io.disconnectSockets(true);
  await until('disconnects', () => a.socket.disconnected && b.socket.disconnected);
  expect([await a.received(3), await b.received(3)]).toEqual([
    [1, 2, 4],
    [1, 3, 4],
  ]);
});

it('answers server-side events, and stops waiting for a server that leaves', async () => {
  const [a, b] = await pair();
  const value = { at: new Date(5), nested: [{ bytes: Buffer.of(1) }], text: 'é' };
  b.io.on('throw', () => JSON.parse(''));
  b.io.on('echo', (given, respond) => respond(given));
  b.io.on('leave', () => b.io.of('/').adapter.close());
  a.io.serverSideEmit('throw');
  expect(await a.io.serverSideEmitWithAck('echo', value)).toEqual([value]);
  expect(await a.io.serverSideEmitWithAck('leave')).toEqual([]);
});

it('serves a dynamic namespace from its first connection to its last', async () => {
  const [a, b] = await pair({ cleanupEmptyChildNamespaces: true });
  a.io.of(/team/);
  const first = await a.client('/team');
  await a.store.advance(0);
  b.io.of(/team/).on('connection', async (socket) => {
    socket.on('disconnect', () => socket.nsp.emit('event', 'left'));
    socket.nsp.emit('event', (await socket.nsp.fetchSockets()).length);
  });
  const second = await b.client('/team');
  await second.received(1);
  second.socket.close();
  expect(await first.received(2)).toEqual([2, 'left']);
  expect(await a.io.of('/team').adapter.serverCount()).toBe(1);
  expect(await a.received(0)).toEqual([]);
});

it('recovers once on another instance, including events sent during its middleware', async () => {
  const [a, b] = await pair({ connectionStateRecovery: { skipMiddlewares: false } });
  a.remote.data = { user: 7 };
  void a.remote.join('room');
  a.io.emit('event', 0);
  await a.received(1);
  a.socket.io.engine.close();
  await once(a.remote, 'disconnect');
  a.remote.emit('event', 1);
  a.io.to('room').emit('event', Buffer.of(2));
  for (const others of [a.io.to('other'), a.io.except('room'), a.io.volatile, a.io.of('/other')])
    others.emit('event', 'no');
  b.io.use((_, next) => {
    a.io.emit('event', 3);
    void a.store.advance(0).then(() => next());
  });
  const back = await b.client('/', a.resume);
  a.io.to('room').emit('event', 4);
  expect(await back.received(4)).toEqual([1, Buffer.of(2), 3, 4]);
  expect([back.remote.id, back.remote.data]).toEqual([a.remote.id, { user: 7 }]);
  expect((await a.client('/', a.resume)).remote.recovered).toBe(false);
});

it.each([
  [{ offset: 'abc' }, 0],
  [{ offset: '999-0' }, 0],
  [{ offset: '1-999' }, 0],
  [{ pid: 'unknown' }, 0],
  [{}, 121_000],
])('does not recover with %o after %d ms', async (wrong, awayMs) => {
  const [a, b] = await pair({ connectionStateRecovery: {} });
  a.io.emit('event', 0);
  await a.received(1);
  a.socket.io.engine.close();
  await once(a.remote, 'disconnect');
  await a.store.advance(awayMs);
  expect((await b.client('/', { ...a.resume, ...wrong })).remote.recovered).toBe(false);
  expect(b.errors).toEqual([]);
});

it('fails fast and delivers locally during an outage, then resumes', async () => {
  const [a, b] = await pair();
  a.store.disconnect();
  a.io.emit('event', 1);
  await a.store.advance(4_000);
  await expect(a.io.fetchSockets()).rejects.toMatchObject({ code: 'timeout' });
  await expect(a.io.serverSideEmitWithAck('any')).rejects.toMatchObject({ code: 'timeout' });
  await expect(a.io.timeout(20).emitWithAck('event', 2)).rejects.toThrow();
  await a.received(2);
  a.store.reconnect();
  await a.store.advance(2_000);
  a.io.emit('event', 3);
  expect([await a.received(3), await b.received(1)]).toEqual([[1, 2, 3], [3]]);
  expect(a.errors).toContain('timeout');
});

it('reports bad messages and delivers the others', async () => {
  const [a, b] = await pair();
  await a.store.topic('socket.io').publish('foreign');
  a.io.emit('event', 1);
  a.io.emit('event', 1n);
  a.io.to('empty').emit('event', Buffer.alloc(7 * 2 ** 20));
  a.io.emit('event', 2);
  for (const { received } of [a, b]) expect(await received(2)).toEqual([1, 2]);
  expect(a.errors.sort()).toEqual(['TypeError', 'malformed-message', 'request-too-large']);
});

it('closes the connections of an instance that has missed messages', async () => {
  const [a, b] = await pair({}, { keep: { count: 10 } });
  b.store.disconnect();
  for (let sent = 0; sent < 20; sent++) {
    a.io.emit('event', sent);
    await a.store.advance(0);
  }
  b.store.reconnect();
  await b.store.advance(2_000);
  await until('the disconnect', () => b.socket.disconnected);
  expect(b.errors).toEqual(['subscriber-behind']);
  const back = await b.client();
  a.io.emit('event', 'again');
  expect(await back.received(1)).toEqual(['again']);
});

it('delivers what was sent while its store was connecting, and nothing older', async () => {
  const a = await instance(memoryStore(), {}, {});
  a.io.emit('event', 'old');
  await a.store.advance(10);
  const store = a.store.another();
  store.disconnect();
  const b = await instance(store, {}, {});
  await store.advance(10);
  a.io.emit('event', 1);
  await a.received(2);
  store.reconnect();
  await store.advance(2_000);
  a.io.emit('event', 2);
  expect((await b.received(1))[0]).toBe(1);
  expect(await b.received(2)).toEqual([1, 2]);
});

it.each([false, true])(
  'finds its peers before its first requests (one crashed: %s)',
  async (crashed) => {
    const [a, b] = await pair();
    for (const { io } of [a, b]) io.on('ask', (respond) => respond(1));
    if (crashed) b.store.disconnect();
    const late = new Server({ adapter: createAdapter(a.store) });
    onTestFinished(() => late.of('/').adapter.close());
    const answers = Promise.all([
      late.fetchSockets(),
      late.serverSideEmitWithAck('ask'),
      late.timeout(patienceMs).emitWithAck('event', 1),
    ]);
    if (crashed) await a.store.advance(1_500);
    for (const answer of await answers) expect(answer).toHaveLength(crashed ? 1 : 2);
  },
);

it('chooses local recipients at emit()', async () => {
  const [a] = await pair();
  a.io.to('room').emit('event', 'early');
  a.io.except('room').emit('event', 1);
  void a.remote.join('room');
  a.io.to('room').emit('event', 2);
  void a.remote.leave('room');
  a.io.to('room').emit('event', 'late');
  void a.remote.join('room');
  a.io.emit('event', 3);
  expect(await a.received(3)).toEqual([1, 2, 3]);
});

it.each([false, true])('delivers pending events before disconnect(%s)', async (close) => {
  const [a] = await pair({ connectionStateRecovery: {} });
  a.io.emit('event', 1);
  a.remote.broadcast.emit('event', 'others');
  a.remote.emit('event', Buffer.of(2));
  a.remote.disconnect(close);
  await until('the disconnect', () => a.socket.disconnected);
  expect(await a.received(0)).toEqual([1, Buffer.of(2)]);
});

it('delivers pending events before it closes, and does not replay them', async () => {
  const [a, b] = await pair({ connectionStateRecovery: {} });
  b.io.emit('event', 1);
  a.io.emit('event', 2);
  a.io.emit('event', 3);
  await a.io.close();
  await until('the disconnect', () => a.socket.disconnected);
  const before = await a.received(0);
  expect(before).toEqual(expect.arrayContaining([2, 3]));
  b.io.emit('event', 4);
  const back = await b.client('/', a.resume);
  expect([...before, ...(await back.received(4 - before.length))]).toEqual(await b.received(4));
});

it('ignores acknowledgements through a server that it had not counted', async () => {
  const a = await instance(memoryStore(), {}, {});
  const store = a.store.another();
  store.disconnect();
  const b = await instance(store, {}, {});
  await store.advance(10);
  const asked = [a, b].map(
    ({ socket }) => new Promise<(name: string) => void>((resolve) => socket.once('ask', resolve)),
  );
  const acks = a.io.timeout(patienceMs).emitWithAck('ask');
  store.reconnect();
  await store.advance(2_000);
  const [answerA, answerB] = await Promise.all(asked);
  answerB!('b');
  answerA!('a');
  expect(await acks).toEqual(['a']);
});
