/** Batches whose responses are malformed, or that fail before they can be sent. */
import { expect, it, vi } from 'vitest';
import { getKey, putKey } from '../../../src/primitives/keys.ts';
import { encodeMessage, messageKinds } from '../../../src/primitives/native/protocol.ts';
import { failing, forever, numbers, rejects, rig } from '../support/rig.ts';

const answering = (json: string) => async () => encodeMessage(messageKinds.commands, json);

async function connected() {
  const t = rig();
  await t.store.put('k', 'old');
  t.requests.length = 0;
  return t;
}

it.each(['null', '1', '{"results":""}', '{"results":[null]}', '{"results":[[0,1,0],[0,1,0]]}'])(
  'rejects the response %s as malformed, with maybeApplied only for a write',
  async (json) => {
    const t = await connected();
    for (const { name } of [getKey, putKey]) t.inject(name, answering(json));
    const write = await rejects(t.store.put('k', 'new'), 'malformed-message');
    const read = await rejects(t.store.get('k'), 'malformed-message');
    expect([write.maybeApplied, read.maybeApplied]).toEqual([true, false]);
    expect(await t.store.get('k')).toBe('old');
  },
);

it.each([true, false])('passes on maybeApplied: %s from the error of one call', async (flag) => {
  const t = await connected();
  const error = { code: 'peer-failed', message: 'the member failed', maybeApplied: flag };
  t.inject(putKey.name, answering(JSON.stringify({ nowMs: 0, results: [error] })));
  await expect(t.store.put('k', 'new')).rejects.toMatchObject(error);
});

it.each(['request-too-large', 'message-too-large'] as const)(
  'halves a batch after %s, doubles it after a success, and forgets the limit when idle',
  async (code) => {
    const t = await connected();
    const putMany = () => Promise.all(numbers(32).map((at) => t.store.put(`k${at}`, '')));
    t.inject(putKey.name, failing(code), 3);
    await t.within(0, putMany());
    await t.within(0, putMany());
    expect(t.requests.map(({ length }) => length)).toEqual([32, 16, 8, 4, 8, 16, 4, 32]);
  },
);

it('does not split or resend an oversized batch whose earlier attempt may have been applied', async () => {
  const t = await connected();
  t.inject(putKey.name, failing('connection-lost', true));
  t.inject(putKey.name, failing('request-too-large'));
  const puts = ['a', 'b'].map((key) => rejects(t.store.put(key, ''), 'request-too-large'));
  for (const error of await t.within(1_000, Promise.all(puts)))
    expect(error.maybeApplied).toBe(true);
  expect(t.requests).toHaveLength(2);
});

it('rejects only the calls that cannot be encoded, and sends the rest of their batch', async () => {
  const t = await connected();
  const unencodable = (error: Error) => {
    const toJSON = () => {
      throw error;
    };
    return t.store.core.executor.run(getKey, { toJSON } as never);
  };
  const [cause, other] = [new RangeError('Invalid string length'), new TypeError('circular')];
  const [tooLong, value] = await Promise.all([
    rejects(unencodable(cause), 'request-too-large', 'too large to encode'),
    t.store.get('k'),
    expect(unencodable(other)).rejects.toBe(other),
  ]);
  expect([tooLong.cause, value]).toEqual([cause, 'old']);
});

it('after a long idle time, a write reports why the cluster time could not be read, and is not applied', async () => {
  const t = await connected();
  await t.pass(3_600_000);
  const native = vi.spyOn(t.store.core.client.backend, 'native');
  native.mockImplementation(failing('no-leader'));
  const put = () => t.within(5_000, t.store.put('k', 'new', { timeoutMs: 1_000 }));
  expect((await rejects(put, 'timeout', 'injected no-leader')).maybeApplied).toBe(false);
  expect(native.mock.calls.length).toBeGreaterThan(1);
  expect(native.mock.calls.length).toBeLessThan(30);
  native.mockImplementation(failing('access-denied', true));
  expect((await rejects(put, 'access-denied')).maybeApplied).toBe(false);
});

it('a timeout does not blame a failure from before the last response', async () => {
  const t = await connected();
  t.inject(getKey.name, failing('no-leader'));
  await t.within(1_000, t.store.get('k'));
  t.inject(getKey.name, forever);
  const error = await rejects(t.within(10, t.store.get('k', { timeoutMs: 10 })), 'timeout');
  expect(error.message).not.toContain('no-leader');
});

it('times out calls with the same deadline in the order in which they were made', async () => {
  const t = await connected();
  t.inject(getKey.name, forever);
  for (const key of 'abc') t.store.get(key, { timeoutMs: 10 }).catch(() => t.seen.push(key));
  await t.pass(10);
  expect(t.seen).toEqual(['a', 'b', 'c']);
});

it('stops trying to connect once every waiting call has timed out', async () => {
  const t = rig();
  t.inject('status', failing('no-leader'), 1_000);
  const read = t.store.get('k', { timeoutMs: 100 });
  await rejects(t.within(2_000, read), 'timeout', 'injected no-leader');
  const attempts = t.sent('status');
  await t.pass(10_000);
  expect(t.sent('status')).toBe(attempts);
});
