/** Channels: order, drops and gaps, lost responses, and Socket.IO on top of them. */
import { Server } from 'socket.io';
import { expect, it, vi } from 'vitest';
import { Discovery } from '../../../src/adapters/socket-io/discovery.ts';
import { hasCode } from '../../../src/base/has-code.ts';
import {
  decodePacket,
  encodePacket,
  entryKinds,
  marker,
} from '../../../src/kv/channels/protocol.ts';
import { messageKinds } from '../../../src/primitives/native/protocol.ts';
import { createAdapter, createEmitter } from '../../../src/socket.io.ts';
import { bytes, json, memoryStore, type Store, text } from '../../../src/store.ts';
import { failing, losingReply, numbers, rejects } from '../support/rig.ts';
import { metric } from '../support/session-rig.ts';
import { pair } from '../support/socket-io-rig.ts';
import { all, VirtualCluster } from '../support/virtual-cluster.ts';

const megabyte = 'x'.repeat(1_000_000);
const dropped = (store: Store, at: string) => metric(store, 'channel_dropped_messages_total', at);

function listen(store: Store, name = 'c') {
  const seen: string[] = [];
  const messages = store.channel(name, text).subscribe({ onGap: () => seen.push('gap') });
  const read = async () => {
    for await (const { value } of messages) seen.push(value.slice(0, 5));
  };
  return { seen, messages, read };
}

async function setUp() {
  const cluster = new VirtualCluster('native');
  const [a, b] = [cluster.open(), cluster.open()];
  const { seen, messages, read } = listen(b);
  const done = read();
  await messages.ready;
  const pass = (durationMs = 0) => cluster.clock.advance(durationMs);
  return { cluster, a, b, seen, done, pass, channel: a.channel('c', text) };
}

/** Replaces the store's next request of a kind, other than one that opens a session. */
function intercept(store: Store, kind: number, fault: typeof losingReply): void {
  const { backend } = store.core.client;
  const { native } = backend;
  backend.native = (request, limits) => {
    if (request[0] !== kind || decodePacket(request).session === '') return native(request, limits);
    backend.native = native;
    return fault(() => native(request, limits)) as Promise<Uint8Array>;
  };
}

it('delivers from the subscription on, on its channel only, and applies no command', async () => {
  const t = await setUp();
  t.cluster.memory.apply = () => expect.unreachable();
  void t.b.channel('c', text).publish('early');
  const late = listen(t.b);
  void late.read();
  await t.b.channel('c', text).publish('late');
  await t.a.channel('other').publish(1);
  await t.pass(100_000);
  await t.channel.publish('idle');
  await t.pass();
  expect([t.seen, late.seen]).toEqual([
    ['early', 'late', 'idle'],
    ['late', 'idle'],
  ]);
});

it.each([
  [false, 'one'],
  [true, 'gap'],
])(
  'never repeats a message whose response was lost (new leader: %s)',
  async (endsSession, last) => {
    const t = await setUp();
    intercept(t.a, messageKinds.channelSend, losingReply);
    const published = t.channel.publish('one');
    await t.pass();
    if (endsSession) t.cluster.memory.channels.endAll();
    await t.cluster.within(1_000, published);
    expect([t.seen.filter((each) => each === 'one').length, t.seen.at(-1)]).toEqual([1, last]);
  },
);

it.each([losingReply, (send: () => Promise<unknown>) => send().then(send)])(
  'repeats lost page %#',
  async (fault) => {
    const t = await setUp();
    intercept(t.b, messageKinds.channelPoll, fault);
    for (const value of ['one', 'lost', 'three'])
      await t.cluster.within(100, t.channel.publish(value));
    expect(t.seen).toEqual(['one', 'lost', 'three']);
  },
);

it('reports an outage once it has resumed, and sends no message that has timed out', async () => {
  const t = await setUp();
  await t.cluster.within(0, t.channel.publish('one'));
  for (const store of [t.a, t.b]) t.cluster.setConnected(store, false);
  await rejects(t.cluster.within(7_000, t.channel.publish('lost', { timeoutMs: 100 })), 'timeout');
  expect(t.seen).toEqual(['one']);
  for (const store of [t.b, t.a]) {
    t.cluster.setConnected(store, true);
    await t.pass(1_000);
  }
  await t.cluster.within(0, t.channel.publish('two'));
  expect(t.seen).toEqual(['one', 'gap', 'gap', 'two']);
});

