/** Behavior of clients in other languages that the clients in our other tests never show. */
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { methodOf } from '../../src/etcd/methods.ts';
import * as pb from '../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import * as election from '../../src/etcd/proto/gen/v3electionpb/v3election_pb.ts';
import { until } from '../processes/waiting.ts';
import { type OwnServer, startServer } from './in-process-server.ts';
import { Peer } from './peer.ts';

let own: OwnServer;
let peer: Peer;
beforeAll(async () => {
  own = await startServer();
  peer = await Peer.connect(own.port);
});
afterAll(async () => {
  peer?.close();
  await own?.stop();
});

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Opens a watch stream, creates these watches, and half-closes the stream. */
function watch(requests: readonly MessageInitShape<typeof pb.WatchCreateRequestSchema>[]) {
  const answers: pb.WatchResponse[] = [];
  const ended: string[] = [];
  const stream = peer.client.stream(
    methodOf(pb.Watch.method.watch),
    {},
    {
      received: (answer: pb.WatchResponse) => void answers.push(answer),
      ended: ({ code, message }) => void ended.push(`${code} ${message}`),
    },
  );
  for (const request of requests) {
    const value = create(pb.WatchCreateRequestSchema, request);
    stream.send(create(pb.WatchRequestSchema, { requestUnion: { case: 'createRequest', value } }));
  }
  stream.end();
  return { answers, ended, cancel: () => stream.cancel() };
}

const put = (key: string, value: string) =>
  peer.client.unary(
    methodOf(pb.KV.method.put),
    create(pb.PutRequestSchema, { key: bytes(key), value: bytes(value) }),
  );

test('a client that half-closes its watch stream keeps receiving events', async () => {
  const { answers, ended, cancel } = watch([{ key: bytes('told') }]);
  await until('the watch to be there', async () => answers[0]?.created === true);
  for (const value of ['1', '2']) await put('told', value);
  const values = () =>
    answers.flatMap(({ events }) => events.map(({ kv }) => new TextDecoder().decode(kv!.value)));
  await until('both to be told', async () => values().length === 2);
  expect(values()).toEqual(['1', '2']);
  expect(ended).toEqual([]);
  cancel();
});

test('rejects a watch from a negative revision as compacted', async () => {
  const { answers, cancel } = watch([{ key: bytes('k'), startRevision: -1n }]);
  await until('an answer', async () => answers.length === 1);
  expect(answers[0]).toMatchObject({
    watchId: -1n,
    created: true,
    canceled: true,
    compactRevision: 0n,
    cancelReason: 'etcdserver: mvcc: required revision has been compacted',
  });
  cancel();
});

test("an election's winner receives the revision of its campaign", async () => {
  const campaign = (value: string) =>
    peer.client.unary(
      methodOf(election.Election.method.campaign),
      create(election.CampaignRequestSchema, { name: bytes('e'), lease: ID, value: bytes(value) }),
    );
  const grant = create(pb.LeaseGrantRequestSchema, { TTL: 60n });
  const { ID } = await peer.client.unary(methodOf(pb.Lease.method.leaseGrant), grant);
  const first = await campaign('a');
  expect(first.header!.revision).toBe(first.leader!.rev);
  const { header } = await put('between', '1');
  const again = await campaign('b');
  expect(again.leader!.rev).toBe(first.leader!.rev);
  // A repeated campaign writes its new value separately, after the revision that it reports.
  expect(again.header!.revision).toBe(header!.revision);
});
