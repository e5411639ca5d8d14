/**
 * Calls under faults: batching, deduplication, deadlines and `maybeApplied`, with native commands
 * and with etcd's API only.
 */
import { describe, expect, it, vi } from 'vitest';
import { encodeResponse } from '../../../src/primitives/native/protocol.ts';
import { bytes, type ErrorCode, memoryStore } from '../../../src/store.ts';
import { failing, forever, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all, modes } from '../support/virtual-cluster.ts';

/**
 * Creates a counter and writes it once, after which each addition is one request in either mode.
 */
async function counting(mode: (typeof modes)[number]) {
  const t = rig(mode);
  const counter = t.store.counter('c');
  await counter.set(0);
  await t.pass(10);
  t.requests.length = 0;
  return { ...t, counter, write: mode === 'native' ? 'counter-add' : 'transact' };
}

describe.each(modes)('a store in %s mode', (mode) => {
  it('batches calls in order, each with its own outcome, and skips aborted ones', async () => {
    const t = await counting(mode);
    const stop = new AbortController();
    const calls = [
      t.counter.add(),
      t.counter.add(2 ** 53 - 1),
      t.counter.add(5, { signal: stop.signal }),
      t.counter.set(7),
      t.counter.add(),
    ];
    stop.abort('why');
    expect(await Promise.all(calls.map((call) => call.catch((error) => error)))).toMatchObject([
      1,
      { code: 'out-of-range', maybeApplied: false, message: expect.stringContaining('counter/c') },
      { code: 'aborted', cause: 'why', maybeApplied: false },
      undefined,
      8,
    ]);
    expect(t.requests).toHaveLength(1);
    await t.other.counter('c').add();
    expect(await t.counter.get()).toBe(9);
  });

  it('splits batches by count and by size', async () => {
    const t = await counting(mode);
    expect((await Promise.all(numbers(1_001).map(() => t.counter.add()))).at(-1)).toBe(1_001);
    expect(t.requests.splice(0)).toHaveLength(2);
    await Promise.all(
      [1, 1, 600_000, 1].map((size) => t.store.queue('q', bytes).push(new Uint8Array(size))),
    );
    expect(t.requests).toHaveLength(3);
  });

  it('applies a write once whether its request or reply is lost or late', async () => {
    const t = await counting(mode);
    const late = (send: () => Promise<unknown>) => {
      void t.sleep(150).then(send);
      return failing('connection-lost', true)();
    };
    for (const [at, fault] of [losingReply, late, failing('unreachable'), losingReply].entries()) {
      t.inject(t.write, fault);
      t.inject(t.write, failing('no-leader'));
      expect(await t.within(100, t.counter.add())).toBe(at + 1);
    }
    expect([await t.other.counter('c').get(), t.logged()]).toEqual([4, []]);
  });

  it.each([true, false])(
    'backs off between retries, and on timeout reports whether an earlier attempt may have been applied (%s)',
    async (maybeApplied) => {
      const t = await counting(mode);
      t.inject(t.write, failing('connection-lost', maybeApplied));
      t.inject(t.write, (send) => (t.now() < 1_500 ? failing('no-leader')() : send()), 99);
      const error = await rejects(
        t.within(1_000, t.counter.add(1, { timeoutMs: 1_000 })),
        'timeout',
        '1000 ms',
        'injected no-leader',
      );
      expect(error).toMatchObject({ maybeApplied, cause: { code: 'no-leader' } });
      expect(t.sent(t.write)).toBeGreaterThan(4);
      expect(t.sent(t.write)).toBeLessThan(14);
      await t.pass(3_000);
      expect(await t.counter.add()).toBe(1);
    },
  );

  it('ends each call at its own deadline, or when the store closes', async () => {
    const t = await counting(mode);
    t.inject(t.write, forever);
    for (const timeoutMs of [300, 100, Infinity, 200, 0, -1])
      t.counter
        .add(1, { timeoutMs })
        .catch(({ code, maybeApplied }) => t.seen.push(`${code} ${t.now() - 10} ${maybeApplied}`));
    await t.pass(400);
    await Promise.all([t.store[Symbol.asyncDispose](), t.store.closed]);
    expect(t.seen).toEqual([
      'timeout 0 false',
      'timeout 0 false',
      'timeout 100 true',
      'timeout 200 true',
      'timeout 300 true',
      'closing 400 true',
    ]);
    await rejects(t.counter.get(), 'closing');
    await rejects(t.store.members(), 'closing');
    await rejects(t.other.get('k', { signal: AbortSignal.abort() }), 'aborted');
  });

  it('waits for a cluster that is starting, but not for one that denies access', async () => {
    const t = rig(mode);
    t.inject('status', failing('access-denied'));
    await rejects(t.store.get('k'), 'access-denied');
    t.inject('status', failing('no-leader'), 8);
    const sums = Promise.all([1, 2].map(() => t.store.counter('c').add()));
    await rejects(t.within(300, t.store.get('k', { timeoutMs: 300 })), 'timeout', 'no-leader');
    expect(await t.within(2_200, sums)).toEqual([1, 2]);
  });

  it('health() reports ok, error, no-quorum, no-space or closed, according to the fault', async () => {
    const t = rig(mode);
    const is = async (status: string) =>
      expect(await t.within(900, t.store.health())).toEqual({
        ok: false,
        ready: status.startsWith('no-'),
        status,
        message: expect.stringMatching(/.{10}/),
      });
    t.inject('range', failing('access-denied'));
    expect(await t.store.health()).toEqual({ ok: true, ready: true, status: 'ok' });
    t.inject('range', failing('peer-failed'));
    await is('error');
    t.inject('range', forever);
    await is('no-quorum');
    t.cluster.setFull(true);
    if (mode === 'native') await is('no-space');
    await t.store.close();
    await is('closed');
  });
});

