/** How a store learns whether its cluster runs native commands, and how it finalizes an upgrade. */
import { describe, expect, it, vi } from 'vitest';
import { knownFeatures } from '../../../src/base/features.ts';
import { encodeMessage, type Status } from '../../../src/primitives/native/protocol.ts';
import { receiptRetentionMs } from '../../../src/primitives/native/receipts.ts';
import { RetryingClient } from '../../../src/store/backends/calls/retrying-client.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { ClusterMode } from '../../../src/store/runtime/cluster-mode.ts';
import { featuresBefore } from '../../compat/features.ts';
import { failing, forever, type Overrides, override, rejects, rig } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

const status =
  (mode: Status['mode'], more: Partial<Status> = {}) =>
  async () =>
    encodeMessage(
      0,
      JSON.stringify({
        mode,
        nowMs: 7,
        requestBytesMax: 999,
        migrating: false,
        features: knownFeatures,
        ...more,
      }),
    );
const etcd = failing('native-store-required');

function setUp(respond: () => Promise<Uint8Array>, overrides: Overrides = {}) {
  const cluster = new VirtualCluster('native');
  const native = vi.fn(respond);
  const client = new RetryingClient(
    override(new MemoryBackend(cluster.memory, 1), { native, ...overrides }),
    1_000,
  );
  const known = new ClusterMode(client);
  const check = () => known.check({ signal: client.closed, timeoutMs: 1_000 });
  return { cluster, clock: cluster.clock, native, known, check };
}

describe("a store's check of its cluster's mode", () => {
  it.each([
    ['finalizable', 'refresh', [1, 2, 2, 3]],
    ['native', 'refresh', [1, 1, 1, 1]],
    ['native', 'refreshFeatures', [1, 2, 2, 3]],
  ] as const)(
    'in %s mode, with %s() called just before and at 3 s and 6 s, totals %j requests',
    async (mode, method, totals) => {
      const t = setUp(status(mode));
      await t.clock.advance(500);
      await t.check();
      t.native.mockImplementation(forever);
      const sent: number[] = [];
      for (const ms of [2_999, 1, 2_999, 1]) {
        await t.clock.advance(ms);
        t.known[method]();
        sent.push(t.native.mock.calls.length);
      }
      expect(sent).toEqual(totals);
    },
  );

  it.each([
    ['etcd', false, etcd],
    ['finalizable', true, status('finalizable')],
  ] as const)(
    'that found %s mode needs repeating within 250 ms: %s',
    async (mode, isInDoubt, respond) => {
      const t = setUp(respond);
      await t.clock.advance(500);
      await t.check();
      await t.clock.advance(250);
      expect([t.known.mode, t.known.mayHaveChanged]).toEqual([mode, isInDoubt]);
      await t.clock.advance(1);
      expect(t.known.mayHaveChanged).toBe(true);
    },
  );

  it('ignores a late response from before the switch to native commands', async () => {
    const t = setUp(status('native'), { transact: failing('too-many-operations') });
    await t.check();
    t.native.mockImplementation(status('finalizable', { nowMs: 1, requestBytesMax: 1 }));
    await t.check();
    expect(t.known).toMatchObject({
      mode: 'native',
      nowMs: 7,
      requestBytesMax: 999,
      operationsMax: 20_000,
    });
    expect(t.cluster.lines).toEqual([]);
  });

  it('fails below the minimum level with the remedy, unless the cluster has been above it', async () => {
    const low = status('native', { features: [...featuresBefore('release-0.8')] });
    const t = setUp(low);
    await rejects(t.check(), 'version-mismatch', 'quorate finalize --release');
    expect(t.known.mode).toBeUndefined();
    t.native.mockImplementationOnce(
      status('native', { features: [...featuresBefore('release-0.9')] }),
    );
    await t.check();
    await rejects(t.check(), 'no-leader', 'quorate finalize --release');
    expect(t.known.isNative).toBe(true);
  });

  it('holds the calls until a member of this release has lifted the level', async () => {
    const t = rig();
    const { features } = t.cluster.memory;
    t.cluster.memory.features = featuresBefore('release-0.8');
    const done = vi.fn();
    void t.store.counter('n').add().then(done);
    await t.pass(3_000);
    expect(done).not.toHaveBeenCalled();
    t.cluster.memory.features = features;
    await t.pass(1_000);
    expect(done).toHaveBeenCalledWith(1);
  });

  it('advises finalizing once, when that becomes possible', async () => {
    const t = setUp(etcd);
    await t.check();
    expect([t.cluster.lines, t.known.nowMs]).toEqual([[], 0]);
    t.native.mockImplementation(status('finalizable'));
    await t.check();
    await t.check();
    expect(t.cluster.lines).toMatchObject([{ text: expect.stringContaining('quorate finalize') }]);
  });

  it.each([
    ['too-many-operations', 126],
    ['permission-denied', 20_000],
  ] as const)(
    'probes etcd until it answers, and takes %s to allow %i writes',
    async (code, max) => {
      const transact = vi.fn(failing(code)).mockImplementationOnce(failing('no-leader'));
      const t = setUp(etcd, { transact });
      await rejects(t.check(), 'no-leader');
      await t.check();
      await t.check();
      expect([t.known.operationsMax, transact.mock.calls.length]).toEqual([max, 2]);
    },
  );

  it.each(['monotonicMs', 'wallMs'] as const)(
    'gives a cluster time that goes stale even if only %s advances',
    async (reading) => {
      const t = setUp(status('native'));
      await t.clock.advance(500);
      await t.check();
      const freshUntilMs = t.clock[reading]() + receiptRetentionMs / 10;
      t.clock[reading] = () => freshUntilMs;
      expect(t.known.isTimeStale).toBe(false);
      t.clock[reading] = () => freshUntilMs + 1;
      expect(t.known.isTimeStale).toBe(true);
    },
  );
});

describe('finalizing a store', () => {
  it('asks every 50 ms until the data is converted', async () => {
    const t = setUp(status('native', { migrating: true }));
    const done = t.known.finalize({});
    await t.clock.advance(99);
    t.native.mockImplementation(status('native'));
    await t.cluster.within(1, done);
    expect([t.native.mock.calls.length, t.known.isNative]).toEqual([3, true]);
  });

  it('is rejected on etcd', async () => {
    await rejects(
      setUp(etcd).known.finalize({}),
      'native-store-required',
      'cannot finalize',
      'every member',
    );
  });

  it.each([
    ['is denied', false, failing('permission-denied')],
    ['fails with an unknown outcome', true, failing('disk-failed', true)],
    ['loses the leader, and the second is denied', true, failing('no-leader')],
    ['hangs', true, forever],
  ])('whose first attempt %s reports maybeApplied: %s', async (_, maybeApplied, first) => {
    const t = setUp(failing('permission-denied'));
    t.native.mockImplementationOnce(first);
    await expect(t.cluster.within(1_000, t.known.finalize({}))).rejects.toMatchObject({
      maybeApplied,
    });
  });
});
