/**
 * Adapts the readers that keep state between chunks to the parser fuzzer. Each reads its input
 * whole and in small chunks, and must give the same result both ways.
 */
import { deepStrictEqual } from 'node:assert';
import { QuorateError } from '../../../../src/base/errors.ts';
import { joinBytes } from '../../../../src/base/join-bytes.ts';
import * as peer from '../../../../src/engine/peers/frame.ts';
import { readMessages } from '../../../../src/engine/peers/message-batch.ts';
import { Outbox } from '../../../../src/engine/peers/outbox.ts';
import * as pb from '../../../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { readRequest } from '../../../../src/gossip/rpc/request.ts';
import * as grpc from '../../../../src/grpc/frame.ts';
import { FieldDecoder } from '../../../../src/http2/field-decoder.ts';
import { frameTypes, preface } from '../../../../src/http2/frame.ts';
import { ServerConnection } from '../../../../src/http2/server-connection.ts';
import { httpLimitDefaults } from '../../../../src/ports/http.ts';
import { messageFromText } from '../../../../src/server/http/json-request.ts';
import { Keyring } from '../../../../src/swim/wire/keyring.ts';
import { MsgpackReader } from '../../../../src/swim/wire/msgpack-reader.ts';
import { MsgpackWriter } from '../../../../src/swim/wire/msgpack-writer.ts';
import { compressMessage } from '../../../../src/swim/wire/packet.ts';
import { StreamReader } from '../../../../src/swim/wire/stream.ts';

export type Parser = readonly [parse: (bytes: Uint8Array) => unknown, ...samples: Uint8Array[]];

const hex = (digits: string): Uint8Array => new Uint8Array(Buffer.from(digits, 'hex'));
const text = (value: string): Uint8Array => new TextEncoder().encode(value);

function split(bytes: Uint8Array): Uint8Array[] {
  const size = 1 + (bytes.length % 7);
  const count = Math.ceil(bytes.length / size);
  return Array.from({ length: count }, (_, at) => bytes.slice(at * size, (at + 1) * size));
}

function inAnyChunks(bytes: Uint8Array, read: (chunks: Uint8Array[]) => unknown): void {
  deepStrictEqual(read(split(bytes)), read([bytes.slice()]));
}

/** Echoes each request, so that flow control and the sender run too. Returns what happened. */
function serveHttp2(chunks: Uint8Array[]): string[] {
  const events: string[] = [];
  const connection = new ServerConnection(
    {
      exchange(stream) {
        let bodyBytes = 0;
        events.push(`open ${stream.id}`);
        stream.subscribe({
          received: (bytes) => (bodyBytes += bytes.length),
          drained: () => {},
          ended() {
            events.push(`end ${stream.id} ${bodyBytes}`);
            stream.respond(200, {});
            stream.write(new Uint8Array(1000 * bodyBytes));
            stream.end({ 'grpc-status': '0' });
          },
          closed: (isWhole) => events.push(`close ${stream.id} ${isWhole}`),
        });
      },
      wake: () => {},
      nowMs: () => 0,
      pinged: () => {},
      over: () => events.push('over'),
    },
    {
      peer: { remote: { host: '127.0.0.1', port: 1 }, secure: false, certificate: null },
      limits: { ...httpLimitDefaults, streamsMax: 3 },
    },
  );
  for (const chunk of chunks) connection.receive(chunk);
  connection.take();
  return events;
}

/** Expands `length type flags stream payload` records, of one byte each, so that edits reach payloads. */
function http2(records: Uint8Array): void {
  const parts = [text(preface), Uint8Array.of(0, 0, 0, frameTypes.settings, 0, 0, 0, 0, 0)];
  for (let at = 0; at + 4 <= records.length; at += 4 + records[at]!) {
    const [length = 0, type = 0, flags = 0, stream = 0] = records.subarray(at);
    parts.push(Uint8Array.of(0, 0, length, type, flags, 0, 0, 0, stream));
    parts.push(records.subarray(at + 4, at + 4 + length));
  }
  const bytes = joinBytes(parts);
  inAnyChunks(bytes, serveHttp2);
  const events = serveHttp2([bytes]);
  if (events.includes('over')) throw new QuorateError('malformed-message', events.join());
}

function fieldBlocks(bytes: Uint8Array): void {
  const decoder = new FieldDecoder(200);
  // The second pass sees the dynamic table and the cache that the first one filled.
  for (let pass = 0; pass < 3; pass++) decoder.decode(bytes);
}

