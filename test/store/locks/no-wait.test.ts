/** Callers with `waitMs: 0` take a free permit, or leave no trace. */
import { afterEach, expect, it, vi } from 'vitest';
import { LockIndex } from '../../../src/primitives/native/lock-index.ts';
import { losingReply, numbers, rejects, rig } from '../support/rig.ts';

const now = { waitMs: 0 };

afterEach(() => vi.restoreAllMocks());

it('writes nothing when it is refused, and names the lock of a list that was taken', async () => {
  const t = rig();
  await t.other.acquire('b');
  await t.pass(200);
  const { revision } = t.cluster.memory.machine.model;
  await rejects(t.store.acquire(['a', 'b', 'c'], now), 'lock-taken', 'lock/b');
  await rejects(
    t.store.lock('b', () => {}, now),
    'lock-taken',
  );
  expect(t.cluster.memory.machine.model.revision).toBe(revision);
  expect([t.sent('lock'), t.sent('unlock')]).toEqual([0, 0]);
});

it('fences each lock of a list with its own token, also after a lost reply', async () => {
  const t = rig();
  await t.other.acquire('b', { permits: 2 });
  t.inject('try-lock', losingReply);
  const held = await t.within(50, t.store.acquire([...'abc'], { ...now, permits: 2 }));
  for (const name of 'abc') await t.store.put(name, '', { holding: held.of(name) });
  await held[Symbol.asyncDispose]();
  await t.other.acquire(['a', 'c'], now);
});

it.each([true, false])(
  'keeps to the smallest permits, and passes no waiter (index: %s)',
  async (hasIndex) => {
    if (!hasIndex) vi.spyOn(LockIndex.prototype, 'keyCount').mockReturnValue(undefined);
    const t = rig();
    const attempt = (name: string, permits: number) =>
      t.store.acquire(name, { ...now, permits }).then(
        () => true,
        () => false,
      );
    const granted = async (name: string, permits: number[]) =>
      (await Promise.all(permits.map((each) => attempt(name, each)))).map(Number).join('');
    expect(await granted('a', [1, 3])).toBe('10');
    expect(await granted('b', [3, 1, 3, 2, 3, 3])).toBe('101010');
    expect(await granted('c', [5, 2, 5])).toBe('110');
    expect(await granted('d', [3, 3])).toBe('11');
    t.other.acquire('d', { permits: 2 }).catch(() => {});
    await t.pass(10);
    expect(await granted('d', [3, 9])).toBe('00');
  },
);

it('frees the locks that it gets after its caller has aborted', async () => {
  const t = rig();
  const controller = new AbortController();
  t.inject('try-lock', (send) => {
    controller.abort();
    return t.sleep(50).then(send);
  });
  const taking = t.store.acquire(['a', 'b'], { ...now, signal: controller.signal });
  await rejects(t.within(10, taking), 'aborted');
  await t.pass(100);
  await t.other.acquire(['a', 'b'], now);
});

it('tries again in a new session if its session was revoked', async () => {
  const t = rig();
  await t.store.lock('a', () => {});
  t.cluster.revokeLeases();
  expect(
    await t.within(
      1_000,
      t.store.once('job', () => 'ran', now),
    ),
  ).toBe('ran');
  expect(t.sent('try-lock')).toBe(2);
});

it.each([0, 5])('sends no request that its caller has given up on (waitMs %i)', async (waitMs) => {
  const t = rig('native', {}, { timeoutMs: 1_000 });
  await t.store.put('k', '');
  await t.store.lock('a', () => {});
  t.inject('put', (send) => t.sleep(2_000).then(send));
  const slow = numbers(20).map(() => t.store.put('k', '', { timeoutMs: 5_000 }));
  await t.pass(1);
  t.requests.length = 0;
  await rejects(t.within(1_500, t.store.acquire('a', { waitMs })), 'timeout');
  await t.within(1_000, Promise.all(slow));
  expect(t.sent('lock') + t.sent('try-lock')).toBe(0);
});

it('does not scan a semaphore whose holders state different permits, as in a deploy', async () => {
  const t = rig();
  await t.store.acquire('a', { ...now, permits: 50 });
  const scans = vi.spyOn(t.cluster.memory.machine.model, 'keys');
  const tries = numbers(100).map((at) => t.store.acquire('a', { ...now, permits: 60 + (at % 2) }));
  const outcomes = await Promise.allSettled(tries);
  expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(49);
  expect(scans).not.toHaveBeenCalled();
});
