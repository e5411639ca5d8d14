/** The lease behind a store's locks and claims: when it is granted, renewed, lost and revoked. */
import { describe, expect, it, vi } from 'vitest';
import { RetryingClient } from '../../../src/store/backends/calls/retrying-client.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { SessionKeeper } from '../../../src/store/runtime/session.ts';
import { QuorateError } from '../../../src/store.ts';
import { failing, forever, type Overrides, override, rejects } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

function setUp(overrides: Overrides = {}, ttlMs = 4_000) {
  const cluster = new VirtualCluster('native');
  const client = new RetryingClient(
    override(new MemoryBackend(cluster.memory, 1), overrides),
    1_000,
  );
  const grantNatively = vi.fn(async (_lease: string, _ttlSeconds: number) => {});
  const keeper = new SessionKeeper(client, ttlMs, grantNatively);
  const leases = () => [...cluster.memory.machine.model.leases()].map(({ id }) => id);
  return { cluster, clock: cluster.clock, client, keeper, grantNatively, leases };
}

describe("a store's session", () => {
  it('is shared by concurrent and later callers until its lease is revoked', async () => {
    const t = setUp();
    const [first] = await Promise.all([t.keeper.current(), t.keeper.current()]);
    await t.keeper.current();
    expect(t.leases()).toEqual([first.lease]);
    t.cluster.revokeLeases();
    await t.clock.advance(1_000);
    expect([first.isLeaseGone, t.keeper.live]).toEqual([true, undefined]);
    expect(t.cluster.lines).toEqual([
      {
        text: 'session lost, with its locks and claims: the session lease expired or was revoked',
        fields: { lease: first.id },
      },
    ]);
    expect([(await t.keeper.current()).lease]).toEqual(t.leases());
  });

  it('is renewed four times per TTL, in the cluster that granted it', async () => {
    const keepLease = vi.fn(async () => 4);
    const t = setUp({
      grantLease: async () => ({ id: 5n, ttlSeconds: 4, clusterId: 9n }),
      keepLease,
    });
    await t.keeper.current();
    await t.clock.advance(4_000);
    expect(keepLease.mock.calls).toMatchObject(
      Array(4).fill([5n, { clusterId: 9n, timeoutMs: 1_000 }]),
    );
  });

  it('is lost after 80% of its TTL even if a blocked event loop has run no timer', async () => {
    const t = setUp();
    const session = await t.keeper.current();
    t.clock.monotonicMs = () => 3_199;
    expect(session.alive).toBe(true);
    t.clock.monotonicMs = () => 3_200;
    expect([session.alive, session.isLeaseGone]).toEqual([false, false]);
    await rejects(Promise.reject(session.lost.reason), 'lock-lost', 'TTL of 4000 ms');
  });

  it('lasts for 80% of its TTL after the last renewal by another thread', async () => {
    const stop = vi.fn();
    const ageMs = (): number => t.clock.monotonicMs() - 2_000;
    const renewInBackground = vi.fn(() => ({ ageMs, stop }));
    const t = setUp({ keepLease: forever, renewInBackground });
    const { lease, lost } = await t.keeper.current();
    await t.clock.advance(5_199);
    expect([lost.aborted, renewInBackground.mock.calls]).toEqual([false, [[lease, 1_000]]]);
    await t.clock.advance(1);
    expect(lost.aborted).toBe(true);
    expect(stop).toHaveBeenCalled();
    expect(t.cluster.lines[0]?.text).toBe('could not renew the session; retrying');
  });

  it.each([
    ['lease-not-found', false, { alive: false, isLeaseGone: true }],
    ['timeout', true, { alive: false, isLeaseGone: false }],
    ['timeout', false, { alive: true, isLeaseGone: false }],
  ] as const)(
    'whose lock request fails with %s and maybeApplied %s is left as %j',
    async (code, maybeApplied, state) => {
      const session = await setUp().keeper.current();
      session.failedToAcquire(new QuorateError(code, 'injected', { maybeApplied }));
      expect(session).toMatchObject(state);
    },
  );

  it('is revoked without a warning on closing, and is not opened again', async () => {
    const t = setUp();
    const session = await t.keeper.current();
    await t.keeper.end({});
    session.loseLease();
    await rejects(t.keeper.current(), 'closing');
    await rejects(Promise.reject(session.lost.reason), 'lock-lost', 'the store is closed');
    expect([t.leases(), t.cluster.lines, session.isLeaseGone]).toEqual([[], [], false]);
  });

  it('ends when its client closes', async () => {
    const t = setUp();
    const { lost } = await t.keeper.current();
    t.client.closed.fire(undefined);
    await t.clock.advance(0);
    await rejects(Promise.reject(lost.reason), 'lock-lost', 'the store is closed');
  });

  it.each([
    [1_000, 2],
    [4_001, 5],
  ])('of %i ms is granted by a native command for %i s in a full store', async (ttlMs, seconds) => {
    const t = setUp({ grantLease: failing('no-space') }, ttlMs);
    const { id } = await t.keeper.current();
    expect(t.grantNatively.mock.calls).toEqual([[id, seconds]]);
  });

  it.each([
    ['permission-denied', 'timeout', 'permission-denied'],
    ['no-space', 'native-store-required', 'no-space'],
    ['no-space', 'timeout', 'timeout'],
  ] as const)(
    'whose grant gives %s, and whose native fallback would give %s, fails with %s as not applied',
    async (first, second, code) => {
      const t = setUp({ grantLease: failing(first) });
      t.grantNatively.mockImplementation(failing(second, true));
      expect((await rejects(t.keeper.current(), code)).maybeApplied).toBe(false);
    },
  );
});
