/** How the store handles what only a real backend reports: faults, removals, restores and limits. */

import { describe, expect, it } from 'vitest';
import { type ErrorCode, QuorateError } from '../../../src/base/errors.ts';
import { encodeMessage } from '../../../src/primitives/native/protocol.ts';
import { cancelItem } from '../../../src/primitives/queue/manage.ts';
import type { Backend, WatchReceiver } from '../../../src/store/backends/backend.ts';
import { Pager } from '../../../src/store/keys/pager.ts';
import { json, memoryStore } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import {
  failing,
  forever,
  numbers,
  type Overrides,
  override,
  rejects,
  rig,
  whenAborted,
} from '../support/rig.ts';
import { all, VirtualCluster } from '../support/virtual-cluster.ts';

function storeWith(more: (backend: Backend) => Overrides, mode: VirtualCluster['mode'] = 'native') {
  const cluster = new VirtualCluster(mode);
  const store = cluster.open((backend) => override(backend, more(backend)));
  const texts = () => cluster.lines.map(({ text }) => text);
  return { cluster, store, texts, pass: (ms: number) => cluster.clock.advance(ms) };
}

describe('health()', () => {
  const corrupt = 'the cluster has raised the CORRUPT alarm: replace the affected member';
  const fault = { status: 'corrupt', message: 'quarantined' } as const;

  it.each<[string, Overrides, object]>([
    ['a fault that makes reads hang', { fault: async () => fault, range: forever }, fault],
    ["etcd's alarm", { alarm: async () => 'corrupt' }, { status: 'corrupt', message: corrupt }],
    [
      'a failed read',
      { range: failing('disk-failed') },
      { status: 'error', message: 'injected disk-failed' },
    ],
    [
      'a read that hangs',
      { range: forever },
      { status: 'no-quorum', message: expect.stringContaining('900') },
    ],
    [
      'a restricted user',
      { range: failing('access-denied') },
      { ok: true, ready: true, status: 'ok' },
    ],
  ])('returns the corresponding unhealthy status for %s', async (_, more, health) => {
    const t = storeWith(() => more, 'optimistic');
    expect(await t.cluster.within(900, t.store.health())).toEqual({
      ok: false,
      ready: Object(health).status === 'no-space',
      ...health,
    });
  });
});

describe('a store whose member was removed', () => {
  it.each([
    [4_999, 0],
    [60_000, 1],
  ])(
    'waits at most 5 s for a lock handler that needs %i ms to stop, and does not release the lock while the handler runs',
    async (tookMs, warnings) => {
      let end: (error: QuorateError) => void = () => {};
      const t = storeWith(() => ({
        onEnd: (listener) => {
          end = listener;
          return () => {};
        },
      }));
      const work = ({ signal }: { signal: AbortSignal }) =>
        whenAborted(signal).catch(() => t.cluster.sleep(tookMs));
      t.store.lock('l', work).catch(() => {});
      await t.pass(0);
      end(new QuorateError('removed-member', 'removed'));
      await t.cluster.within(5_000, t.store.closed);
      expect([...t.cluster.memory.machine.model.leases()]).toHaveLength(warnings);
      expect(t.texts()).toEqual(
        [
          'closing the store because its member has stopped',
          'handlers did not finish after the removal; their locks and claims stay held until the session expires',
        ].slice(0, 1 + warnings),
      );
    },
  );
});

describe('a watch', () => {
  function watched(more: Overrides = {}) {
    const receivers: WatchReceiver[] = [];
    const t = storeWith((backend) => {
      const watch = backend.watch.bind(backend);
      return {
        ...more,
        watch: (range, receiver) => {
          receivers.push(receiver);
          return watch(range, receiver);
        },
      };
    });
    const servedBy = async (clusterId: bigint, mayHaveRestarted = false) => {
      receivers.at(-1)!.servedBy!(clusterId, mayHaveRestarted);
      await t.pass(0);
      return receivers.length;
    };
    return { ...t, servedBy };
  }

  it('resumes after its member restarts, but fails with compacted if the cluster id changes', async () => {
    const t = watched();
    const changes = t.store.watch({ prefix: 'k' });
    await t.store.put('k', '1');
    await changes.next();
    expect([await t.servedBy(1n), await t.servedBy(1n), await t.servedBy(1n, true)]).toEqual([
      1, 1, 2,
    ]);
    const revision = await t.store.put('k', '2');
    expect((await changes.next()).value).toMatchObject({ value: '2' });
    await t.servedBy(2n);
    const error = await rejects(
      changes.next(),
      'compacted',
      `after this watch saw revision ${revision}`,
    );
    expect([error.details, t.texts()]).toEqual([{ compactRevision: revision, restored: true }, []]);
  });

  it('of a lock waiter is reopened after its member restarts, and the lock is still granted', async () => {
    const t = watched();
    void t.cluster.open().lock('l', () => t.cluster.sleep(500));
    await t.pass(0);
    const waiting = t.store.lock('l', () => 'granted');
    await t.pass(0);
    expect([await t.servedBy(1n), await t.servedBy(1n, true)]).toEqual([1, 2]);
    expect([await t.cluster.within(500, waiting), t.texts()]).toEqual(['granted', []]);
  });
});

