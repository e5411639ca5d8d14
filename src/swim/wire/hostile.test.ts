/** Malicious input is either decoded or dropped with a reason, and has no other effect. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { nodeCipher } from '../../../test/gossip/node-cipher.ts';
import { decodeCompressed } from './decode-messages.ts';
import {
  decodeConflictResponse,
  decodeCoordinate,
  decodeFilter,
  decodeKeyRequest,
  decodeKeyResponse,
  decodeSerfMessage,
  decodeSerfState,
  decodeTags,
} from './decode-serf.ts';
import { Keyring } from './keyring.ts';
import { lzwCompress, lzwDecompress } from './lzw.ts';
import { encodeAlive, encodePing, encodePushPull, encodeUser, messageTypes } from './messages.ts';
import { MsgpackReader } from './msgpack-reader.ts';
import { fieldName, MsgpackWriter } from './msgpack-writer.ts';
import { compressMessage, encodeCompound, PacketCodec } from './packet.ts';
import { encodeQuery, encodeSerfState } from './serf-messages.ts';
import { StreamReader, sealStream } from './stream.ts';
import { WireError } from './wire-error.ts';

const noKeys = new Keyring([], undefined);
const format = { label: '', compression: true, decompressedBytesMax: 65_536 };
const streamFormat = { ...format, bytesMax: 2 ** 20, decompressedBytesMax: 2 ** 20 };
const codec = new PacketCodec(format, noKeys);

function outcome(packet: Uint8Array, by = codec): { messages: number; dropped: string[] } {
  const result = { messages: 0, dropped: [] as string[] };
  by.open(packet, {
    message: () => {
      result.messages++;
    },
    dropped: (reason) => result.dropped.push(reason),
  });
  return result;
}

const address = { host: '10.0.0.1', port: 7946 };
const query = encodeQuery({
  lamportTime: 5,
  id: 77,
  address,
  sourceNode: 'a',
  filters: [
    { kind: 'names', names: ['a', 'b'] },
    { kind: 'tag', tag: 'role', expression: '^db' },
  ],
  flags: 1,
  relayFactor: 2,
  timeoutMs: 1000,
  name: 'load',
  payload: new Uint8Array(40),
});
const serfState = encodeSerfState({
  lamportTime: 9,
  statusTimes: new Map([
    ['a', 4],
    ['b', 2],
  ]),
  leftMembers: ['c'],
  eventTime: 3,
  events: [{ lamportTime: 2, name: 'deploy', payload: new Uint8Array(9) }],
  queryTime: 4,
  shared: new Uint8Array(5),
});
const versions = Uint8Array.of(1, 5, 2, 2, 5, 5);
const node = { address, meta: new Uint8Array(20), incarnation: 3, versions };
const pushPull = encodePushPull({
  join: false,
  nodes: [
    { ...node, name: 'a', state: 'alive' },
    { ...node, name: 'b', state: 'left' },
  ],
  userState: serfState,
});
const packets = [
  encodePing({ sequence: 3, node: 'b', source: { address, name: 'a' } }),
  encodeAlive({ ...node, node: 'a' }),
  encodeUser(query),
  codec.seal(encodeCompound([encodeUser(query), encodeAlive({ ...node, node: 'a' })]), true),
  compressMessage(encodeCompound([encodeUser(query), encodeUser(query)]), true),
];

/** Flips, removes and inserts bytes in a valid input. */
const mutated = (from: readonly Uint8Array[]) =>
  fc
    .tuple(
      fc.constantFrom(...from),
      fc.array(fc.tuple(fc.nat(2_000), fc.integer({ min: 0, max: 255 })), { maxLength: 6 }),
      fc.nat(2_000),
      fc.uint8Array({ maxLength: 8 }),
    )
    .map(([bytes, flips, cut, tail]) => {
      const copy = Uint8Array.from(bytes);
      for (const [at, value] of flips) copy[at % copy.length] = value;
      return Uint8Array.from([...copy.subarray(0, cut % (copy.length * 2)), ...tail]);
    });
const anyBytes = (from: readonly Uint8Array[]) =>
  fc.oneof(fc.uint8Array({ maxLength: 300 }), mutated(from));

/** Whether a packet is a compound, compressed or not. */
function isCompound(packet: Uint8Array): boolean {
  const body =
    packet[0] === messageTypes.compress
      ? lzwDecompress(decodeCompressed(new MsgpackReader(packet, 1)), 65_536)
      : packet;
  return body[0] === messageTypes.compound;
}

