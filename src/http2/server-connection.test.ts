/**
 * Tests the server rules of RFC 9113, violating one at a time, and flow control, limits and
 * shutdown.
 *
 *
 * Length: one table of rules, a line each.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { httpLimitDefaults } from '../ports/http.ts';
import { listenerStreamsMax } from './abuse.ts';
import { preface, readUint31, readUint32, reasons, frameTypes as types } from './frame.ts';
import { ServerConnection } from './server-connection.ts';
import type { ServerStream } from './server-stream.ts';

/** A client that writes raw frames and parses the replies. */
class Client {
  readonly streams: ServerStream[] = [];
  readonly bodies = new Map<number, string>();
  over = false;
  readonly connection: ServerConnection;
  onExchange: (stream: ServerStream) => void = () => {};
  drained: (stream: ServerStream) => void = () => {};
  #nowMs = 0;

  constructor(
    limits: Partial<typeof httpLimitDefaults> = {},
    { secure = false, load = { streams: 0 } } = {},
  ) {
    const peer = { remote: { host: '127.0.0.1', port: 1 }, secure, certificate: null };
    this.connection = new ServerConnection(
      {
        exchange: (stream) => {
          this.streams.push(stream);
          stream.subscribe({
            received: (bytes) => {
              const before = this.bodies.get(stream.id) ?? '';
              this.bodies.set(stream.id, before + Buffer.from(bytes).toString('latin1'));
            },
            drained: () => this.drained(stream),
            ended: () => this.bodies.set(stream.id, `${this.bodies.get(stream.id) ?? ''}.`),
            closed: (whole) =>
              this.bodies.set(stream.id, `${this.bodies.get(stream.id) ?? ''}${whole ? '!' : '?'}`),
          });
          this.onExchange(stream);
        },
        wake: () => {},
        nowMs: () => this.#nowMs,
        pinged: () => {},
        over: () => {
          this.over = true;
        },
      },
      { peer, limits: { ...httpLimitDefaults, ...limits }, load },
    );
  }

  wait(ms: number): this {
    this.#nowMs += ms;
    return this;
  }

  /** Sends the preface and settings. */
  greet(settings = ''): this {
    this.connection.receive(Buffer.from(preface, 'latin1'));
    this.send(types.settings, 0, 0, settings);
    this.replies();
    return this;
  }

  send(type: number, flags: number, stream: number, hex = ''): this {
    const payload = Buffer.from(hex, 'hex');
    const frame = Buffer.alloc(9 + payload.length);
    frame.writeUIntBE(payload.length, 0, 3);
    frame[3] = type;
    frame[4] = flags;
    frame.writeUInt32BE(stream, 5);
    payload.copy(frame, 9);
    this.connection.receive(new Uint8Array(frame));
    return this;
  }

  /** The received frames, each as `type stream flags payload`. */
  replies(): string[] {
    const all = Buffer.concat(this.connection.take());
    const found: string[] = [];
    for (let at = 0; at < all.length;) {
      const length = all.readUIntBE(at, 3);
      const [type, stream] = [all[at + 3]!, readUint31(all, at + 5)];
      const payload = all.subarray(at + 9, at + 9 + length);
      const name = Object.entries(types).find(([, number]) => number === type)![0];
      if (type === types.goAway) found.push(`goAway ${named(readUint32(payload, 4))}`);
      else if (type === types.reset) found.push(`reset ${stream} ${named(readUint32(payload, 0))}`);
      else if (type === types.data)
        found.push(`data ${stream} ${length}${all[at + 4] === 1 ? ' end' : ''}`);
      else if (type === types.windowUpdate)
        found.push(`window ${stream} ${readUint32(payload, 0)}`);
      else found.push(`${name} ${stream}`);
      at += 9 + length;
    }
    return found;
  }
}

const named = (reason: number): string =>
  Object.entries(reasons).find(([, number]) => number === reason)![0];

