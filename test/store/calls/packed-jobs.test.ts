/** Consecutive pushes and completions share a command, which must mean exactly what they mean singly. */
import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { latin1 } from '../../../src/base/latin1.ts';
import { write } from '../../../src/primitives/keys.ts';
import { packedLimits } from '../../../src/primitives/native/packed-jobs.ts';
import {
  commandsShape,
  decodeMessage,
  encodeMessage,
  messageKinds,
  queriesShape,
  type WireCall,
} from '../../../src/primitives/native/protocol.ts';
import { pushItem } from '../../../src/primitives/queue/push-item.ts';
import { completeItem } from '../../../src/primitives/queue/work.ts';
import { CallEncoder } from '../../../src/store/runtime/call-encoder.ts';
import type { Sized } from '../../../src/store/runtime/pending-bytes.ts';
import { failing, items, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { body, RuleRig, throws } from '../support/rule-rig.ts';

function expanded(calls: string): readonly WireCall[] {
  const header = `{"client":"c","sequence":1,"sinceMs":0,"calls":[${calls}]}`;
  return decodeMessage(encodeMessage(messageKinds.commands, header), commandsShape).header.calls;
}

const plain = (calls: readonly Sized[]): unknown =>
  JSON.parse(JSON.stringify(calls.map(({ rule, args, blobs }) => [rule.name, args, blobs.length])));
const pushOf = (args: object): Sized => ({ rule: pushItem, args, blobs: [body] });
const manyOf = (pushes: object[], changes = {}, more = {}): Sized => ({
  rule: write,
  args: { changes: { puts: [], deletes: [], pushes, ...changes }, ...more },
  blobs: pushes.map(() => body),
});

function encoded(calls: readonly Sized[], sizeMax = Infinity) {
  const encoder = new CallEncoder(sizeMax, () => true);
  const end = calls.findIndex((call) => !encoder.add(call));
  return { json: encoder.finish(), taken: end < 0 ? calls : calls.slice(0, end) };
}

it('any calls expand to what they would be singly, wherever their batch ends', async () => {
  const rarely = (...values: object[]) =>
    fc.constantFrom(...values, ...values.map(() => ({})), {}, {});
  const id = fc.constantFrom(
    'a.0',
    'a.1',
    'a.f',
    'a.F',
    'a.g',
    'b.1',
    '1',
    '2',
    'é"1',
    'x'.repeat(129),
  );
  const queue = fc.constantFrom('q', 'q', 'q', 'q', 'r"', 'q'.repeat(257));
  const push = fc
    .tuple(queue, id, rarely({ delayMs: undefined }, { chosen: true }, { tenant: 't' }))
    .map(([queue, id, more]) => ({ queue, id, ...more }));
  const many = fc
    .tuple(
      fc.array(push, { maxLength: 3 }),
      rarely({ deletes: ['k'] }, { ttlMs: 1 }),
      rarely({ exists: 'k' }),
    )
    .map((parts) => manyOf(...parts));
  const completion = fc
    .tuple(
      queue,
      id,
      fc.nat(),
      rarely({ appends: 0 }),
      rarely({ result: '' }, { result: '"é"' }, { changes: {} }),
    )
    .map(([queue, id, token, ofClaim, more]): Sized => {
      const args = { queue, claim: { id, token, key: undefined, ...ofClaim }, ...more };
      return { rule: completeItem, args, blobs: [] };
    });
  const calls = fc.array(fc.oneof(push.map(pushOf), many, completion), {
    maxLength: 30,
    size: 'max',
  });
  await fc.assert(
    fc.asyncProperty(calls, fc.nat(3_000), async (calls, sizeMax) => {
      const { json, taken } = encoded(calls, sizeMax);
      expect(expanded(json)).toEqual(plain(taken));
    }),
  );
});

it('writes a run of ids once', () => {
  const [first, second, ...rest] = numbers(4).map((at) => ({ queue: 'q', id: `a.${at}` }));
  const args = { queue: 'q', claim: { id: 'b.9', token: 7 }, result: 'null' };
  const calls = [
    pushOf(first!),
    pushOf(second!),
    manyOf(rest),
    { rule: completeItem, args, blobs: [] },
  ];
  expect(encoded(calls).json).toBe('[1,"q","a.0",1,[[2,3]],["b.9",7,"null"]]');
});

it('sends the calls beyond the limit on ids singly', () => {
  const pushes = numbers(packedLimits.ids - 1).map((at) => ({ queue: 'q', id: `${at}` }));
  const repeated = pushOf(pushes[0]!);
  const calls = [manyOf(pushes), manyOf(pushes.slice(0, 2)), repeated, repeated];
  const { json } = encoded(calls);
  expect(json).toMatch(/,2\],\[1,"q","0"\],0$/);
  expect(expanded(json)).toEqual(plain(calls));
});

