/** Sessions, locks, semaphores and leader election under faults. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { replacePredecessor } from '../../../src/store/runtime/predecessor.ts';
import { memoryStore, type Store } from '../../../src/store.ts';
import { failing, forever, rejects, rig, whenAborted } from '../support/rig.ts';
import { modes, VirtualCluster } from '../support/virtual-cluster.ts';

const tryLock = (store: Store) => store.lock('l', ({ key }) => key, { waitMs: 0 });

describe.each(modes)('in %s mode', (mode) => {
  it('grants a lock to its waiters in order, and skips those that timed out or aborted', async () => {
    const t = rig(mode);
    await t.pass(1_000);
    void t.other.lock('l', () => t.sleep(11_000));
    await t.pass(0);
    const stop = new AbortController();
    for (const [at, options] of [{}, { waitMs: 10_500 }, { signal: stop.signal }, {}].entries())
      void t.store
        .lock('l', () => 'held', options)
        .catch(({ code, details }) => `${code} ${details.key}`)
        .then((end) => t.seen.push(`${at} ${end} ${t.now()}`));
    await t.pass(1);
    stop.abort();
    await t.pass(11_000);
    expect(t.seen).toEqual([
      '2 aborted undefined 1001',
      '1 lock-taken quorate/lock/l 11500',
      '0 held 12000',
      '3 held 12000',
    ]);
    expect([t.sent('range'), t.sent('grantLease'), t.sent('keepLease'), t.logged()]).toEqual([
      1,
      1,
      11,
      [],
    ]);
    expect(await tryLock(t.store)).toBe('quorate/lock/l/2-0~1');
    expect(t.sent('range')).toBe(mode === 'native' ? 1 : 2);
  });

  it('aborts a disconnected lock holder before the next holder starts, and its waiting lock() call succeeds after reconnecting', async () => {
    const t = rig(mode);
    const holding = t.store.lock('l', ({ signal }) =>
      whenAborted(signal).catch(({ code, message }) =>
        t.seen.push(code, message.includes('4000'), t.now()),
      ),
    );
    const waiting = t.store.lock('l', () => 'rejoined');
    await t.pass(1_500);
    t.cluster.setConnected(t.store, false);
    void t.other.lock('l', () => t.seen.push(t.now()));
    await rejects(t.within(2_700, holding), 'lock-lost', 'quorate/lock/l');
    await t.pass(12_000);
    t.cluster.setConnected(t.store, true);
    expect([await t.within(2_000, waiting), ...t.seen]).toEqual([
      'rejoined',
      'lock-lost',
      true,
      4_200,
      5_000,
    ]);
    expect(t.logged()).toContainEqual({ lease: '1' });
  });

  it('reports lock-lost when the lease is revoked, and a waiter still gets the lock', async () => {
    const t = rig(mode);
    const holding = t.store.lock('l', () => t.sleep(10).then(() => t.cluster.revokeLeases()));
    await t.pass(0);
    const waiting = t.store.lock('l', (holding) => t.store.put('k', '', { holding }));
    await rejects(t.within(10, holding), 'lock-lost');
    await t.within(200, waiting);
  });

  it('lead() campaigns again after losing leadership, but not after its handler throws', async () => {
    const t = rig(mode);
    const leading = t.store.lead('l', async (holding) => {
      if (t.seen.push(holding.key) === 3) throw new Error('own');
      t.cluster.revokeLeases();
      await (t.seen.length === 1 ? t.store.put('k', '', { holding }) : t.sleep(1_001));
    });
    await expect(t.within(2_000, leading)).rejects.toThrow('own');
    expect(t.seen[0]).toBe('quorate/lead/l/1-0~1');
    await t.within(
      0,
      t.other.lead('l', () => {}),
    );
  });

  it('close() returns as soon as running lock handlers end, starts no others and revokes the session', async () => {
    const t = rig(mode);
    const slowly = (ms: number) =>
      t.store
        .lock(`${ms}`, ({ signal }) => whenAborted(signal).catch(() => t.sleep(ms)))
        .catch(({ code }) => code);
    const held = Promise.all([slowly(50), slowly(100)]);
    void t.other.lead('l', forever);
    await t.pass(0);
    const waiting = [t.store.lock('50', forever), t.store.lead('l', forever)];
    const stop = new AbortController();
    const stopped = rejects(t.store.lead('l', forever, { signal: stop.signal }), 'aborted');
    await t.pass(0);
    stop.abort();
    await stopped;
    const closing = t.store.close().then(t.now);
    for (const call of waiting) await rejects(t.within(0, call), 'closing');
    expect([await t.within(100, closing), await held, t.sent('revokeLease'), t.logged()]).toEqual([
      100,
      ['closing', 'closing'],
      1,
      [],
    ]);
  });
});

it('retries releasing a lock until that commits, and warns at most every 30 seconds', async () => {
  const t = rig();
  t.inject('unlock', (send) => send().then(failing('peer-failed')), 45);
  const { signal, key } = await t.within(
    60_000,
    t.store.lock('l', (held) => held),
  );
  await rejects(() => signal.throwIfAborted(), 'lock-lost');
  expect(t.logged()).toMatchObject([{ key }, { err: { code: 'peer-failed' } }]);
});

it.each(['timeout', 'lock-taken', 'access-denied'] as const)(
  'a lock() call that fails with %s leaves the lock free',
  async (code) => {
    const t = rig();
    void t.other.lock('l', () => t.sleep(1));
    await t.pass(0);
    if (code === 'timeout') t.inject('lock', (send) => t.sleep(10_500).then(send));
    else if (code === 'access-denied') t.inject('range', failing(code));
    else t.inject('lock', (send) => send().then(failing('outcome-unknown', true)));
    const taking = t.store.lock('l', () => {}, { waitMs: 0.5 });
    await rejects(t.within(10_500, taking), code);
    await tryLock(t.other);
  },
);

it('a lock is reported lost right after a long event loop stall, unless a background thread renewed the session meanwhile', async () => {
  for (const ageMs of [3_199, 3_200]) {
    const { cluster } = rig();
    const stop = vi.fn();
    const renewInBackground = vi.fn(() => ({ ageMs: () => ageMs, stop }));
    const store = cluster.open((backend) => Object.assign(backend, { renewInBackground }));
    const blocking = store.lock(
      'l',
      () => void vi.spyOn(cluster.clock, 'monotonicMs').mockReturnValue(3_200),
    );
    await (ageMs < 3_200 ? blocking : rejects(blocking, 'lock-lost'));
    expect(renewInBackground).toHaveBeenCalledWith(1n, 1_000);
    expect(stop).toHaveBeenCalledTimes(ageMs - 3_199);
  }
});

it('the store closes when its member stops, and rejects lock() calls whose handlers hang', async () => {
  const t = rig();
  const onEnd = vi.fn();
  const store = t.cluster.open((backend) => Object.assign(backend, { onEnd }));
  const hanging = store.lock('l', forever);
  await t.pass(0);
  for (const err of ['first', 'second']) onEnd.mock.calls[0]![0](err);
  await rejects(t.within(0, hanging), 'closing');
  expect(t.logged()).toEqual([{ err: 'first' }]);
  await tryLock(t.other);
});

it('a restarted store frees the locks of its previous process, and warns if it cannot read or write its session file', async () => {
  const t = rig();
  const [read, write] = [vi.fn(), vi.fn()];
  void t.other.lock('l', forever);
  await t.pass(0);
  for (const lease of [undefined, 1n, 1n])
    await replacePredecessor(t.store.core, { read: () => lease, write });
  for (const call of [read, write]) call.mockImplementation(() => JSON.parse('{'));
  await replacePredecessor(t.store.core, { read, write });
  await tryLock(t.store);
  expect([write.mock.calls, t.sent('revokeLease')]).toEqual([[[2n]], 2]);
  expect(t.logged()).toMatchObject(Array(2).fill({ err: { name: 'SyntaxError' } }));
});

describe.each(modes)('in %s mode', (mode) => {
  let cluster: VirtualCluster;
  let store: Store;
  beforeEach(() => {
    cluster = new VirtualCluster(mode);
    store = cluster.open();
  });

  it('grants the permits of a semaphore in order', async () => {
    const starts: number[] = [];
    const tokens: number[] = [];
    const calls = [0, 1, 2, 3, 4].map(() =>
      store.lock(
        's',
        ({ fencingToken }) => {
          starts.push(cluster.clock.monotonicMs());
          tokens.push(fencingToken);
          return cluster.sleep(100);
        },
        { permits: 2 },
      ),
    );
    await cluster.within(300, Promise.all(calls));
    expect(starts).toEqual([0, 0, 100, 100, 200]);
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  });
});

it('signals a handler that its lock will be lost before another process gets it', async () => {
  const store = memoryStore();
  const other = store.another();
  const log: string[] = [];
  const holding = store.lock('x', async (lock) => {
    lock.signal.addEventListener('abort', () => log.push('told'));
    store.disconnect();
    await new Promise((resolve) => lock.signal.addEventListener('abort', resolve));
    log.push('ended');
    return store.put('late', '', { holding: lock });
  });
  holding.catch(() => {});
  await store.advance(0);
  const waiting = other.lock('x', () => log.push('taken'));
  await store.advance(12_000);
  await waiting;
  store.reconnect();
  await store.advance(10_000);
  await expect(holding).rejects.toMatchObject({ code: 'lock-lost' });
  expect(log).toEqual(['told', 'ended', 'taken']);
  expect(await other.get('late')).toBeUndefined();
  await Promise.all([store.close(), other.close()]);
});
