/**
 * What a caller learns about a write in native mode: when it is retried, and when it may have been
 * applied.
 */

import { expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { failing, forever, losingReply, numbers, rejects, rig } from '../support/rig.ts';

it('a store that was idle for 11 minutes can retry a write after a lost reply, and keeps its locks', async () => {
  const t = rig();
  void t.store.lock('held', ({ signal }) => {
    signal.addEventListener('abort', () => t.seen.push('lost'));
    return forever();
  });
  await t.pass(11 * 60_000);
  // Another client's first write removes the expired deduplication record.
  await t.other.put('k', '');
  t.inject('lock', failing('connection-lost', true));
  t.inject('counter-add', losingReply);
  await t.within(
    1_000,
    t.store.lock('next', () => {}),
  );
  expect(await t.within(1_000, t.store.counter('c').add())).toBe(1);
  expect(t.seen).toEqual([]);
});

it('retries a batch after a long outage if the cluster can still deduplicate it', async () => {
  const t = rig();
  await t.store.counter('c').add();
  t.inject('counter-add', () => t.sleep(3_600_000).then(failing('connection-lost', true)));
  expect(await t.within(3_601_000, t.store.counter('c').add(1, { timeoutMs: Infinity }))).toBe(2);
});

it('applies calls that are split over several log entries once each, in order', async () => {
  const t = rig();
  const key = 'k'.repeat(100_000);
  t.inject('put', losingReply);
  const puts = numbers(200).map((at) => t.store.put(key, `${at}`));
  await t.within(1_000, Promise.all(puts));
  expect(t.sent('put')).toBeGreaterThan(3);
  expect(await t.store.entry(key)).toMatchObject({ value: '199', revision: 201 });
});

it.each([
  ['an undecodable response', async () => Uint8Array.of(0, 1, 123), 'malformed-message'],
  ['a response that is too large', failing('message-too-large', true), 'message-too-large'],
] as const)('a write that gets %s fails with maybeApplied', async (_, respond, code) => {
  const t = rig();
  t.inject('counter-add', (send) => send().then(respond));
  expect((await rejects(t.store.counter('c').add(), code)).maybeApplied).toBe(true);
});

it('fails only the call that a member finds too large', async () => {
  const t = rig();
  const tooLarge = new QuorateError('request-too-large', 'the request is too large');
  t.inject('put', () => Promise.reject(tooLarge), Infinity);
  const add = () => t.store.counter('c').add();
  const calls = [add(), add(), t.store.put('k', 'large'), add(), add()];
  expect(await Promise.allSettled(calls)).toMatchObject([
    ...[{ value: 1 }, { value: 2 }],
    { reason: { code: 'request-too-large', maybeApplied: false } },
    ...[{ value: 3 }, { value: 4 }],
  ]);
});

it('once() commits its writes although its result cannot be stored', async () => {
  const t = rig();
  const result = await t.store.once('job', ({ writes }) => {
    writes.put('k', 'written');
    return () => {};
  });
  await rejects(() => String(result), 'answer-not-kept');
  expect(await t.store.get('k')).toBe('written');
});

it('reports maybeApplied when once() cannot read whether its completion was recorded', async () => {
  const t = rig();
  t.inject('write', (send) =>
    send().then(() => {
      t.inject('get', forever, Infinity);
      return failing('rpc-failed', true)();
    }),
  );
  const done = t.store.once('job', ({ writes }) => writes.put('k', 'written'));
  expect(await rejects(t.within(60_000, done), 'timeout')).toMatchObject({ maybeApplied: true });
  expect(await t.other.get('k')).toBe('written');
});

it('reports maybeApplied when the response to finalize() is lost', async () => {
  const t = rig();
  t.inject('status', losingReply, Infinity);
  const done = t.within(1_000, t.store.finalize({ timeoutMs: 500 }));
  expect(await rejects(done, 'timeout')).toMatchObject({ maybeApplied: true });
  expect(t.cluster.memory.machine.store.format).toBeDefined();
});

it('reports maybeApplied when deleteSchedule() fails after it has deleted the run history', async () => {
  const t = rig();
  t.inject('write', failing('access-denied'));
  const error = await rejects(t.store.deleteSchedule('job'), 'access-denied');
  expect([t.sent('delete-range'), error.maybeApplied]).toEqual([1, true]);
});