it.each([
  ['request-too-large', [marker(entryKinds.message, 'x'.repeat(1_025))]],
  ['request-too-large', Array(1_089).fill(marker(entryKinds.message, 'c'))],
  [
    'request-too-large',
    Array(2).fill({ ...marker(entryKinds.message, 'c'), body: new Uint8Array(2 ** 20) }),
  ],
  ['malformed-message', [marker(entryKinds.subscribe, '')]],
  ['malformed-message', [{ ...marker(entryKinds.gap, 'c'), body: Uint8Array.of(1) }]],
] as const)('the leader rejects a request as a whole with %s (%#)', async (code, wrong) => {
  const t = await setUp();
  const entries = [marker(entryKinds.message, 'c'), ...wrong];
  const request = encodePacket({ type: messageKinds.channelSend, count: 1, entries });
  await rejects(t.cluster.memory.channels.handle(request, {}), code);
  await t.pass();
  expect(t.seen).toEqual([]);
});

it('the leader takes the longest names and messages that a store sends', async () => {
  const t = await setUp();
  const name = '/'.repeat(1_024);
  const { seen, messages, read } = listen(t.b, name);
  void read();
  await messages.ready;
  await t.cluster.within(0, t.a.channel(name, text).publish('x'.repeat(2 ** 20)));
  await t.cluster.within(0, Promise.all(numbers(3_000).map(() => t.channel.publish(''))));
  expect([seen.length, t.seen.length]).toEqual([1, 3_000]);
});

it('drops and counts at the publisher', async () => {
  const t = await setUp();
  await t.cluster.within(0, Promise.all(numbers(20).map(() => t.channel.publish(megabyte))));
  expect(t.seen).toEqual([...Array(16).fill('xxxxx'), 'gap']);
  expect(await dropped(t.a, 'publisher')).toBe(4);
});

it('drops and counts for a stalled store and a slow consumer, which delay nobody else', async () => {
  const t = await setUp();
  const [slow, quick] = [listen(t.a), listen(t.a)];
  void quick.read();
  intercept(t.b, messageKinds.channelPoll, (send) => t.cluster.sleep(500).then(send));
  for (const _ of numbers(20)) await t.cluster.within(0, t.channel.publish(megabyte));
  expect([slow.seen, quick.seen.length]).toEqual([['gap'], 20]);
  void slow.read();
  await t.pass(500);
  expect([t.seen.length, t.seen.at(-1), await dropped(t.b, 'leader')]).toEqual([18, 'gap', 3]);
  expect([slow.seen.length, await dropped(t.a, 'subscriber')]).toEqual([5, 16]);
});

it('limits the bytes in flight to all subscribers together', async () => {
  const t = await setUp();
  const stalled = numbers(8).map(() => t.cluster.open());
  const listeners = stalled.map((store) => listen(store));
  for (const { read } of listeners) void read();
  await t.pass();
  for (const store of stalled)
    intercept(store, messageKinds.channelPoll, () => t.cluster.sleep(9_000));
  await t.cluster.within(0, t.channel.publish(megabyte));
  expect(listeners.flatMap(({ seen }) => seen)).toHaveLength(3);
  await t.pass(2_000);
  expect(listeners.flatMap(({ seen }) => seen)).toHaveLength(8);
});

it('rejects while the hub refuses, and subscribes once it accepts', async () => {
  const t = await setUp();
  const { backend } = t.a.core.client;
  const { native } = backend;
  backend.native = failing('version-mismatch');
  const { seen, read, messages } = listen(t.a);
  void read();
  await rejects(t.channel.publish('no'), 'version-mismatch');
  await rejects(messages.ready, 'version-mismatch');
  await rejects(t.channel.publish('no'), 'version-mismatch');
  backend.native = native;
  await t.cluster.within(2_000, t.channel.publish('yes'));
  expect([...new Set(seen)]).toEqual(['gap', 'yes']);
});