describe('packets', () => {
  it('of arbitrary bytes are either decoded or dropped with a reason', async () => {
    const encrypted = new PacketCodec(format, new Keyring([new Uint8Array(16)], nodeCipher()));
    const labelled = new PacketCodec({ ...format, label: 'x' }, noKeys);
    await fc.assert(
      fc.property(anyBytes(packets), (bytes) => {
        for (const by of [codec, encrypted, labelled]) {
          const { messages, dropped } = outcome(bytes, by);
          // An empty compound is valid and yields nothing.
          if (messages + dropped.length === 0) expect(isCompound(bytes)).toBe(true);
          for (const reason of dropped) expect(reason).toMatch(/^[a-z0-9-]+$/);
        }
      }),
      { numRuns: 1_000, examples: [[packets[4]!.with(17, 0)]] },
    );
  });

  it('that are decompression bombs stop at the size limit', () => {
    const bomb = compressMessage(encodeUser(new Uint8Array(2 ** 20)), true);
    expect(bomb.length).toBeLessThan(65_536);
    expect(outcome(bomb)).toEqual({ messages: 0, dropped: ['lzw-too-large'] });
  });

  it('that hold many decompression bombs share one size limit', () => {
    const small = compressMessage(encodeUser(new Uint8Array(40_000)), true);
    const { messages, dropped } = outcome(encodeCompound(new Array<Uint8Array>(50).fill(small)));
    expect(messages).toBe(1);
    expect(new Set(dropped)).toEqual(new Set(['lzw-too-large']));
  });

  it('are limited in nesting depth and number of parts', () => {
    let nested = encodeCompound([packets[0]!]);
    for (let depth = 0; depth < 10; depth++) nested = encodeCompound([nested]);
    expect(outcome(nested).dropped).toEqual(['nested-too-deeply']);
    const wide = encodeCompound(
      new Array<Uint8Array>(100).fill(
        encodeCompound(new Array<Uint8Array>(200).fill(new Uint8Array(0))),
      ),
    );
    expect(outcome(wide).dropped.length).toBeLessThan(4_300);
  });
});

describe('streams', () => {
  const read = (bytes: Uint8Array, pieceBytes: number, opened = true) => {
    const reader = new StreamReader(streamFormat, noKeys, opened);
    for (let at = 0; at < bytes.length; at += pieceBytes) {
      const message = reader.push(bytes.subarray(at, at + pieceBytes));
      if (message !== undefined) return message;
    }
    return undefined;
  };
  const reasonOf = (action: () => unknown): string => {
    try {
      action();
      return 'none';
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      return error.reason;
    }
  };

  it('are decoded, left waiting for more bytes, or rejected with a reason', async () => {
    const sealed = sealStream(pushPull, streamFormat, noKeys, true);
    await fc.assert(
      fc.property(
        anyBytes([pushPull, sealed]),
        fc.integer({ min: 1, max: 400 }),
        (bytes, pieceBytes) => {
          expect(reasonOf(() => read(bytes, pieceBytes))).toMatch(/^[a-z0-9-]+$/);
        },
      ),
      { numRuns: 700 },
    );
  });

  it('decode the same however they are chunked', () => {
    const sealed = sealStream(pushPull, streamFormat, noKeys, true);
    for (const bytes of [pushPull, sealed]) {
      for (const pieceBytes of [1, 3, 50, 5_000]) {
        expect(read(bytes, pieceBytes)).toEqual(read(pushPull, pushPull.length));
      }
    }
  });

  it('that declare a size above the cap are rejected immediately', () => {
    const huge = new MsgpackWriter()
      .byte(6)
      .map(1)
      .plain(fieldName('UserStateLen'))
      .uint(2 ** 31);
    expect(reasonOf(() => read(huge.finish(), 100))).toBe('stream-too-large');
    const sealed = Uint8Array.of(10, 0xff, 0xff, 0xff, 0xff, 1);
    const keys = new Keyring([new Uint8Array(16)], nodeCipher());
    const reader = new StreamReader(streamFormat, keys, true);
    expect(reasonOf(() => reader.push(sealed))).toBe('stream-too-large');
    const bomb = compressMessage(encodeUser(new Uint8Array(4 * 2 ** 20)), true);
    expect(reasonOf(() => read(bomb, bomb.length))).toBe('lzw-too-large');
    const many = new MsgpackWriter()
      .byte(6)
      .map(1)
      .plain(fieldName('Nodes'))
      .uint(2 ** 40);
    expect(reasonOf(() => read(many.finish(), 100))).toBe('too-many-members');
  });

  it('round-trip with encryption and a cluster label, which only the side that opens the stream must send', () => {
    const labelled = { ...streamFormat, label: 'red' };
    const keys = new Keyring([new Uint8Array(32).fill(3)], nodeCipher());
    for (const opening of [true, false]) {
      const bytes = sealStream(pushPull, labelled, keys, opening);
      const reader = new StreamReader(labelled, keys, opening);
      expect(reader.push(bytes)?.type).toBe('push-pull');
      const foreign = new StreamReader({ ...labelled, label: 'blue' }, keys, opening);
      expect(reasonOf(() => foreign.push(bytes))).toBe(
        opening ? 'label-mismatch' : 'not-decrypted',
      );
    }
    const plain = sealStream(pushPull, labelled, noKeys, false);
    const strict = new StreamReader(labelled, noKeys, true);
    expect(reasonOf(() => strict.push(plain))).toBe('label-missing');
  });
});