it.each<[string, unknown[]]>([
  ['no job', [[1, 'q']]],
  ['a long queue name', [[1, 'q'.repeat(257), 'a']]],
  ['a long id', [[1, 'q', 'a'.repeat(129)]]],
  [
    'a digit before any id',
    [
      [1, 'q', 'a'],
      [1, 'q', 0],
    ],
  ],
  ['a digit above 15', [[1, 'q', 'a', 16]]],
  ['an empty list', [[1, 'q', [[]]]]],
  ['a long completion', [[1, 'q', ['a', 1, '1', 1]]]],
  ['1,001 calls', [[1, 'q', 'a', ...numbers(1_000).fill(0)]]],
  [
    '2,001 ids',
    [
      [1, 'q', [['a', ...numbers(1_999).fill(0)]]],
      [1, 'q', 'a'],
    ],
  ],
])('a packed command with %s is malformed', (_, calls) => {
  throws(() => expanded(JSON.stringify(calls).slice(1, -1)), 'malformed-message');
});

it('queries, and members below the level, reject a packed command', () => {
  const calls = [[1, 'q', 'a']] as never;
  const query = encodeMessage(messageKinds.queries, JSON.stringify({ calls }));
  throws(() => decodeMessage(query, queriesShape), 'malformed-message');
  const [old, current] = [new RuleRig('release-0.10'), new RuleRig()];
  throws(() => old.batch(calls, [body]), 'malformed-message');
  current.batch(calls, [body]);
  expect([old.item('a'), current.item('a')?.state]).toEqual([null, 'waiting']);
});

it('an invalid token or result fails only its own call', () => {
  const t = new RuleRig();
  t.push('a');
  const { token } = t.hold().claim;
  const jobs = [['a', -1], ['a', token, null], ['a', token + 1], ['a', token, '1'], 'b'];
  const invalid = { code: 'malformed-message' };
  const answered = (value: unknown) => [value, expect.any(Number), 0];
  expect(t.batch([[1, 'q', ...jobs]] as never, [body])).toMatchObject([
    ...[invalid, invalid],
    ...[false, true, null].map(answered),
  ]);
});

async function connected(options = {}) {
  const t = rig('native', options);
  await t.store.put('k', '');
  const { mock } = vi.spyOn(t.store.core.client.backend, 'native');
  const batches = () => mock.calls.filter(([request]) => request[0] === messageKinds.commands);
  return { ...t, packed: () => batches().map(([request]) => latin1(request).includes('[1,"q"')) };
}

it('each push keeps its signal and its order among other writes, also if the reply is lost', async () => {
  const t = await connected();
  const stop = new AbortController();
  t.inject(pushItem.name, losingReply);
  const calls = [
    t.queue.push(0),
    rejects(t.queue.push(1, { signal: stop.signal }), 'aborted'),
    t.queue.push(2, { id: 'chosen' }),
    t.queue.pushMany([{ value: 3 }, { value: 4 }]),
    t.queue.push(5),
  ];
  stop.abort();
  await t.within(1_000, Promise.all(calls));
  expect(t.packed()).toEqual([true, true]);
  const listed = await Array.fromAsync(t.remote.list('waiting'), ({ value }) => value);
  expect(listed).toEqual([0, 2, 3, 4, 5]);
});

it('sends the calls singly if the cluster has fallen below the level', async () => {
  const t = await connected();
  t.inject(write.name, failing('malformed-message'));
  await t.within(0, Promise.all([t.queue.pushMany(items(2)), t.store.put('k', 'new')]));
  expect([t.packed(), await t.remote.size(), t.logged().length]).toEqual([[true, false], 2, 1]);
});

it('a job does not fail if the level is lost while its completion is in doubt', async () => {
  const t = await connected({ attempts: 1 });
  const id = await t.remote.push(0);
  t.inject(completeItem.name, failing('connection-lost', true));
  t.inject(completeItem.name, failing('malformed-message'));
  void t.queue.work((value) => void t.seen.push(value));
  await t.pass(2_000);
  expect([t.seen, (await t.remote.get(id))?.state]).toEqual([[0], 'completed']);
  expect(t.sent(completeItem.name)).toBe(3);
  await t.store.close();
});