it('keeps the order with an asynchronous format, and copies bytes', async () => {
  const t = await setUp();
  const encode = (delayMs: number) =>
    t.cluster.sleep(delayMs).then(() => text.encode(`${delayMs}`));
  const delayed = t.a.channel('c', { encode, decode: Number });
  const buffer = Uint8Array.of(65);
  void t.a.channel('c', bytes).publish(buffer);
  buffer.fill(66);
  await t.cluster.within(30, Promise.all([30, 10, 20].map((each) => delayed.publish(each))));
  expect(t.seen).toEqual(['A', '30', '10', '20']);
});

it('ends with its signal, an invalid message or the store, which first sends what is queued', async () => {
  const t = await setUp();
  const stop = new AbortController();
  const stopped = all(t.b.channel('c').subscribe({ signal: stop.signal }));
  const invalid = rejects(all(t.b.channel('c', json()).subscribe()), 'invalid-input');
  await t.pass();
  stop.abort();
  await rejects(t.channel.publish('no', { signal: stop.signal }), 'aborted');
  await t.cluster.within(0, Promise.all([t.channel.publish('last'), t.a.close(), invalid]));
  await rejects(t.channel.publish('no'), 'closing');
  await t.cluster.within(0, Promise.all([t.b.close(), t.done]));
  expect([await stopped, t.seen]).toEqual([[], ['last']]);
});

it('Socket.IO with durable: false reaches all servers, outlasts an outage, and stores no event', async () => {
  const [a, b] = await pair({}, { durable: false });
  a.io.socketsJoin('room');
  a.io.to('room').emit('event', 'token');
  expect(await a.io.timeout(60_000).emitWithAck('event', 2)).toEqual([2, 2]);
  await createEmitter(a.store.another(), { durable: false }).emit('event', 3);
  for (const each of [a, b]) expect(await each.received(3)).toEqual(['token', 2, 3]);
  b.store.disconnect();
  b.io.emit('event', 4);
  await b.received(4);
  await a.store.advance(5_000);
  expect(b.errors).toContain('timeout');
  b.store.reconnect();
  await a.store.advance(3_000);
  for (const { io } of [a, b]) expect(await io.in('room').fetchSockets()).toHaveLength(2);
  expect(Buffer.concat(await all(a.store.backup())).includes('"token"')).toBe(false);
  expect(await a.store.topic('socket.io').subscribe().ready).toBe(0);
});

it('Socket.IO works with the channels and errors of another copy of the package', async () => {
  const store = memoryStore();
  const open = store.channel.bind(store);
  vi.spyOn(store, 'channel').mockImplementation((...args) => {
    const channel = open(...args);
    const [publish, subscribe] = [channel.publish.bind(channel), channel.subscribe.bind(channel)];
    return { name: channel.name, publish, subscribe } as never;
  });
  const [a, b] = numbers(2).map(
    () => new Server({ adapter: createAdapter(store, { durable: false }) }),
  );
  const hello = vi.fn();
  b!.on('hello', hello);
  await store.advance(1_000);
  a!.serverSideEmit('hello');
  await store.advance(1_000);
  expect(hello).toHaveBeenCalledOnce();
  await store.close();
  const foreign = { code: 'closing', [Symbol.for('quorate.QuorateError')]: true };
  expect([hasCode(foreign, 'closing'), hasCode({ code: 'closing' }, 'closing')]).toEqual([
    true,
    false,
  ]);
});

it('Socket.IO rejects connection state recovery with durable: false', async () => {
  const adapter = createAdapter(memoryStore(), { durable: false });
  await rejects(
    () => new Server({ adapter, connectionStateRecovery: {} }),
    'invalid-config',
    'durable',
  );
});

it('after a gap, Socket.IO scans its peers once per message, however many namespaces wait', async () => {
  const awaitsServer = vi.fn(() => true);
  const discovery = new Discovery(memoryStore().core.clock, 10_000, awaitsServer);
  const answered = Promise.all(numbers(100).map((at) => discovery.answered(`/${at}`)));
  awaitsServer.mockClear();
  discovery.recheck();
  awaitsServer.mockReturnValue(false);
  discovery.recheck();
  await answered;
  expect(awaitsServer).toHaveBeenCalledTimes(2);
});