function readGrpc(chunks: Uint8Array[]): unknown[] {
  const events: unknown[] = [];
  const reader = new grpc.FrameReader(64, {
    message: (bytes, isCompressed) => events.push([...bytes], isCompressed),
    tooLarge: (length) => events.push(length),
    badFlag: (flag) => events.push(-flag),
  });
  for (const chunk of chunks) reader.push(chunk);
  return [events, reader.heldBytes];
}

function readPeerFrames(chunks: Uint8Array[]): peer.Frame[] {
  const reader = new peer.FrameReader(300);
  const frames: peer.Frame[] = [];
  for (const chunk of chunks) {
    reader.push(chunk);
    for (let frame = reader.next(); frame !== undefined; frame = reader.next()) frames.push(frame);
  }
  return frames;
}

/** Wraps the input in frames with valid checksums, which random edits would never produce. */
function peerMessages(bytes: Uint8Array): void {
  const metaEnd = bytes.length - ((bytes[0] ?? 0) % 32);
  const outbox = new Outbox();
  outbox.frame('ping', new Uint8Array(0));
  outbox.frame('messages', bytes.subarray(1, metaEnd), [bytes.subarray(metaEnd)]);
  const framed = joinBytes(outbox.take());
  inAnyChunks(framed, readPeerFrames);
  readMessages(readPeerFrames([framed])[1]!, { from: 1, to: 2 }, () => {});
}

const noKeys = new Keyring([], undefined);
const streamFormat = { label: '', compression: true, bytesMax: 4096, decompressedBytesMax: 65_536 };

function readGossipStream(chunks: Uint8Array[]): unknown {
  const reader = new StreamReader(streamFormat, noKeys, true);
  for (const chunk of chunks) {
    const message = reader.push(chunk);
    if (message !== undefined) return message;
  }
  return undefined;
}

function msgpack(...maps: Record<string, string | number>[]): Uint8Array {
  const writer = new MsgpackWriter();
  for (const map of maps) {
    writer.map(Object.keys(map).length);
    for (const [name, value] of Object.entries(map)) {
      if (typeof value === 'string') writer.string(name).string(value);
      else writer.string(name).uint(value);
    }
  }
  return writer.finish();
}

const node = { Name: 'a', Addr: 'abcd', Port: 1, Incarnation: 1, State: 0, Vsn: 'abcdef' };
const pushPull = joinBytes([hex('06'), msgpack({ Nodes: 1, UserStateLen: 1 }, node), hex('00')]);
const ping = new Outbox();
ping.frame('ping', text('meta'), [text('bulk')]);

export const streamParsers: Readonly<Record<string, Parser>> = {
  http2: [
    http2,
    hex('03010401838684' + '020001016869'),
    hex('0101000383' + '020904038684' + '0408000300000010' + '0403000300000008'),
    hex('06040000000400000010' + '080600000102030405060708' + '03010505838684'),
    hex('03010401838684' + '040008010168690a' + '050105010001610162' + '050200030000000110'),
  ],
  http2Fields: [fieldBlocks, hex('3f61828684410f7777772e6578616d706c652e636f6dbe4001610162')],
  grpcFrames: [(bytes) => inAnyChunks(bytes, readGrpc), hex('00000000026869' + '010000000100')],
  peerFrames: [(bytes) => inAnyChunks(bytes, readPeerFrames), joinBytes(ping.take())],
  peerMessages: [peerMessages],
  gatewayJson: [
    (bytes) => messageFromText(pb.TxnRequestSchema, new TextDecoder().decode(bytes)),
    text('{"compare":[{"key":"YQ==","target":"MOD","mod_revision":9007199254740993}]}'),
    text('{"success":[{"requestTxn":{"failure":[{"request_put":{"key":"YQ==","lease":"1"}}]}}]}'),
  ],
  gossipStream: [
    (bytes) => inAnyChunks(bytes, readGossipStream),
    pushPull,
    compressMessage(pushPull, true),
  ],
  gossipRpc: [
    (bytes) => readRequest(new MsgpackReader(bytes)),
    msgpack({ Command: 'handshake', Seq: 1 }, { Version: 1 }),
    msgpack({ Command: 'query', Seq: 2 }, { Name: 'q', Payload: 'p', Timeout: 5 }),
    msgpack({ Command: 'members-filtered', Seq: 3 }, { Name: 'a.*', Status: 'alive' }),
  ],
};
