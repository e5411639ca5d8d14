/** What a caller learns about a write on plain etcd when the store is full or a lease is gone. */
import { expect, it } from 'vitest';
import { failing, losingReply, rejects, rig } from '../support/rig.ts';

async function connected() {
  const t = rig('optimistic');
  await t.store.put('k', 'old');
  t.requests.length = 0;
  return t;
}

it.each(['no-space', 'access-denied'] as const)(
  'does not resend a transaction with a put and a delete after %s',
  async (code) => {
    const t = await connected();
    t.inject('transact', failing(code));
    const call = t.store.transaction((txn) => [txn.delete('k'), txn.put('new', '')]);
    expect((await rejects(call, code)).maybeApplied).toBe(false);
    expect(await t.other.get('k')).toBe('old');
  },
);

it('does not resend a delete that was denied', async () => {
  const t = await connected();
  t.inject('transact', failing('access-denied'));
  await rejects(t.store.deleteAll(), 'access-denied');
  expect(await t.other.get('k')).toBe('old');
});

it('blames the full store when it cannot retry a delete whose reply was lost', async () => {
  const t = await connected();
  t.inject('transact', failing('no-space'));
  t.inject('transact', losingReply);
  const call = t.within(1_000, t.store.deleteAll());
  const error = await rejects(call, 'outcome-unknown', 'lost and the store is full');
  expect([error.maybeApplied, await t.other.get('k')]).toEqual([true, undefined]);
});

it('clears maybeApplied once a failed write can no longer apply', async () => {
  const t = await connected();
  t.inject('transact', failing('rpc-failed', true));
  expect((await rejects(t.store.put('k', 'new'), 'rpc-failed')).maybeApplied).toBe(false);
});

it.each([
  ['access-denied', 'access-denied', 0],
  ['lease-not-found', 'outcome-unknown', 1],
] as const)(
  'if withdrawing a failed write gets %s, reports %s with maybeApplied',
  async (fault, code, newLeases) => {
    const t = await connected();
    t.inject('transact', failing('rpc-failed', true));
    t.inject('transact', failing(fault));
    expect((await rejects(t.store.put('k', 'new'), code)).maybeApplied).toBe(true);
    await t.within(100, t.store.put('k', 'next'));
    expect(t.sent('grantLease')).toBe(newLeases);
  },
);
