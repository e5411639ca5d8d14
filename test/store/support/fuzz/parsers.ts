/** Mutates the input of every parser that a peer or client can reach. Each may only reject it. */
import { ByteReader } from '../../../../src/base/binary.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { encodeJson } from '../../../../src/base/json-bytes.ts';
import { SeededRandom } from '../../../../src/base/seeded-random.ts';
import { decodeForward, decodeLeaderCall } from '../../../../src/engine/call-kinds.ts';
import { decodeBootstrapStatus } from '../../../../src/engine/cluster/bootstrap-status.ts';
import { decodeJoin, decodeJoined } from '../../../../src/engine/cluster/join-call.ts';
import { unwrap } from '../../../../src/engine/group/envelope.ts';
import { decodeOutcome } from '../../../../src/engine/group/outcome-codec.ts';
import { decodeCall, decodeResponse } from '../../../../src/engine/peers/calls.ts';
import { decodeError } from '../../../../src/engine/peers/coded-error.ts';
import { decodeHello } from '../../../../src/engine/peers/hello.ts';
import * as peerMessages from '../../../../src/engine/peers/message-codec.ts';
import * as etcd from '../../../../src/etcd/convert/decode.ts';
import * as gossipValues from '../../../../src/gossip/values/message.ts';
import { decodeHuffman } from '../../../../src/http2/huffman.ts';
import { decodeEntry } from '../../../../src/machine/command-wire.ts';
import * as typedOutcome from '../../../../src/machine/outcome-wire.ts';
import { decodeValue } from '../../../../src/machine/value-reader.ts';
import { decodeCommand } from '../../../../src/mvcc/command.ts';
import * as native from '../../../../src/primitives/native/protocol.ts';
import { decodeChange } from '../../../../src/raft/wire/change.ts';
import { decodeSnapshotHead } from '../../../../src/raft/wire/snapshot.ts';
import { decodePacketMessage } from '../../../../src/swim/wire/decode-messages.ts';
import * as serf from '../../../../src/swim/wire/decode-serf.ts';
import { WireError } from '../../../../src/swim/wire/wire-error.ts';
import { type Parser, streamParsers } from './streams.ts';

const bulk = new Uint8Array(0);
const member = { id: 1, name: 'a', address: '127.0.0.1:1', incarnation: 1, tags: {} };

export const parsers: Readonly<Record<string, Parser>> = {
  hello: [decodeHello],
  call: [(meta) => decodeCall({ meta, bulk })],
  response: [(meta) => decodeResponse({ meta, bulk })],
  error: [decodeError],
  forward: [decodeForward],
  leaderCall: [decodeLeaderCall],
  join: [decodeJoin, encodeJson({ ...member, features: [] })],
  joined: [decodeJoined, encodeJson({ clusterId: 1, id: 1, members: [member] })],
  bootstrap: [decodeBootstrapStatus, encodeJson(member)],
  raftMessage: [
    (bytes) =>
      peerMessages.readMessage(new ByteReader(bytes.subarray(1)), {
        type: bytes[0] ?? 0,
        from: 1,
        to: 2,
        block: bulk,
      }),
  ],
  entries: [(bytes) => peerMessages.decodeEntries(bytes, 1)],
  proposals: [peerMessages.decodeProposals],
  change: [decodeChange],
  snapshotHead: [decodeSnapshotHead],
  envelope: [unwrap],
  outcome: [decodeOutcome],
  typedEntry: [decodeEntry],
  typedOutcome: [typedOutcome.decodeOutcome],
  typedValue: [decodeValue],
  kvCommand: [decodeCommand],
  queries: [
    (bytes) => native.decodeMessage(bytes, native.queriesShape),
    native.encodeMessage(4, '{"calls":[["get","k",0],0],"waitMs":1}', [Uint8Array.of(1)]),
  ],
  put: [etcd.decodePutRequest],
  range: [etcd.decodeRangeRequest],
  deleteRange: [etcd.decodeDeleteRangeRequest],
  txn: [etcd.decodeTxnRequest],
  huffman: [decodeHuffman],
  gossipPacket: [decodePacketMessage],
  serfMessage: [serf.decodeSerfMessage],
  serfState: [serf.decodeSerfState],
  serfFilter: [serf.decodeFilter],
  serfTags: [serf.decodeTags],
  gossipValues: [gossipValues.decodeMessage],
  ...streamParsers,
};

const corpusMax = 300;
const telling = [0, 0, 1, 1, 2, 3, 4, 8, 10, 0x7f, 0x80, 0x81, 0x91, 0xa1, 0xdd, 0xff];

/** An input that parses, or fails with a new message, is mutated further, so runs reach deep fields. */
export function fuzzParser(name: string, seed: number, runs: number): void {
  const [parse, ...corpus] = parsers[name]!;
  const random = new SeededRandom(seed);
  const below = (count: number): number => Math.floor(random.fraction() * count);
  const byte = (): number => (below(3) === 0 ? below(256) : telling[below(telling.length)]!);
  const messages = new Set<string>();
  corpus.push(new Uint8Array(0), new Uint8Array(40));
  // The samples stay in the corpus, or it would drift away from valid input.
  const kept = corpus.length;
  for (let run = 0; run < runs; run++) {
    const edited = [...corpus[below(corpus.length)]!.subarray(0, 400)];
    for (let edits = 1 + below(3); edits > 0; edits--)
      edited.splice(below(edited.length + 1), below(3), ...Array.from({ length: below(4) }, byte));
    const input = Uint8Array.from(edited);
    try {
      parse(input.slice());
    } catch (error) {
      if (!(error instanceof QuorateError || error instanceof WireError)) {
        const hex = Buffer.from(input).toString('hex');
        throw new Error(`parser ${name} threw for ${hex} (seed ${seed})`, { cause: error });
      }
      const kind = error.message.replace(/\d+/g, '').slice(0, 40);
      if (messages.has(kind) && below(200) > 0) continue;
      messages.add(kind);
    }
    corpus[corpus.length < corpusMax ? corpus.length : kept + below(corpusMax - kept)] = input;
  }
}