it("retries a read after every kind of transient error, and never sets maybeApplied on a read's error", async () => {
  const t = rig();
  const codes = `no-leader leader-changed not-leader leadership-lost transferring request-timed-out
    request-timed-out-leader-failure request-timed-out-connection-lost request-timed-out-apply-slow
    request-canceled learner-unsupported server-stopped unhealthy-cluster too-many-requests too-many-calls
    timeout rpc-unavailable connection-lost unreachable over-quota connection-refused connection-reset
    connection-timeout host-unreachable name-not-resolved socket-failed invalid-auth-token auth-revision-old`;
  for (const code of codes.split(/\s+/)) {
    t.inject('get', failing(code as ErrorCode));
    await t.within(30, t.store.get('k'));
  }
  for (const name of ['get', 'range']) t.inject(name, failing('peer-failed', true));
  for (const call of [() => t.store.get('k'), () => t.store.jobs()])
    expect((await rejects(call, 'peer-failed')).maybeApplied).toBe(false);
  t.inject('range', failing('no-leader'));
  t.inject('range', forever);
  await rejects(
    t.within(
      2 ** 32,
      t.store.jobs({ timeoutMs: 2 ** 32 }).finally(() => t.seen.push(t.now() > 2 ** 32)),
    ),
    'timeout',
    'no-leader',
  );
  expect(t.seen).toEqual([true]);
  await rejects(
    t.store.transaction(() => t.seen.pop(), { timeoutMs: 0 }),
    'timeout',
  );
  expect(t.seen).toHaveLength(1);
});

it('streams a backup, which stops at its signal', async () => {
  const store = memoryStore();
  await store.put('k', 'a stored value');
  await store.counter('a stored counter').add();
  const backup = Buffer.concat(await all(store.backup())).toString('latin1');
  for (const part of ['a stored value', 'a stored counter']) expect(backup).toContain(part);
  const stop = new AbortController();
  const chunks = store.backup({ signal: stop.signal })[Symbol.asyncIterator]();
  await chunks.next();
  stop.abort();
  await rejects(chunks.next(), 'aborted');
  await rejects(all(rig().store.backup()), 'native-store-required', 'backups');
});

describe('writes in native mode', () => {
  it('succeed after a long idle time, but fail with outcome-unknown if a retry comes after the deduplication record may have expired', async () => {
    const t = await counting('native');
    await t.pass(600_001);
    expect(await t.counter.add()).toBe(1);
    // Let the deduplication record expire. Another client's first write then removes it.
    const forgotten = () => t.sleep(600_001).then(() => t.other.put('k', ''));
    t.inject(t.write, () => forgotten().then(failing('connection-lost', true)));
    const error = await rejects(
      t.within(601_000, t.counter.add(1, { timeoutMs: Infinity })),
      'outcome-unknown',
    );
    expect(error.maybeApplied).toBe(true);
  });

  it("recheck the cluster's mode and retry when a response says that native mode is not enabled", async () => {
    const t = await counting('native');
    t.inject(t.write, async () => encodeResponse({ nowMs: 0, finalized: false }));
    expect([await t.counter.add(), t.sent('status')]).toEqual([1, 1]);
  });

  it('reject only the call that is too large, and split large responses', async () => {
    const t = await counting('native');
    const space = t.store.keyspace('', bytes);
    await Promise.all([
      rejects(space.put('k', new Uint8Array(6 * 2 ** 20)), 'request-too-large'),
      space.put('k', new Uint8Array(600_000)),
    ]);
    const values = await Promise.all([1, 2, 3].map(() => space.get('k')));
    expect([values.map((value) => value?.length), t.sent('put'), t.sent('get')]).toEqual([
      Array(3).fill(600_000),
      1,
      2,
    ]);
  });
});

