/**
 * Features that our etcd test clients do not use: health, reflection, streamed ranges and exposure
 * checks.
 */
import { create, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { methodOf } from '../../src/etcd/methods.ts';
import * as pb from '../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import * as health from '../../src/etcd/proto/gen/grpc/health/v1/health_pb.ts';
import * as v1 from '../../src/etcd/proto/gen/grpc/reflection/v1/reflection_pb.ts';
import * as v1alpha from '../../src/etcd/proto/gen/grpc/reflection/v1alpha/reflection_pb.ts';
import { openServer, putRequest, readServerSettings } from '../../src/server.ts';
import { until } from '../processes/waiting.ts';
import { type OwnServer, startServer } from './in-process-server.ts';
import { Peer } from './peer.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

let own: OwnServer;
let peer: Peer;
beforeAll(async () => {
  own = await startServer();
  peer = await Peer.connect(own.port);
});
afterAll(async () => {
  peer.close();
  await own.stop();
});

describe('the gRPC health service', () => {
  const check = (service: string) =>
    peer.client.unary(
      methodOf(health.Health.method.check),
      create(health.HealthCheckRequestSchema, { service }),
    );

  test('reports SERVING for the server and for the KV service, and NOT_FOUND for an unknown service', async () => {
    const { SERVING } = health.HealthCheckResponse_ServingStatus;
    await until('it to know its leader', async () => (await check('')).status === SERVING);
    expect((await check('etcdserverpb.KV')).status).toBe(SERVING);
    await expect(check('nobody')).rejects.toMatchObject({ details: { status: { code: 5 } } });
  });

  test('a watch receives the current status immediately', async () => {
    const status = await new Promise<number>((resolve) => {
      const stream = peer.client.stream(
        methodOf(health.Health.method.watch),
        {},
        {
          received: (answer: health.HealthCheckResponse) => {
            resolve(answer.status);
            stream.cancel();
          },
          ended: () => {},
        },
      );
      stream.send(create(health.HealthCheckRequestSchema, { service: 'nobody' }));
      stream.end();
    });
    expect(status).toBe(health.HealthCheckResponse_ServingStatus.SERVICE_UNKNOWN);
  });
});

test('counts calls by status code', async () => {
  const request = create(pb.RangeRequestSchema, { key: Uint8Array.of(1) });
  await peer.client.unary(methodOf(pb.KV.method.range), request);
  const refused = peer.client.unary(methodOf(pb.KV.method.range), create(pb.RangeRequestSchema));
  await expect(refused).rejects.toMatchObject({ details: { status: { code: 3 } } });
  const other = await Peer.connect(own.port);
  const watch = other.client.stream(
    methodOf(pb.Watch.method.watch),
    {},
    { received: () => other.close(), ended: () => {} },
  );
  const value = { key: Uint8Array.of(1) };
  watch.send(
    create(pb.WatchRequestSchema, { requestUnion: { case: 'createRequest', value } }) as never,
  );
  const counted = (code: string, method: string) =>
    `grpc_server_handled_total{grpc_code="${code}",grpc_method="${method}",grpc_service="etcdserverpb.`;
  await until('the counts', async () => {
    const text = await (await fetch(`http://${own.endpoint}/metrics`)).text();
    return (
      text.includes(`${counted('OK', 'Range')}KV",grpc_type="unary"} 1`) &&
      text.includes(`${counted('InvalidArgument', 'Range')}KV",grpc_type="unary"} 1`) &&
      text.includes(`${counted('Canceled', 'Watch')}Watch",grpc_type="bidi_stream"} 1`)
    );
  });
});

test("exports the metrics that etcd's dashboard and alerts use", async () => {
  await own.server.kv.put(putRequest('metrics', 'x'));
  const text = await (await fetch(`http://${own.endpoint}/metrics`)).text();
  // The names come from etcd's contrib/mixin. Peer metrics are covered by multi-member tests.
  const watch = 'grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"';
  const series = [
    `grpc_server_started_total{${watch}}`,
    `grpc_server_handled_total{grpc_code="OK",${watch}}`,
    'grpc_server_handling_seconds_count{grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"}',
    'etcd_server_has_leader',
    'etcd_server_leader_changes_seen_total',
    'etcd_server_proposals_failed_total',
    'etcd_server_quota_backend_bytes',
    'etcd_mvcc_db_total_size_in_bytes',
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.512"}',
    'etcd_disk_backend_commit_duration_seconds_bucket{le="0.256"}',
    'etcd_network_client_grpc_received_bytes_total',
    'etcd_network_client_grpc_sent_bytes_total',
    'process_resident_memory_bytes',
    'process_cpu_seconds_total',
  ];
  const values = new Map(text.split('\n').map((line) => [line.replace(/ \S+$/, ''), line]));
  expect(series.filter((name) => !values.has(name))).toEqual([]);
  const synced = /etcd_disk_wal_fsync_duration_seconds_count (\d+)/.exec(text);
  expect(Number(synced?.[1])).toBeGreaterThan(0);
  // Prometheus rejects a metric that is described twice.
  const described = [...text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name);
  expect(new Set(described).size).toBe(described.length);
});

describe('reflection', () => {
  type Asked = v1.ServerReflectionRequest['messageRequest'];
  const ask = (asked: Asked): Promise<v1.ServerReflectionResponse['messageResponse']> =>
    new Promise((resolve, reject) => {
      const stream = peer.client.stream(
        methodOf(v1.ServerReflection.method.serverReflectionInfo),
        {},
        {
          received: (answer: v1.ServerReflectionResponse) => {
            resolve(answer.messageResponse);
            stream.end();
          },
          ended: ({ code, message }) => reject(new Error(`${code} ${message}`)),
        },
      );
      stream.send(create(v1.ServerReflectionRequestSchema, { messageRequest: asked }));
    });

  test('lists the services', async () => {
    const answer = await ask({ case: 'listServices', value: '' });
    if (answer.case !== 'listServicesResponse') throw new Error(answer.case);
    const names = answer.value.service.map(({ name }) => name);
    expect(names).toContain('etcdserverpb.KV');
    expect(names).toContain('v3lockpb.Lock');
    expect(names).toContain('grpc.reflection.v1alpha.ServerReflection');
  });

  test.each([
    { case: 'fileContainingSymbol', value: 'etcdserverpb.KV.Range' },
    { case: 'fileContainingSymbol', value: 'etcdserverpb.RangeRequest.SortOrder' },
    { case: 'fileByFilename', value: 'etcdserverpb/rpc.proto' },
  ] as const)('returns the file for $value with its imports', async (asked) => {
    const answer = await ask(asked);
    if (answer.case !== 'fileDescriptorResponse') throw new Error(answer.case);
    const files = answer.value.fileDescriptorProto.map(
      (each) => fromBinary(FileDescriptorProtoSchema, each).name,
    );
    expect(files).toEqual(['etcdserverpb/rpc.proto', 'authpb/auth.proto', 'mvccpb/kv.proto']);
  });

  test('returns NOT_FOUND for an unknown symbol', async () => {
    const answer = await ask({ case: 'fileContainingSymbol', value: 'no.such.Thing' });
    expect(answer).toMatchObject({ case: 'errorResponse', value: { errorCode: 5 } });
  });

  test('also serves the v1alpha API', async () => {
    const answer = await new Promise<v1alpha.ServerReflectionResponse>((resolve) => {
      const stream = peer.client.stream(
        methodOf(v1alpha.ServerReflection.method.serverReflectionInfo),
        {},
        { received: resolve, ended: () => {} },
      );
      const messageRequest = { case: 'listServices', value: '' } as const;
      stream.send(create(v1alpha.ServerReflectionRequestSchema, { messageRequest }));
      stream.end();
    });
    expect(answer.messageResponse.case).toBe('listServicesResponse');
  });
});

test('the chunks of a streamed range add up to the unary range', async () => {
  const { kv } = own.server;
  const put = { type: 'put', lease: 0n, prevKv: false, ignoreValue: false } as const;
  const value = bytes('x');
  for (let page = 0; page < 22; page++) {
    const success = Array.from({ length: 100 }, (_, i) => {
      return { ...put, key: bytes(`part/${10_000 + 100 * page + i}`), value, ignoreLease: false };
    });
    await kv.txn({ type: 'txn', compare: [], success, failure: [] });
  }
  const request = create(pb.RangeRequestSchema, { key: bytes('part/'), rangeEnd: bytes('part0') });
  const whole = await peer.client.unary(methodOf(pb.KV.method.range), request);
  const parts = await partsOf(request);
  expect(parts.length).toBeGreaterThan(1);
  expect(parts.flatMap(({ kvs }) => kvs).length).toBe(2_200);
  expect(parts.at(-1)).toMatchObject({ count: whole.count, more: false });
  expect(parts[0]!.header!.revision).toBe(whole.header!.revision);
  expect(parts.at(-1)!.header).toEqual(parts[0]!.header);
  const last = parts.flatMap(({ kvs }) => kvs).at(-1)!;
  expect(last).toEqual(whole.kvs.at(-1));
});

test('a streamed range with a sort target but no order is sorted like a unary range', async () => {
  const { kv } = own.server;
  for (const [key, value] of ['second', 'third', 'first'].entries()) {
    await kv.put(putRequest(`sorted/${key}`, value));
  }
  const range = { key: bytes('sorted/'), rangeEnd: bytes('sorted0'), sortTarget: VALUE };
  const request = create(pb.RangeRequestSchema, range);
  const whole = await peer.client.unary(methodOf(pb.KV.method.range), request);
  const parts = await partsOf(request);
  const values = parts.flatMap(({ kvs }) => kvs).map(({ value }) => Buffer.from(value).toString());
  expect(values).toEqual(['first', 'second', 'third']);
  expect(parts.flatMap(({ kvs }) => kvs)).toEqual(whole.kvs);
});

function partsOf(request: pb.RangeRequest): Promise<pb.RangeResponse[]> {
  const parts: pb.RangeResponse[] = [];
  return new Promise((resolve, reject) => {
    const stream = peer.client.stream(
      methodOf(pb.KV.method.rangeStream),
      {},
      {
        received: ({ rangeResponse }: pb.RangeStreamResponse) => void parts.push(rangeResponse!),
        ended: ({ code, message }) => (code === 0 ? resolve(parts) : reject(new Error(message))),
      },
    );
    stream.send(request);
    stream.end();
  });
}

const { ASCEND, DESCEND } = pb.RangeRequest_SortOrder;
const { VALUE, MOD } = pb.RangeRequest_SortTarget;
test.each<[string, Partial<pb.RangeRequest>, string]>([
  ['a sort target without an order', { sortTarget: VALUE }, 'ended'],
  ['by ascending keys', { sortOrder: ASCEND }, 'ended'],
  ['descending', { sortOrder: DESCEND }, '12 RangeStream does not support custom sort orders'],
  [
    'by revision',
    { sortOrder: ASCEND, sortTarget: MOD },
    '12 RangeStream does not support custom sort orders',
  ],
  ['filtered', { minModRevision: 1n }, '12 RangeStream does not support revision filters'],
  ['without key', { key: new Uint8Array(0) }, '3 etcdserver: key is not provided'],
])(
  'RangeStream accepts only ascending key order without revision filters (case: %s)',
  async (_what, more, expected) => {
    const request = { ...create(pb.RangeRequestSchema, { key: Uint8Array.of(1) }), ...more };
    const outcome = await new Promise<string>((resolve) => {
      const stream = peer.client.stream(
        methodOf(pb.KV.method.rangeStream),
        {},
        {
          received: () => {},
          ended: ({ code, message }) => resolve(code === 0 ? 'ended' : `${code} ${message}`),
        },
      );
      stream.send(request);
      stream.end();
    });
    expect(outcome).toBe(expected);
  },
);

test('the hash of a revision does not change when that revision is compacted', async () => {
  const { kv } = own.server;
  for (const value of ['1', '2', '3']) await kv.put(putRequest('hashed', value));
  const { revision } = await kv.put(putRequest('hashed', '4'));
  await kv.put(putRequest('hashed', '5'));
  const before = await kv.hashKv(revision);
  await kv.compact({ type: 'compact', revision, physical: true });
  expect(await kv.hashKv(revision)).toEqual(before);
  expect((await kv.hashKv(0)).compactRevision).toBe(revision);
});

test('strict security rejects a non-loopback address without TLS', async () => {
  const settings = await readServerSettings([
    ...['--listen-client-urls', 'http://0.0.0.0:0', '--strict-security'],
  ]);
  await expect(openServer(settings)).rejects.toMatchObject({ code: 'insecure-listener' });
});

test('--strict-security rejects a certificate when no client URL uses https', async () => {
  const files = ['--cert-file=none', '--key-file=none', '--strict-security'];
  const settings = await readServerSettings([...files, '--listen-client-urls=http://127.0.0.1:0']);
  await expect(openServer(settings)).rejects.toMatchObject({
    code: 'insecure-listener',
    message: expect.stringContaining('no client URL uses https'),
  });
});