it.each<[ErrorCode, number]>([
  ['too-many-operations', 126],
  ['access-denied', 20_000],
])(
  "limits transactions according to etcd's response to a large trial transaction: after %s, to about %i writes",
  async (code, limit) => {
    const t = rig('optimistic');
    t.inject('transact', failing('no-leader'));
    t.inject('transact', failing(code));
    await t.within(100, t.store.put('k', 'v'));
    const writing = t.store.transaction((txn) => {
      for (const at of numbers(limit + 2)) txn.delete(`${at}`);
    });
    expect((await rejects(writing, 'too-many-operations')).details).toEqual({
      operationsMax: limit + 1,
    });
  },
);

it.each(['null', '1', '{"results":1}', '{"results":[null]}', '{"results":[[1,1,0],[1,1,0]]}'])(
  'rejects the malformed response %s, and reports that the write may have been applied',
  async (json) => {
    const t = rig();
    t.inject('put', async () => encodeMessage(0, json));
    expect((await rejects(t.store.put('k', 'v'), 'malformed-message')).maybeApplied).toBe(true);
    expect(await t.store.put('k', 'v')).toBeGreaterThan(0);
  },
);

const rule = 'tenant-pause';

it('rejects only the call that needs a cluster feature that is not active, and names the feature in the error', async () => {
  const t = rig();
  t.cluster.memory.features = featuresBefore('release-0.10');
  const [before, moved, after] = [t.queue.push(1), t.queue.tenant('a').pause(), t.queue.push(2)];
  const error = await rejects(moved, 'native-store-required', 'cluster feature "release-0.10"');
  await Promise.all([before, after]);
  expect([error.details, t.sent(rule)]).toEqual([{ feature: 'release-0.10' }, 0]);
  t.inject('status', failing('access-denied'));
  await rejects(t.queue.tenant('a').pause(), 'access-denied');
});

it('purge() reports maybeApplied if it fails after deleting its first batch of items, but not if it fails before', async () => {
  const t = rig();
  await t.queue.pushMany(numbers(251).map((value) => ({ value })));
  for (const fault of [
    failing('access-denied'),
    (send: () => Promise<unknown>) => send(),
    failing('access-denied'),
  ])
    t.inject('purge', fault);
  for (const maybeApplied of [false, true])
    expect(await rejects(t.queue.purge('waiting'), 'access-denied')).toMatchObject({
      maybeApplied,
    });
  expect(await t.queue.size()).toBe(1);
});

it('warns about a failing long poll only after repeated failures, not at the first', async () => {
  const t = rig();
  t.inject('waits', failing('no-leader'), 999);
  void t.store.topic('t').subscribe().next();
  await t.pass(14_000);
  expect(t.logged()).toEqual([]);
  await t.pass(6_000);
  expect(t.logged()).toMatchObject([
    {
      topic: 't',
      err: { code: 'timeout', message: expect.stringMatching(/7000 ms.*injected no-leader/) },
    },
  ]);
});

it('lists every key over a link on which large pages time out', async () => {
  const { store, pass } = storeWith(({ call }) => ({
    range: (request, limits) =>
      request.limit > 4 ? failing('timeout')() : call('range', request, limits),
  }));
  const keys = numbers(10).map((at) => `k${at}`);
  for (const key of keys) await store.put(key, '');
  const [listed] = await Promise.all([all(store.entries({ prefix: 'k' })), pass(30_000)]);
  expect(listed.map(({ key }) => key)).toEqual(keys.toSorted());
});