/** HPACK for `:method: POST`, `:scheme: http` and `:path: /`. */
const post = '838684';
const endStream = 1;
const endHeaders = 4;
const head = endHeaders;
const whole = endHeaders | endStream;
const field = (name: string, value: string): string => `00${text(name)}${text(value)}`;
const text = (of: string): string =>
  Buffer.concat([Buffer.of(of.length), Buffer.from(of)]).toString('hex');

describe('protocol violations get the right error code on the stream or connection', () => {
  const open = (client: Client) => client.send(types.headers, head, 1, post);
  const done = (client: Client) => client.send(types.headers, whole, 1, post);
  test.each<[string, string, (client: Client) => unknown]>([
    ['DATA on stream 0', 'goAway protocol', (c) => c.send(types.data, 0, 0, '00')],
    ['DATA on an idle stream', 'goAway protocol', (c) => c.send(types.data, 0, 5, '00')],
    ['DATA after END_STREAM', 'reset 1 streamClosed', (c) => done(c).send(types.data, 0, 1, '00')],
    [
      'DATA with too much padding',
      'goAway protocol',
      (c) => open(c).send(types.data, 8, 1, '05aa'),
    ],
    ['HEADERS on an even stream', 'goAway protocol', (c) => c.send(types.headers, whole, 2, post)],
    [
      'HEADERS on an older stream',
      'goAway streamClosed',
      (c) => {
        c.onExchange = (stream) => stream.respondOnly(200, {});
        c.send(types.headers, whole, 5, post).send(types.headers, whole, 3, post);
      },
    ],
    [
      'HEADERS that depend on their own stream',
      'goAway protocol',
      (c) => c.send(types.headers, 0x25, 1, `0000000100${post}`),
    ],
    [
      'a header block interrupted by a PING',
      'goAway protocol',
      (c) => c.send(types.headers, 1, 1, post).send(types.ping, 0, 0, '00'.repeat(8)),
    ],
    [
      'CONTINUATION on another stream',
      'goAway protocol',
      (c) => c.send(types.headers, 1, 1, post).send(types.continuation, 4, 3),
    ],
    ['a stray CONTINUATION', 'goAway protocol', (c) => c.send(types.continuation, 4, 1)],
    [
      'an undecodable header block',
      'goAway compression',
      (c) => c.send(types.headers, whole, 1, '80'),
    ],
    [
      'PRIORITY of four bytes',
      'reset 1 frameSize',
      (c) => open(c).send(types.priority, 0, 1, '00000000'),
    ],
    ['RST_STREAM on stream 0', 'goAway protocol', (c) => c.send(types.reset, 0, 0, '00000008')],
    [
      'RST_STREAM on an idle stream',
      'goAway protocol',
      (c) => c.send(types.reset, 0, 1, '00000008'),
    ],
    [
      'RST_STREAM of three bytes',
      'goAway frameSize',
      (c) => open(c).send(types.reset, 0, 1, '000008'),
    ],
    ['SETTINGS on a stream', 'goAway protocol', (c) => c.send(types.settings, 0, 1)],
    [
      'SETTINGS of five bytes',
      'goAway frameSize',
      (c) => c.send(types.settings, 0, 0, '0000000000'),
    ],
    [
      'a SETTINGS ACK with a payload',
      'goAway frameSize',
      (c) => c.send(types.settings, 1, 0, '000100000000'),
    ],
    [
      'ENABLE_PUSH other than 0 or 1',
      'goAway protocol',
      (c) => c.send(types.settings, 0, 0, '000200000002'),
    ],
    [
      'a window beyond 2^31 − 1',
      'goAway flowControl',
      (c) => c.send(types.settings, 0, 0, '000480000000'),
    ],
    [
      'MAX_FRAME_SIZE below the minimum',
      'goAway protocol',
      (c) => c.send(types.settings, 0, 0, '000500003fff'),
    ],
    ['PING of seven bytes', 'goAway frameSize', (c) => c.send(types.ping, 0, 0, '00'.repeat(7))],
    ['PING on a stream', 'goAway protocol', (c) => c.send(types.ping, 0, 1, '00'.repeat(8))],
    [
      'WINDOW_UPDATE of zero',
      'goAway protocol',
      (c) => c.send(types.windowUpdate, 0, 0, '00000000'),
    ],
    [
      'WINDOW_UPDATE of zero on a stream',
      'reset 1 protocol',
      (c) => open(c).send(types.windowUpdate, 0, 1, '00000000'),
    ],
    [
      'a window that overflows',
      'goAway flowControl',
      (c) => c.send(types.windowUpdate, 0, 0, '7fffffff'),
    ],
    [
      'a window of a stream that overflows',
      'reset 1 flowControl',
      (c) => open(c).send(types.windowUpdate, 0, 1, '7fffffff'),
    ],
    ['PUSH_PROMISE', 'goAway protocol', (c) => c.send(types.pushPromise, 4, 1, '00000002')],
    ['GOAWAY on a stream', 'goAway protocol', (c) => c.send(types.goAway, 0, 1, '00'.repeat(8))],
    [
      'a request without a path',
      'reset 1 protocol',
      (c) => c.send(types.headers, whole, 1, '8386'),
    ],
    ['a repeated :path', 'reset 1 protocol', (c) => c.send(types.headers, whole, 1, `${post}84`)],
    [
      'a pseudo-header after a regular header',
      'reset 1 protocol',
      (c) => c.send(types.headers, whole, 1, `8386${field('a', 'b')}84`),
    ],
    [
      ':status in a request',
      'reset 1 protocol',
      (c) => c.send(types.headers, whole, 1, `${post}88`),
    ],
    [
      'an upper-case name',
      'reset 1 protocol',
      (c) => c.send(types.headers, whole, 1, post + field('A', 'b')),
    ],
    [
      'a connection-specific header',
      'reset 1 protocol',
      (c) => c.send(types.headers, whole, 1, post + field('connection', 'x')),
    ],
    [
      'te that is not trailers',
      'reset 1 protocol',
      (c) => c.send(types.headers, whole, 1, post + field('te', 'gzip')),
    ],
    [
      'a header value with a newline',
      'reset 1 protocol',
      (c) => c.send(types.headers, whole, 1, post + field('a', 'b\nc')),
    ],
    [
      'trailers without END_STREAM',
      'reset 1 protocol',
      (c) => open(c).send(types.headers, head, 1, field('a', 'b')),
    ],
    [
      'trailers with a pseudo-header',
      'reset 1 protocol',
      (c) => open(c).send(types.headers, whole, 1, '84'),
    ],
    [
      'a body that is too long',
      'reset 1 protocol',
      (c) =>
        c
          .send(types.headers, head, 1, post + field('content-length', '1'))
          .send(types.data, endStream, 1, '0000'),
    ],
    [
      'a body that is too short',
      'reset 1 protocol',
      (c) =>
        c
          .send(types.headers, head, 1, post + field('content-length', '3'))
          .send(types.data, endStream, 1, '0000'),
    ],
    [
      'a flood of empty CONTINUATION frames',
      'goAway calm',
      (c) => {
        c.send(types.headers, 1, 1, post);
        for (let i = 0; i < 40; i++) c.send(types.continuation, 0, 1, '');
      },
    ],
    [
      'a flood of PRIORITY frames',
      'goAway calm',
      (c) => {
        for (let i = 0; i < 10_100; i++) c.send(types.priority, 0, 1, '0000000001');
      },
    ],
    [
      'a flood of reset streams',
      'goAway calm',
      (c) => {
        for (let i = 0; i < 900; i++)
          c.send(types.headers, whole, 2 * i + 1, post).send(types.reset, 0, 2 * i + 1, '00000008');
      },
    ],
  ])('%s: %s', (_what, expected, act) => {
    const client = new Client().greet();
    act(client);
    expect(client.replies()).toContain(expected);
    expect(client.over).toBe(expected.startsWith('goAway'));
    if (!client.over) {
      // The connection still works.
      expect(client.send(types.headers, whole, 7, post).streams.at(-1)?.id).toBe(7);
    }
  });

  test('an invalid preface, or a frame before SETTINGS, gets GOAWAY with PROTOCOL_ERROR', () => {
    const client = new Client();
    client.connection.receive(Buffer.from(preface, 'latin1'));
    client.send(types.headers, whole, 1, post);
    expect(client.replies()).toContain('goAway protocol');
    const other = new Client();
    other.connection.receive(Buffer.from(`${preface.slice(0, 20)}XXXX`, 'latin1'));
    expect(other.replies()).toContain('goAway protocol');
  });

  test("data beyond a stream's window resets it with FLOW_CONTROL_ERROR", () => {
    const client = new Client().greet();
    client.onExchange = (stream) => stream.pause();
    client.send(types.headers, head, 1, post);
    for (let i = 0; i < 65; i++) client.send(types.data, 0, 1, '00'.repeat(16_384));
    expect(client.replies()).toContain('reset 1 flowControl');
  });
});

