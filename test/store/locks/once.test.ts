/** `once()`: its fenced writes, its result, and what ends it. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { memoryStore, type Store } from '../../../src/store.ts';
import { failing, forever, rejects, rig } from '../support/rig.ts';
import { modes, VirtualCluster } from '../support/virtual-cluster.ts';

describe.each(modes)('in %s mode', (mode) => {
  let cluster: VirtualCluster;
  let store: Store;
  beforeEach(() => {
    cluster = new VirtualCluster(mode);
    store = cluster.open();
  });

  it('discards the writes of a once() run that lost its lock, and gives up after three runs', async () => {
    let runs = 0;
    const once = store.once('o', ({ writes }) => {
      runs++;
      writes.put('stale', '');
      cluster.revokeLeases();
    });
    await expect(cluster.within(10_000, once)).rejects.toMatchObject({ code: 'lock-lost' });
    expect(runs).toBe(3);
    expect(await store.get('stale')).toBeUndefined();
  });

  it('once() throws at the write that exceeds the operation limit, and commits the earlier writes', async () => {
    const limit = mode === 'native' ? 20_000 : 126;
    await store.once('o', ({ writes }) => {
      for (let at = 0; at < limit; at++) writes.put(`k${at}`, 'v');
      expect(() => writes.put('more', '')).toThrow(`at most ${limit}`);
    });
    expect(await store.get(`k${limit - 1}`)).toBe('v');
  });
});

it("once() commits its writes a single time when the commit's outcome is unknown, even if the storage quota is exceeded", async () => {
  const t = rig();
  t.inject('write', (send) => send().then(failing('outcome-unknown', true)));
  const once = t.store.once('o', ({ writes }) => {
    t.cluster.setFull(true);
    return t.seen.push(writes.push(t.queue, 1));
  });
  expect([await t.within(100, once), await t.queue.size()]).toEqual([1, 1]);
  expect(JSON.parse((await t.store.get('quorate/once/o'))!)).toEqual({
    value: 1,
    by: 'i1',
    at: '2027-01-01T00:00:00.000Z',
  });
  expect(t.logged()).toMatchObject([{ key: 'quorate/once/o' }]);
});

it('once() fails when its writes are rejected, its result is not JSON or its lock is lost', async () => {
  const t = rig();
  for (const code of [
    'message-too-large',
    'too-many-operations',
    'reserved-key',
    'malformed-message',
  ] as const) {
    t.inject('write', failing('peer-failed', code === 'reserved-key'));
    t.inject('write', failing(code));
    expect(
      await rejects(
        t.within(
          100,
          t.store.once('o', () => 1),
        ),
        code,
      ),
    ).toMatchObject({ maybeApplied: true });
  }
  for (const value of [1n, forever, Symbol()])
    await rejects(
      t.store.once(typeof value, () => value).then(String),
      'answer-not-kept',
      typeof value,
    );
  await rejects(
    t.store.once('o', () => t.other.once('o', forever, { waitMs: 0 })),
    'lock-taken',
  );
  await rejects(
    t.within(
      1_000,
      t.store.once('o', () => t.cluster.revokeLeases()),
    ),
    'lock-lost',
    '"o"',
  );
  expect(t.logged().filter((fields) => 'runs' in fields)).toEqual(
    [1, 2].map((runs) => ({ name: 'o', runs })),
  );
  await rejects(
    t.within(
      10_000,
      t.other.once('o', () => t.cluster.setConnected(t.other, false)),
    ),
    'timeout',
  );
});

it('records once() as done when its result is too large', async () => {
  const store = memoryStore();
  const work = vi.fn(() => 'x'.repeat(7 * 2 ** 20));
  for (const _ of [1, 2])
    await expect(store.once('o', work).then(String)).rejects.toMatchObject({
      code: 'answer-not-kept',
    });
  expect(work).toHaveBeenCalledOnce();
});
