/** On etcd's API: which calls share a transaction or a lease, and who pauses on a contended key. */
import { describe, expect, it, vi } from 'vitest';
import { putRequest } from '../../../src/mvcc/make-request.ts';
import { RetryingClient } from '../../../src/store/backends/calls/retrying-client.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { ContentionBackoff } from '../../../src/store/runtime/optimistic/contention-backoff.ts';
import { SharedLeases } from '../../../src/store/runtime/optimistic/shared-leases.ts';
import { Session } from '../../../src/store/runtime/session.ts';
import { failing, override, rejects, rig } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

function setUp() {
  const cluster = new VirtualCluster('optimistic');
  let id = 0n;
  const grantLease = vi.fn(async (ttlSeconds: number) => ({ id: ++id, ttlSeconds }));
  const client = new RetryingClient(
    override(new MemoryBackend(cluster.memory, 1), { grantLease }),
    1_000,
  );
  return { cluster, clock: cluster.clock, client, grantLease, leases: new SharedLeases(client) };
}

it.each([
  [[131_072, 131_072], 1],
  [[131_072, 131_073], 2],
  [[262_145, 10, 10], 2],
])('concurrent pushes of %j bytes take %i etcd revisions', async (sizes, revisions) => {
  const t = rig('optimistic');
  await t.queue.push('first');
  const before = await t.store.put('k', 'v');
  await Promise.all(sizes.map((size) => t.queue.push('x'.repeat(size - '""'.length))));
  expect((await t.store.put('k', 'v')) - before - 1).toBe(revisions);
});

describe('a lease that expiring keys share', () => {
  it.each([
    [1, 8],
    [4_000, 8],
    [4_001, 16],
    [60_000, 128],
  ])('for keys of %i ms lasts %i s, and is reused while it outlasts them', async (ms, seconds) => {
    const t = setUp();
    await t.leases.atLeast(ms);
    await t.clock.advance(seconds * 1_000 - ms);
    expect(await t.leases.atLeast(ms)).toBe(1n);
    await t.clock.advance(1);
    expect([await t.leases.atLeast(ms), t.grantLease.mock.lastCall?.[0]]).toEqual([2n, seconds]);
  });

  it('is requested again after a failed grant, and after it is forgotten', async () => {
    const { leases, grantLease } = setUp();
    grantLease.mockImplementationOnce(failing('no-space'));
    await rejects(leases.atLeast(1), 'no-space');
    expect(await leases.atLeast(1)).toBe(1n);
    leases.forget();
    expect(await leases.atLeast(1)).toBe(2n);
  });
});

describe('on a contended key', () => {
  function contending() {
    const t = setUp();
    const session = new Session(t.client, { id: 10n, ttlSeconds: 60 }, 0);
    return { ...t, session, backoff: new ContentionBackoff(t.client, 'quorate/counter/c') };
  }

  it.each([
    [20.5, '21'],
    [900, '500'],
  ])('a process that lost after %d ms asks for %s ms until it wins', (tookMs, asked) => {
    const { backoff, session } = contending();
    backoff.lost(tookMs);
    expect(backoff.yieldRequest(session)).toEqual([
      putRequest('quorate/turn/counter/c/a', asked, { lease: 10n }),
    ]);
    backoff.won([]);
    expect([backoff.yieldRequest(session), backoff.free]).toEqual([[], undefined]);
  });

  it.each([
    [60, ['10', '30', 'junk']],
    [1_000, ['900']],
  ])('the winner pauses %i ms for the requests %j, and ignores its own', async (pauseMs, asked) => {
    const { backoff, session, clock, cluster } = contending();
    const request = (text: string, lease: bigint) => ({
      key: Uint8Array.of(1),
      value: new TextEncoder().encode(text),
      lease,
      createRevision: 1,
      modRevision: 1,
      version: 1,
    });
    await clock.advance(100);
    backoff.yieldRequest(session);
    backoff.won([request('400', session.lease), ...asked.map((text) => request(text, 2n))]);
    const freeMs = Promise.resolve(backoff.free).then(() => clock.monotonicMs());
    expect(await cluster.within(pauseMs, freeMs)).toBe(100 + pauseMs);
  });
});