describe('writes in optimistic mode, which use etcd transactions', () => {
  it('make a delayed earlier attempt fail before they report a conflict, so that it cannot apply later', async () => {
    const t = await counting('optimistic');
    await t.other.put('k', 'taken');
    t.inject('transact', (send) => {
      t.seen.push(send);
      return failing('connection-lost', true)();
    });
    expect(await t.within(100, t.store.compareAndSet('k', { revision: 0, value: 'late' }))).toBe(
      false,
    );
    await t.other.delete('k');
    await (t.seen[0] as () => unknown)();
    expect([await t.store.get('k'), await t.counter.add(), t.logged()]).toEqual([undefined, 1, []]);
    expect(await all(t.store.entries({ prefix: 'quorate/receipt/1/' }))).toHaveLength(1);
  });

  it.each([1, 2])(
    'get a new lease when the shared lease for expiring keys was revoked (%i concurrent writes)',
    async (count) => {
      const t = await counting('optimistic');
      await t.store.put('k', '', { keepMs: 1_000 });
      t.cluster.revokeLeases();
      await t.within(
        0,
        Promise.all(numbers(count).map((at) => t.store.put(`${at}`, '', { keepMs: 1_000 }))),
      );
      expect([await t.store.get('0'), t.logged()]).toEqual(['', [{ lease: '1' }]]);
    },
  );

  it.each(['first write', 'later write', 'full store'])(
    'fail as outcome-unknown if a reply is lost and no deduplication record exists: %s',
    async (when) => {
      const t = rig('optimistic');
      await t.other.put('k', '');
      await (when === 'first write' ? t.store.get('k') : t.store.put('k', ''));
      if (when === 'full store') {
        t.cluster.setFull(true);
        t.inject('transact', losingReply, 2);
      } else
        t.inject('transact', (send) => losingReply(send).finally(() => t.cluster.revokeLeases()));
      expect(
        (await rejects(t.within(100, t.store.delete('k')), 'outcome-unknown')).maybeApplied,
      ).toBe(true);
    },
  );

  it('report success when the first attempt was applied but its reply was lost, and the retry is rejected', async () => {
    const t = await counting('optimistic');
    t.inject('transact', (send) => losingReply(send).finally(() => t.cluster.setFull(true)));
    expect(await t.within(100, t.counter.add())).toBe(1);
  });

  it('retry each call of a rejected batch separately, and retry a read that fails with compacted', async () => {
    const t = await counting('optimistic');
    t.inject('transact', failing('access-denied'), 2);
    expect(
      await Promise.all([rejects(t.counter.add(), 'access-denied'), t.counter.add(2)]),
    ).toMatchObject([{ maybeApplied: false }, 2]);
    t.inject('transact', failing('compacted'));
    expect(await t.counter.get()).toBe(2);
  });

  it('batch concurrent rate-limit calls, and concurrent item completions, into few transactions', async () => {
    const t = await counting('optimistic');
    await Promise.all([
      ...numbers(9).map(() => t.store.limit('k', { points: 9, perMs: 1_000 })),
      t.store.resetLimit('k'),
    ]);
    expect(t.sent('transact')).toBe(2);
    await Promise.all(numbers(130).map((at) => t.queue.push(at)));
    void t.queue.work(() => {}, { concurrency: 130 });
    await t.pass(0);
    expect(t.sent('transact')).toBeLessThan(32);
    expect([await t.queue.size(), t.logged()]).toEqual([0, []]);
  });

  it("share one lease among expiring keys for as long as that lease will outlast a new key's lifetime", async () => {
    const t = await counting('optimistic');
    const put = () => t.store.put('k', '', { keepMs: 5_000 });
    t.inject('grantLease', failing('access-denied'));
    await rejects(put(), 'access-denied');
    for (const waitMs of [11_000, 1, 0]) {
      await put();
      t.seen.push(t.sent('grantLease'));
      await t.pass(waitMs);
    }
    expect(t.seen).toEqual([2, 2, 3]);
  });

  it('let a process with high latency win a contended key', async () => {
    const t = await counting('optimistic');
    t.inject('transact', (send) => t.sleep(20).then(send), 99);
    const distant = t.counter.add().then(t.now);
    void (async () => {
      while (t.now() < 150) {
        await t.other.counter('c').add();
        t.seen.push(t.now());
        await t.sleep(7);
      }
    })();
    expect(await t.within(160, distant)).toBeLessThan(100);
    const times = t.seen as number[];
    expect(Math.max(...times.slice(1).map((ms, at) => ms - times[at]!))).toBe(40);
    expect(await all(t.other.entries({ prefix: 'quorate/turn/' }))).toEqual([]);
  });

  it('warn of an etcd that is never compacted, each time its revision doubles', async () => {
    const t = await counting('optimistic');
    for (const revision of [49_999, 50_000, 99_999, 100_000, 200_000]) {
      if (revision === 200_000) t.cluster.memory.apply({ type: 'compact', revision: 3 });
      t.inject('transact', async (send) => ({ ...((await send()) as object), revision }));
      await t.within(0, t.store.put('k', ''));
    }
    expect(t.logged()).toEqual([{ revision: 50_000 }, { revision: 100_000 }]);
  });

  it('end a rate-limit window on time even if it was opened by a process whose clock is far ahead', async () => {
    const t = await counting('optimistic');
    const limit = () => t.store.limit('k', { points: 1, perMs: 1_000 });
    const ahead = vi.spyOn(t.cluster.clock, 'wallMs').mockReturnValue(Date.UTC(2030, 0));
    await limit();
    ahead.mockRestore();
    expect(await limit()).toMatchObject({ retryAfterMs: 1_000 });
    await t.pass(1_000);
    expect(await limit()).toMatchObject({ allowed: true });
  });
});
