import { create } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { methodOf } from './methods.ts';
import * as pb from './proto/gen/etcdserverpb/rpc_pb.ts';

test('a name or password loses one leading byte order mark, and no other', () => {
  const { request } = methodOf(pb.Auth.method.authenticate);
  const sent = create(pb.AuthenticateRequestSchema, {
    name: '\ufeffroot',
    password: '\ufeff\ufeffsecret\ufeff',
  });
  expect(request.decode(request.encode(sent))).toMatchObject({
    name: 'root',
    password: '\ufeffsecret\ufeff',
  });
});

test('so does each text of a list', () => {
  const { request } = methodOf(pb.Cluster.method.memberAdd);
  const sent = create(pb.MemberAddRequestSchema, { peerURLs: ['\ufeffhttp://a', 'http://b'] });
  expect(request.decode(request.encode(sent)).peerURLs).toEqual(['http://a', 'http://b']);
});

test('keys and values keep theirs', () => {
  const { request } = methodOf(pb.KV.method.put);
  const marked = new TextEncoder().encode('\ufeffa');
  const sent = create(pb.PutRequestSchema, { key: marked, value: marked });
  const encoded = request.encode(sent);
  expect(request.decode(encoded)).toMatchObject({ key: marked, value: marked });
});