it('sizes each page of a range by the previous one, and shrinks a page that is too large', async () => {
  const pager = new Pager(1_000);
  const limits: number[] = [];
  const read = (
    wanted: number,
    valueBytes: number,
    fails = (_: number): ErrorCode | false => false,
  ) =>
    pager.read(wanted, async (limit) => {
      limits.push(limit);
      const code = fails(limit);
      if (code) return failing(code)();
      const kvs = [1, valueBytes].map((length) => ({ key: new Uint8Array(8), value: { length } }));
      return { kvs } as never;
    });
  await read(99, 2 ** 20 - 8);
  await read(99, 1);
  await read(9_999, 1, (limit) => limit > 20 && 'message-too-large');
  await rejects(
    read(5, 1, () => 'request-too-large'),
    'request-too-large',
  );
  await read(5, 1);
  await rejects(
    read(5, 1, () => 'access-denied'),
    'access-denied',
  );
  expect(limits).toEqual([32, 4, 1_000, 125, 16, 5, 1, 1, 5]);
});

it.each([
  [
    new RangeError('Invalid string length'),
    { code: 'request-too-large', message: expect.stringContaining('too large to encode') },
  ],
  [new TypeError('bug'), { message: 'bug' }],
])(
  'fails only the call whose arguments throw %s while they are encoded',
  async (error, expected) => {
    const t = rig();
    const toJSON = () => {
      throw error;
    };
    const args = { queue: 'q', id: { toJSON } as never };
    const [broken, next] = [t.store.core.executor.run(cancelItem, args), t.store.put('k', 'v')];
    await expect(broken).rejects.toMatchObject(expected);
    expect(await next).toBeGreaterThan(0);
  },
);

it.each<[ErrorCode, boolean, boolean]>([
  ['access-denied', false, false],
  ['access-denied', true, true],
  ['no-leader', false, true],
])(
  'when finalize() retries after %s (maybeApplied: %s) and is then denied, its error has maybeApplied: %s',
  async (code, isApplied, maybeApplied) => {
    const t = rig();
    t.inject('status', failing(code, isApplied));
    t.inject('status', failing('access-denied'));
    const error = await rejects(t.within(1_000, t.store.finalize()), 'access-denied');
    expect(error.maybeApplied).toBe(maybeApplied);
  },
);

it("a call that needs a cluster feature waits, with backoff, while the request for the cluster's features fails", async () => {
  const t = rig();
  const { memory } = t.cluster;
  const { features } = memory;
  memory.features = featuresBefore('release-0.10');
  await t.queue.push(1);
  memory.features = features;
  t.inject('status', failing('no-leader'), 3);
  const moving = t.queue.tenant('a').pause();
  await t.pass(0);
  expect([t.sent('status'), t.sent(rule)]).toEqual([2, 0]);
  await t.within(1_000, moving);
  expect(t.sent(rule)).toBe(1);
});

it("close() warns if the cluster does not confirm that the worker's unfinished items were returned to the queue", async () => {
  const t = rig();
  await t.queue.push(1);
  void t.queue.work(forever);
  await t.pass(0);
  t.inject('release', forever);
  await t.within(2_000, t.store.close({ graceMs: 0 }));
  expect(t.cluster.lines).toEqual([
    {
      text: 'the cluster did not confirm the return of unfinished work at shutdown; it may use an attempt and run again when the session expires',
      fields: { timeoutMs: 1_000 },
    },
  ]);
});

it('a store accepts every documented option, and names a misspelt one', async () => {
  const store = memoryStore({
    timeoutMs: 9,
    sessionTtlMs: 1_000,
    pendingBytesMax: 1e6,
    startAt: new Date(0),
  });
  const keep = { count: 1 };
  const limits = { concurrency: 1, groupConcurrency: 1, rateLimit: { points: 1, perMs: 1 } };
  const retries = {
    visibilityMs: 1,
    attempts: 1,
    retryMs: 1,
    jitter: 1,
    abandonAfterMs: 1,
    timeoutMs: 1,
  };
  const flow = store.workflow('w', json(), {
    ...limits,
    ...retries,
    keepCompleted: keep,
    keepFailed: keep,
  });
  const item = { delayMs: 1, runAt: 1, attempts: 1, priority: 1, group: 'g' };
  await flow.push(1, { ...item, id: 'a', ifExists: 'throw' });
  await flow.send('a', 'e', 1, { idempotencyKey: 'k' });
  await store.transaction((txn) => txn.send(flow, 'a', 'e', 1, { idempotencyKey: 'k' }));
  expect(await flow.retry('a', { from: 's' })).toBe(false);
  const wrong = { timeoutMS: 1 } as never;
  for (const call of [
    () => store.workflow('w', json(), wrong),
    () => flow.push(1, wrong),
    () => flow.send('a', 'e', 1, wrong),
    () => flow.retry('a', wrong),
    () => store.topic('t', json(), wrong),
  ])
    await rejects(call, 'invalid-config', 'timeoutMS');
  await store.close();
});
