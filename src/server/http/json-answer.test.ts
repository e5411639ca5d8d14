import {
  create,
  type DescField,
  type DescMessage,
  type MessageShape,
  ScalarType,
  toJson,
} from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { fresh } from '../../../test/mvcc/actions.ts';
import { get, put } from '../../../test/mvcc/requests.ts';
import { headerOf, rangeResponse } from '../../etcd/convert/responses.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { Election } from '../../etcd/proto/gen/v3electionpb/v3election_pb.ts';
import { Lock } from '../../etcd/proto/gen/v3lockpb/v3lock_pb.ts';
import { encodedPairs } from '../../mvcc/range.ts';
import { jsonOf } from './json-answer.ts';

const zeroOr = <T>(zero: T, other: fc.Arbitrary<T>): fc.Arbitrary<T> =>
  fc.oneof(fc.constant(zero), other);

const scalars: Partial<Record<ScalarType, fc.Arbitrary<unknown>>> = {
  [ScalarType.BYTES]: zeroOr<Uint8Array>(new Uint8Array(0), fc.uint8Array({ maxLength: 20 })),
  [ScalarType.STRING]: fc.string({ unit: 'binary', maxLength: 9 }),
  [ScalarType.BOOL]: fc.boolean(),
  [ScalarType.INT64]: zeroOr(0n, fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n)),
  [ScalarType.UINT64]: zeroOr(0n, fc.bigInt(0n, 2n ** 64n - 1n)),
  [ScalarType.INT32]: zeroOr(0, fc.integer()),
  [ScalarType.UINT32]: zeroOr(0, fc.nat()),
};

function one(field: DescField, depth: number): fc.Arbitrary<unknown> {
  if (field.message !== undefined) return messages(field.message, depth + 1);
  if (field.enum !== undefined) return fc.constantFrom(...field.enum.values.map((of) => of.number));
  return scalars[field.scalar!]!;
}

/** Generates arbitrary messages of a schema, to a limited depth. */
function messages(schema: DescMessage, depth = 0): fc.Arbitrary<MessageShape<DescMessage>> {
  const of = (field: DescField): fc.Arbitrary<unknown> =>
    field.fieldKind === 'list'
      ? fc.array(one(field, depth), { maxLength: 3 })
      : field.message === undefined
        ? one(field, depth)
        : fc.option(one(field, depth), { nil: undefined });
  const fields: Record<string, fc.Arbitrary<unknown>> = {};
  for (const member of schema.members) {
    if (depth > 3 && member.kind === 'field' && member.message !== undefined) continue;
    if (member.kind === 'field') fields[member.localName] = of(member);
    else {
      const cases = member.fields.filter(({ message }) => depth < 3 || message === undefined);
      fields[member.localName] = fc.oneof(
        fc.constant({ case: undefined }),
        ...cases.map((each) => one(each, depth).map((value) => ({ case: each.localName, value }))),
      );
    }
  }
  return fc.record(fields).map((init) => create(schema, init));
}

function text(pieces: Iterable<Uint8Array>): string {
  return Buffer.concat([...pieces]).toString();
}

const services = [pb.KV, pb.Watch, pb.Lease, pb.Cluster, pb.Maintenance, pb.Auth, Lock, Election];
const answers = new Map(
  services.flatMap(({ methods }) => methods.map(({ output }) => [output.name, output] as const)),
);

test.each([...answers])('serializes %s like the protobuf library', async (_name, schema) => {
  await fc.assert(
    fc.property(messages(schema), (message) => {
      const wanted = toJson(schema, message, { useProtoFieldName: true });
      expect(JSON.parse(text(jsonOf(schema, message)))).toEqual(wanted);
    }),
    { numRuns: 10 },
  );
});

test('streams a pre-encoded range in chunks, without decoding all pairs at once', () => {
  const model = fresh();
  for (let i = 0; i < 1_500; i++) model.apply(put(`key/${i}`, 'x'.repeat(100)));
  const found = model.range(get('key/', { prefix: true }));
  expect(encodedPairs(found)).toBeDefined();
  const header = headerOf({ clusterId: 1n, memberId: 2n, raftTerm: 3, revision: 0 }, 7);
  const response = rangeResponse(found, header);
  const pieces = [...jsonOf(pb.RangeResponseSchema, response, { before: '<', behind: '>' })];
  expect(pieces.length).toBeGreaterThan(2);
  const wanted = toJson(pb.RangeResponseSchema, response, { useProtoFieldName: true });
  const all = text(pieces);
  expect(JSON.parse(all.slice(1, -1))).toEqual(wanted);
  expect(all.at(0) + all.at(-1)!).toBe('<>');
});