describe('requests and responses', () => {
  test('delivers a request body, and holds the response until the window allows it', () => {
    const client = new Client().greet();
    client.send(types.headers, head, 1, post).send(types.data, 0, 1, '6162');
    client.send(types.data, 9, 1, '016300');
    expect(client.bodies.get(1)).toBe('abc.');
    const [stream] = client.streams;
    stream!.respond(200, {});
    expect(stream!.write(new Uint8Array(100_000))).toBe(true);
    stream!.end({ 'grpc-status': '0' });
    const sent = () =>
      client
        .replies()
        .filter((each) => each.startsWith('data'))
        .reduce((sum, each) => sum + Number(each.split(' ')[2]), 0);
    expect(sent()).toBe(65_535);
    client.send(types.windowUpdate, 0, 0, '00100000');
    expect(sent()).toBe(0);
    client.send(types.windowUpdate, 0, 1, '00000001');
    expect(sent()).toBe(1);
    client.send(types.settings, 0, 0, '000400100000');
    expect(client.replies()).toEqual([
      'settings 0',
      'data 1 16384',
      'data 1 16384',
      'data 1 1696',
      'headers 1',
    ]);
    expect(client.bodies.get(1)).toBe('abc.!');
  });

  test('a long response does not delay a short one, and long ones share the window', () => {
    // Stream windows are huge, but the connection window is 65,535 bytes.
    const client = new Client().greet('000400ffffff');
    for (const id of [1, 3, 5]) client.send(types.headers, whole, id, post);
    const [first, second, third] = client.streams;
    for (const stream of client.streams) stream.respond(200, {});
    first!.write(new Uint8Array(1_000_000));
    client.replies();
    second!.write(new Uint8Array(1_000_000));
    third!.write(new Uint8Array(10));
    third!.end({ 'grpc-status': '0' });
    expect(client.replies()).toEqual([]);
    client.send(types.windowUpdate, 0, 0, '0000c000');
    expect(client.replies()).toEqual([
      'data 1 16384',
      'data 3 16384',
      'data 5 10',
      'headers 5',
      'data 1 16374',
    ]);
    // The stream that was served last goes to the back of the queue.
    client.send(types.windowUpdate, 0, 0, '00008000');
    expect(client.replies()).toEqual(['data 3 16384', 'data 1 16384']);
    // A stream whose own window is empty is skipped.
    client.send(types.settings, 0, 0, '000400000000').send(types.windowUpdate, 0, 3, '00ffffff');
    expect(client.replies()).toEqual(['settings 0']);
    client.send(types.windowUpdate, 0, 0, '00008000');
    expect(client.replies()).toEqual(['data 3 16384', 'data 3 16384']);
  });

  test('a stream that writes more data on every drain event does not starve the other streams', () => {
    const client = new Client();
    client.drained = (stream) => {
      if (stream.id === 1) stream.write(new Uint8Array(65_536));
    };
    client.greet('000400ffffff');
    for (const id of [1, 3]) client.send(types.headers, whole, id, post);
    const [first, second] = client.streams;
    for (const stream of client.streams) stream.respond(200, {});
    expect(first!.write(new Uint8Array(200_000))).toBe(false);
    second!.write(new Uint8Array(40_000));
    client.replies();
    client.send(types.windowUpdate, 0, 0, '00100000');
    const order = client.replies().map((reply) => Number(reply.split(' ')[1]));
    // Without round-robin, all of the first stream would precede the second.
    expect(order.slice(0, 6)).toEqual([1, 3, 1, 3, 1, 3]);
    expect(order.length).toBeGreaterThan(12);
  });

  test.each([
    ['after a delay', 100],
    ['during a stall, so that all frames are read together', 0],
  ])('keeps the connection open when a client cancels 12,000 requests %s', (_when, waitedMs) => {
    const client = new Client({ streamsMax: 20_000 }).greet();
    client.send(types.headers, whole, 1, post);
    for (let i = 1; i <= 12_000; i++) client.send(types.headers, whole, 2 * i + 1, post);
    client.wait(waitedMs);
    for (let i = 1; i <= 12_000; i++) client.send(types.reset, 0, 2 * i + 1, '00000008');
    expect(client.replies()).toEqual([]);
    client.streams[0]!.respondOnly(200, {});
    expect(client.replies()).toEqual(['headers 1']);
    expect(client.over).toBe(false);
  });

  test.each([
    ['keeps a client that cancels streams after their responses', true],
    ['disconnects a client that cancels streams before their responses are written', false],
  ])('%s', (_what, waits) => {
    const client = new Client().greet();
    client.onExchange = (stream) => stream.respond(200, {});
    for (let id = 1; id < 6_000 && !client.over; id += 2) {
      client.send(types.headers, head, id, post);
      if (waits) client.replies();
      client.send(types.reset, 0, id, '00000008');
    }
    expect(client.over).toBe(!waits);
  });

  test('opens more than 4,096 streams while the listener has room, and then refuses them', () => {
    const load = { streams: listenerStreamsMax - 5_000 };
    const clients = [new Client({}, { load }).greet(), new Client({}, { load }).greet()];
    for (const client of clients)
      for (let i = 0; i < 5_001; i++) client.send(types.headers, whole, 2 * i + 1, post);
    expect(clients.map(({ streams }) => streams.length)).toEqual([5_000, 4_096]);
    expect(clients[0]!.replies()).toEqual(['reset 10001 refused']);
    clients[0]!.streams[0]!.respondOnly(200, {});
    for (const client of clients) client.connection.lost();
    expect(load.streams).toBe(listenerStreamsMax - 5_000);
  });

  test('disconnects a client with many streams that keeps changing their windows', () => {
    const client = new Client().greet();
    for (let i = 0; i < 4_100; i++) client.send(types.headers, whole, 2 * i + 1, post);
    client.send(types.settings, 0, 0, '000400010000'.repeat(900));
    expect(client.replies()).toContain('goAway calm');
  });

  test.each([
    { secure: true, limitsSecurePings: false, allowed: 10_000 },
    { secure: true, limitsSecurePings: true, allowed: 3 },
    { secure: false, limitsSecurePings: false, allowed: 3 },
  ])('bounds a flood of pings: %o', ({ secure, limitsSecurePings, allowed }) => {
    const client = new Client({ limitsSecurePings }, { secure }).greet();
    client.send(types.headers, whole, 1, post);
    for (let i = 0; i < allowed; i++) client.send(types.ping, 0, 0, '00'.repeat(8));
    expect(client.over).toBe(false);
    expect(client.send(types.ping, 0, 0, '00'.repeat(8)).over).toBe(true);
  });

  test('refuses requests beyond the stream limit without affecting the connection', () => {
    const client = new Client({ streamsMax: 1 }).greet();
    for (let i = 0; i < 2_000; i++) client.send(types.headers, whole, 2 * i + 1, post);
    expect(new Set(client.replies().map((reply) => reply.split(' ')[2]))).toEqual(
      new Set(['refused']),
    );
    expect(client.over).toBe(false);
  });

  test("allows one PING per DATA frame sent, as Go's gRPC clients do, but sends GOAWAY after repeated PINGs without data", () => {
    const client = new Client().greet();
    client.send(types.headers, whole, 1, post);
    const [stream] = client.streams;
    stream!.respond(200, {});
    client.replies();
    const ping = (): string[] => client.send(types.ping, 0, 0, '00'.repeat(8)).replies();
    for (let piece = 0; piece < 10; piece++) {
      stream!.write(new Uint8Array(10));
      expect(ping()).toEqual(['data 1 10', 'ping 0']);
    }
    for (let strike = 0; strike < 2; strike++) expect(ping()).toEqual(['ping 0']);
    expect(ping()).toEqual(['ping 0', 'goAway calm']);
  });

  test('resets a stream with NO_ERROR when the response ends before the client has finished its request', () => {
    const client = new Client().greet();
    client.onExchange = (stream) => {
      stream.respond(200, {});
      stream.end();
    };
    client.send(types.headers, head, 1, post);
    expect(client.replies()).toEqual(['headers 1', 'data 1 0 end', 'reset 1 none']);
    expect(client.send(types.data, endStream, 1, '00').replies()).toEqual([]);
  });

  test('replenishes windows as bodies are consumed', () => {
    const client = new Client().greet();
    client.send(types.headers, head, 1, post);
    for (let i = 0; i < 200; i++) client.send(types.data, 0, 1, '00'.repeat(16_384));
    const replies = client.replies();
    expect(replies).toContain('window 1 524288');
    expect(replies).toContain('window 0 2097152');
    expect(client.over).toBe(false);
  });

  test('refuses excess streams, and responds with 431 to oversized headers', () => {
    const client = new Client({ streamsMax: 1, headerBytesMax: 200 }).greet();
    client.send(types.headers, head, 1, post).send(types.headers, whole, 3, post);
    expect(client.replies()).toEqual(['reset 3 refused']);
    client.send(types.reset, 0, 1, '00000008');
    expect(client.bodies.get(1)).toBe('?');
    client.send(
      types.headers,
      whole,
      5,
      post + field('a', 'b'.repeat(100)) + field('c', 'd'.repeat(20)),
    );
    expect(client.replies()).toEqual(['headers 5']);
    expect(client.streams.length).toBe(1);
  });

  test('acknowledges that the client shrank its HPACK table', () => {
    const client = new Client().greet('000100000000');
    client.onExchange = (stream) => stream.respondOnly(204, {});
    client.send(types.headers, whole, 1, post).send(types.headers, whole, 3, post);
    const all = Buffer.concat(client.connection.take());
    expect([...all.subarray(9, 11), all.length]).toEqual([0x20, 0x89, 9 + 2 + 9 + 1]);
  });

  test('draining: in-flight streams finish, and later ones are refused', () => {
    const client = new Client().greet();
    client.send(types.headers, whole, 1, post);
    client.connection.announceEnd();
    expect(client.send(types.headers, whole, 3, post).replies()).toEqual(['goAway none', 'ping 0']);
    client.connection.finish();
    expect(client.send(types.headers, whole, 5, post).replies()).toEqual([
      'goAway none',
      'reset 5 refused',
    ]);
    for (const stream of client.streams) stream.respondOnly(200, {});
    expect(client.over).toBe(true);
    expect([...client.bodies.values()]).toEqual(['.!', '.!']);
  });
});

test('arbitrary input in arbitrary chunks produces only well-formed frames', async () => {
  const frame = fc.record({
    type: fc.nat(10),
    flags: fc.constantFrom(0, 1, 4, 5, 8, 0x20, 0x2d),
    stream: fc.constantFrom(0, 1, 2, 3, 5),
    payload: fc.oneof(
      fc.constant(post),
      fc.uint8Array({ maxLength: 12 }).map((of) => Buffer.from(of).toString('hex')),
    ),
  });
  await fc.assert(
    fc.property(fc.array(frame, { maxLength: 30 }), (frames) => {
      const client = new Client().greet();
      client.onExchange = (stream) => {
        if (stream.id === 3) stream.pause();
        stream.respond(200, {});
        stream.write(new Uint8Array(70_000));
        if (stream.id === 5) stream.end({});
      };
      for (const { type, flags, stream, payload } of frames)
        client.send(type, flags, stream, payload);
      client.replies();
      client.connection.lost();
      for (const stream of client.streams) expect(stream.closed).toBe(true);
    }),
    { numRuns: 1_000 },
  );
});