describe("Serf's messages", () => {
  it('are decoded or rejected with a reason', async () => {
    const decoders = [
      decodeSerfMessage,
      decodeSerfState,
      decodeTags,
      decodeFilter,
      decodeCoordinate,
      decodeKeyRequest,
      decodeKeyResponse,
      decodeConflictResponse,
    ];
    await fc.assert(
      fc.property(anyBytes([query, serfState]), (bytes) => {
        for (const decode of decoders) {
          try {
            decode(bytes);
          } catch (error) {
            expect(error).toBeInstanceOf(WireError);
          }
        }
      }),
      { numRuns: 1_000 },
    );
  });

  // In Serf, witnessing one such message would push every clock to its maximum.
  it('are rejected if their Lamport time is implausibly large', () => {
    const bytes = new MsgpackWriter().byte(1).map(2).plain(fieldName('LTime'));
    bytes.byte(0xcf).plain(new Uint8Array(8).fill(0xff)).plain(fieldName('Node')).string('a');
    expect(() => decodeSerfMessage(bytes.finish())).toThrow('number-out-of-range');
  });
});

describe('msgpack', () => {
  it('accepts every integer encoding', () => {
    const forms: [number, number[]][] = [
      [5, [0x05]],
      [5, [0xd0, 5]],
      [300, [0xd1, 1, 44]],
      [300, [0xd2, 0, 0, 1, 44]],
      [300, [0xd3, 0, 0, 0, 0, 0, 0, 1, 44]],
      [2 ** 53 - 1, [0xcf, 0, 0x1f, 255, 255, 255, 255, 255, 255]],
    ];
    for (const [value, bytes] of forms) {
      expect(new MsgpackReader(Uint8Array.from(bytes)).uint()).toBe(value);
    }
    expect(() => new MsgpackReader(Uint8Array.of(0xff)).uint()).toThrow('number-out-of-range');
  });

  it('reads what it writes', async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), fc.string({ unit: 'grapheme' }), fc.uint8Array(), (n, s, b) => {
        const writer = new MsgpackWriter(4);
        const reader = new MsgpackReader(
          writer
            .uint(n)
            .string(s)
            .raw(b)
            .float(n / 3)
            .finish(),
        );
        expect(reader.uint()).toBe(n);
        expect(reader.string(10_000)).toBe(s);
        expect(reader.raw()).toEqual(b);
        expect(reader.float()).toBe(n / 3);
        expect(reader.bytesLeft).toBe(0);
      }),
    );
  });

  it('writes a string back with the bytes that it read, whether or not they are UTF-8', async () => {
    const edges = [
      0x41, 0x80, 0x8f, 0x90, 0xa0, 0xbd, 0xbf, 0xc0, 0xc2, 0xe0, 0xed, 0xef, 0xf0, 0xf4,
    ];
    const bytes = fc.array(fc.constantFrom(...edges), { maxLength: 60, size: 'max' });
    await fc.assert(
      fc.property(bytes, (list) => {
        const sent = new MsgpackWriter().raw(Uint8Array.from(list)).finish();
        const text = new MsgpackReader(sent).string(100);
        expect(new MsgpackWriter().string(text).finish()).toEqual(sent);
      }),
      { numRuns: 1_000 },
    );
    const mixed = Uint8Array.of(0xa4, 0xc3, 0xbc, 0xfc, 0x21);
    expect(new MsgpackReader(mixed).string(10)).toBe('ü\udcfc!');
  });
});

describe('LZW', () => {
  it('round-trips data, including after its table fills up', async () => {
    const words = fc.constantFrom(
      ...[1, 2, 3].map((fill) => new Uint8Array(fill * 700).fill(fill)),
    );
    const long = fc.array(fc.oneof(words, fc.uint8Array({ maxLength: 900 })), { maxLength: 20 });
    await fc.assert(
      fc.property(long, (pieces) => {
        const bytes = Uint8Array.from(Buffer.concat(pieces));
        expect(lzwDecompress(lzwCompress(bytes), 2 ** 20)).toEqual(bytes);
      }),
      { numRuns: 100 },
    );
  });
});
