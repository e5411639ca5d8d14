/**
 * A member's handling of raw store messages: validation, access control, deduplication and cluster
 * time.
 */

import { expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { allFeatures } from '../../../src/base/features.ts';
import { latin1 } from '../../../src/base/latin1.ts';
import { encodeCommand } from '../../../src/kv/command.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import { ClusterClock } from '../../../src/kv/store/cluster-clock.ts';
import { type StoreHost, StoreService } from '../../../src/kv/store/store-service.ts';
import { putRequest } from '../../../src/mvcc/make-request.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
  type Response,
  type Status,
} from '../../../src/primitives/native/protocol.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { numbers, rejects, rig } from '../support/rig.ts';

function member(features = allFeatures) {
  const t = rig();
  t.cluster.memory.features = features;
  const { machine, clock, logger } = t.cluster.memory;
  const ticks: number[] = [];
  const host: StoreHost = {
    machine,
    clock,
    logger,
    requestBytesMax: 100_000,
    tickMs: { min: 5, max: 1_000 },
    isLeader: () => true,
    isTimeKnown: () => true,
    supports: () => true,
    isRuledOut: () => true,
    advanced: () => {},
    quotaBytes: () => 2 ** 31,
    space: () => 0,
    readIndex: async () => {},
    propose: async (command, { caller }) => {
      if (command.action === 'tick') ticks.push(t.now());
      return machine.store.apply(command, caller, features);
    },
  };
  const service = new StoreService(host);
  const send = async (kind: keyof typeof messageKinds, header: object = {}, user = 'u') => {
    const request = encodeMessage(messageKinds[kind], JSON.stringify(header), [Uint8Array.of(49)]);
    return decodeMessage<Response & Status>(
      await service.handle(request, { caller: { user, revision: 1 } }),
    ).header;
  };
  let sequence = 0;
  const batch = (calls: unknown[]) => ({
    client: 'c',
    sequence: ++sequence,
    sinceMs: clock.wallMs(),
    calls,
  });
  /** Runs one command or query, and throws its error. */
  const call = async (
    name: string,
    args: unknown,
    kind: 'commands' | 'queries' = 'commands',
    blobs = 1,
  ) => {
    await send('status');
    const calls = [[name, args, blobs]];
    const [result] = (await send(kind, kind === 'commands' ? batch(calls) : { calls })).results!;
    if ('code' in result!) throw new QuorateError(result.code, result.message);
    return result![0];
  };
  return { ...t, machine, host, service, ticks, send, batch, call };
}

const claim = { id: 'i', key: 'k', token: 1 };
const policy = { attempts: 1, retryMs: 0, visibilityMs: 1 };
const readQueue = 'read quorate/queue/q/ quorate/queue/q0';
const writeQueue = [readQueue, 'write quorate/queue/q/ quorate/queue/q0'];
const item = { queue: 'q', id: 'i' };
const held = { queue: 'q', claim };
const add = ['counter-add', ['quorate/counter/c', 1], 0];

const access: Record<'commands' | 'queries', [string, unknown, string[]][]> = {
  commands: [
    [
      'write',
      { changes: { puts: ['p'], deletes: ['d'] }, unchanged: [{ key: 'u', revision: 0 }] },
      ['read u', 'write p', 'write d'],
    ],
    ['write', { changes: {}, exists: 'e', holding: { key: 'h', token: 0 } }, ['read h', 'read e']],
    ['write', { changes: { pushes: [item] } }, ['write quorate/queue/q/waiting/i']],
    ['put', ['p', 0], ['write p']],
    ['push', item, ['write quorate/queue/q/waiting/i']],
    ['delete-range', { key: 'a', end: 'b' }, ['write a b']],
    ['counter-add', add[1], ['read quorate/counter/c', 'write quorate/counter/c']],
    ['counter-set', ['quorate/counter/c', 1], ['write quorate/counter/c']],
    ['limit', ['quorate/limit/l', 1, 1, 1], ['read quorate/limit/l', 'write quorate/limit/l']],
    ['limit-reset', 'quorate/limit/l', ['write quorate/limit/l']],
    ['lock', ['a/l/k', '', '7', 1], ['read a/l/ a/l0', 'write a/l/k']],
    ['unlock', ['k', 1], ['write k']],
    [
      'publish',
      { topic: 't', retention: { count: 1, ageMs: 1, bytes: 1 } },
      ['write quorate/topic/t/ quorate/topic/t0'],
    ],
    ['topic-offset', 't', ['read quorate/topic/t/ quorate/topic/t0']],
    ['claim', { queue: 'q', lease: '7', by: '', max: 1, policy, isolation: 0 }, writeQueue],
    ['complete', held, writeQueue],
    ['fail', { ...held, policy, error: '' }, writeQueue],
    ['release', { ...held, delayMs: 0 }, writeQueue],
    ['progress', held, writeQueue],
    ['steps-running', { ...held, steps: [] }, writeQueue],
    ['extend', { ...held, durationMs: 1 }, writeQueue],
    ['queue-hook-trim', { queue: 'q', state: 'failed', calls: 'waiting' }, writeQueue],
    ['step', { ...held, step: { kind: 'step', name: '', occurrence: 0 } }, writeQueue],
    ['suspend', { ...held, pending: [] }, writeQueue],
    ['resume', { ...item, lingerMs: 1 }, writeQueue],
    ['send', { ...item, name: '', value: '' }, writeQueue],
    ['queue-configure', { queue: 'q', settings: {} }, writeQueue],
    ['retry', item, writeQueue],
    ['discard', item, writeQueue],
    ['cancel', item, writeQueue],
    ['purge', { queue: 'q', state: 'failed' }, writeQueue],
    ['queue-hook', { queue: 'q', state: 'failed' }, writeQueue],
    ['complete', { ...held, queue: 'q%!f' }, writeQueue],
    ['await', { queue: 'q', ids: [] }, [readQueue]],
    ['unawait', { queue: 'q', tickets: [] }, [readQueue]],
  ],
  queries: [
    ['get', 'k', ['read k']],
    ['counter-get', 'quorate/counter/c', ['read quorate/counter/c']],
    ['topic-read', { topic: 't', after: 0 }, ['read quorate/topic/t/ quorate/topic/t0']],
    ['queue-stats', 'q', [readQueue]],
    ['queue-ready', 'q', [readQueue]],
    ['queue-regular-ready', 'q', [readQueue]],
    ['queue-startable', 'q', [readQueue]],
    ['queue-finished', { queue: 'q', known: 0 }, [readQueue]],
    ['item', item, [readQueue]],
    ['items', { queue: 'q', state: 'failed', limit: 1 }, [readQueue]],
    ['outcomes', { queue: 'q', ids: [] }, [readQueue]],
    ['claim-status', held, [readQueue]],
    ['steps', held, [readQueue]],
  ],
};

for (const kind of ['commands', 'queries'] as const) {
  it.each(access[kind])(
    'the store operation %s rejects malformed arguments, and checks the expected key permissions (%#)',
    async (name, args, checks) => {
      const t = member();
      vi.spyOn(t.machine.rules, 'enabled', 'get').mockReturnValue(true);
      t.machine.rules.checkRange = (identity, needs, { key, rangeEnd }) =>
        void t.seen.push(`${identity?.user} ${needs} ${latin1(key)} ${latin1(rangeEnd)}`.trim());
      const fields = typeof args === 'object' ? [...Object.keys(args!), 'unknown'] : [];
      const spoiled = Array.isArray(args)
        ? [args.slice(1), [...args, 1], ...args.map((_, at) => args.with(at, null))]
        : fields.map((field) => ({ ...args!, [field]: null }));
      for (const invalid of [null, 1, {}, ...spoiled])
        await rejects(t.call(name, invalid, kind), 'malformed-message', name);
      await rejects(
        t.call(name, args, kind === 'queries' ? 'commands' : 'queries'),
        'unknown-command',
        name,
      );
      await t
        .call(name, args, kind)
        .catch(({ code }) => expect(['lock-lost', 'lease-not-found']).toContain(code));
      expect(t.seen).toEqual(checks.map((check) => `u ${check}`));
    },
  );
}

it('lists only the queues that the caller may read', async () => {
  const t = member();
  await t.send('status');
  await t.send(
    'commands',
    t.batch(
      numbers(102).map((at) => ['queue-configure', { queue: `${100 + at}`, settings: {} }, 0]),
    ),
  );
  vi.spyOn(t.machine.rules, 'enabled', 'get').mockReturnValue(true);
  t.machine.rules.checkRange = (_, __, { key }) => {
    if (!latin1(key).includes('200')) throw new QuorateError('access-denied', 'denied');
  };
  expect([
    await t.call('queues', {}, 'queries'),
    await t.call('queues', { after: '200' }, 'queries'),
  ]).toEqual([['200'], []]);
});

it('rejects malformed messages', async () => {
  const t = member();
  for (const lease of ['0', '01', '1g', `8${'0'.repeat(15)}`, 1])
    await rejects(t.call('session', { lease, ttlSeconds: 2 }), 'malformed-message');
  for (const ttlSeconds of [1, 2.5, 1e10])
    await rejects(t.call('session', { lease: '1', ttlSeconds }), 'malformed-message');
  for (const name of ['', 'a/b', 'a\u0100a', 'x'.repeat(3_073)])
    await rejects(t.call('limit-reset', name), 'malformed-message');
  for (const changes of [
    1,
    { deletes: ['a', 'a\u0100a'] },
    { puts: ['a'], pushes: [item] },
    { pushes: [{ ...item, chosen: 1 }] },
  ])
    await rejects(t.call('write', { changes }), 'malformed-message');
  await rejects(t.call('write', { changes: { puts: ['quorate/limit/l'] } }), 'reserved-key');
  await rejects(t.call('unknown', null), 'unknown-command');
  for (const calls of [1, [add, null], [[1, 0, 0]], [['get', 'k', -1]], Array(1_001).fill(add)])
    await rejects(t.send('queries', { calls }), 'malformed-message');
  for (const calls of [[], [['get', 'k', 0]]])
    await rejects(t.send('poll', { calls }), 'malformed-message');
  await rejects(t.send('response'), 'malformed-message');
  await rejects(
    t.service.handle(encodeMessage(messageKinds.queries, '{'), {}),
    'malformed-message',
    'JSON',
  );
  expect(
    (await rejects(t.call('get', 'x'.repeat(100_000)), 'request-too-large')).details.bytesMax,
  ).toBe(100_000);
});

it('a retried batch gets its deduplicated result only if its calls and user are the same, and only for ten minutes', async () => {
  const t = member();
  await t.send('status');
  const [first, second] = [t.batch([add]), t.batch([add])];
  const sum = async (batch: object, user?: string) =>
    ((await t.send('commands', batch, user)).results?.[0] as unknown[] | undefined)?.[0];
  expect([await sum(first), await sum(second), await sum(second)]).toEqual([1, 2, 2]);
  expect([
    await sum(first),
    await sum(second, 'other'),
    await sum({ ...second, calls: [add, add] }),
  ]).toEqual(Array(3).fill(undefined));
  await t.pass(600_000);
  expect([await sum({ ...first, client: 'd' }), await sum(second)]).toEqual([3, 2]);
  await t.pass(1);
  const { changes } = t.machine.store.format!;
  expect([await sum({ ...t.batch([add]), client: 'e' }), await sum(second)]).toEqual([
    4,
    undefined,
  ]);
  expect(t.machine.store.format!.changes).toBeGreaterThan(changes);
});

it('slightly over the storage quota, writes that complete held work are still accepted; far over it, only deletes are', async () => {
  const t = member();
  const put = { changes: { puts: ['k'] }, holding: { key: 'absent', token: 0 }, completion: true };
  t.host.space = () => 1;
  await t.call('write', put);
  for (const field of ['holding', 'completion'])
    await rejects(t.call('write', { ...put, [field]: undefined }), 'no-space');
  await rejects(t.call('write', { changes: { pushes: [item] } }), 'no-space');
  t.host.space = () => 2;
  await rejects(t.call('write', put), 'no-space');
  await t.call('write', { changes: { deletes: ['k'] } });
  await t.call('session', { lease: 'a', ttlSeconds: 2 });
  await t.pass(2_000);
  await rejects(t.call('lock', ['l/k', '', 'a', 1]), 'lease-not-found');
});

it('native mode is enabled automatically for an empty store once all members support it, but needs finalize() if it has data', async () => {
  const fresh = member();
  fresh.host.supports = () => fresh.now() >= 1_600;
  await rejects(fresh.within(1_500, fresh.send('status')), 'no-leader');
  expect(await fresh.within(100, fresh.send('status'))).toMatchObject({
    mode: 'native',
    migrating: false,
  });
  const t = member();
  t.cluster.memory.apply(putRequest('quorate/counter/c', '1'));
  const checkAdmin = vi.spyOn(t.machine.rules, 'checkAdmin');
  const apply = (action: 'tick' | 'activate' | 'commands') =>
    t.host.propose({ type: 'store', action, nowMs: 0, space: 0, batch: new Uint8Array() }, {});
  await Promise.all([
    apply('tick'),
    apply('activate'),
    rejects(apply('commands'), 'native-store-required'),
  ]);
  expect(await t.send('status')).toMatchObject({ mode: 'finalizable' });
  for (const kind of ['commands', 'queries', 'poll'] as const)
    expect(await t.send(kind, { calls: [['queue-ready', 'q', 0]] })).toMatchObject({
      finalized: false,
    });
  expect(await t.send('finalize')).toMatchObject({ mode: 'native', migrating: true });
  await rejects(t.call('counter-get', 'quorate/counter/c', 'queries'), 'too-many-requests');
  await t.pass(5);
  expect([
    await t.call('counter-get', 'quorate/counter/c', 'queries'),
    checkAdmin.mock.calls.length,
  ]).toEqual([1, 1]);
});

it('only a leader with pending timers proposes log entries that advance the clock, and it retries a failed proposal', async () => {
  const t = member();
  const expireIn = (ttlMs: number) => t.call('write', { changes: { puts: [`${ttlMs}`], ttlMs } });
  for (const ttlMs of [1_500, 1]) await expireIn(ttlMs);
  await t.pass(5_000);
  t.host.isLeader = () => t.now() >= 6_000;
  await t.within(1_000, expireIn(10));
  vi.spyOn(t.host, 'propose').mockRejectedValueOnce(new Error('no quorum'));
  t.service.leadershipChanged();
  await t.pass(1_000);
  await expireIn(10);
  t.service.close();
  await t.pass(1_000);
  expect(t.ticks).toEqual([5, 1_005, 1_500, 6_250]);
});

it.each([
  [600_000, 6_000],
  [86_400_000, 60_000],
])(
  'with a pending timer of %i ms, the leader logs the current time after %i ms, so that a restart loses little elapsed time',
  async (ttlMs, tickMs) => {
    const t = member();
    await t.call('write', { changes: { puts: ['k'], ttlMs } });
    await t.pass(tickMs);
    expect(t.ticks).toEqual([tickMs]);
  },
);

it('ends long polls at their deadline, on a leader change and on close', async () => {
  const t = member();
  await t.send('status');
  const poll = (waitMs: number) =>
    t
      .send('poll', { calls: [['queue-ready', 'q', 0]], waitMs })
      .then(({ results }) => [t.now(), results]);
  const empty = [[null, 0, 0]];
  expect(await t.within(1_000, Promise.all([poll(10), poll(9_000)]))).toEqual([
    [10, empty],
    [1_000, empty],
  ]);
  const installing = vi.spyOn(t.machine, 'isComplete', 'get').mockReturnValue(false);
  expect((await rejects(t.send('commands', t.batch([add])), 'leader-changed')).maybeApplied).toBe(
    true,
  );
  installing.mockRestore();
  for (const end of ['leadershipChanged', 'close'] as const) {
    const waiting = poll(100);
    t.service[end]();
    await t.within(0, waiting);
  }
  expect((await rejects(poll(1), 'server-stopped')).maybeApplied).toBe(false);
  expect((await rejects(t.send('commands', t.batch([add])), 'server-stopped')).maybeApplied).toBe(
    true,
  );
});

it('fails with version-mismatch on a log entry or snapshot in another storage format version', async () => {
  const t = member();
  await t.send('status');
  const tick = {
    type: 'store',
    action: 'tick',
    nowMs: 0,
    space: 0,
    batch: Uint8Array.of(),
  } as const;
  const entry = encodeCommand(tick, undefined);
  const apply = () => t.machine.apply(entry, { index: 9, term: 1, timeMs: 0 });
  expect(apply()).toMatchObject({ ok: true });
  entry[1]! &= 15;
  await rejects(apply, 'version-mismatch', 'format 0');

  t.machine.store.records.set('#format', { nowMs: 0, changes: 0 });
  const chunks = Array.from({ [Symbol.iterator]: () => t.machine.snapshot() });
  const store = new LayeredStore(new MemoryOrderedStore(() => {}));
  const restore = new KvMachine(store).restore();
  for (const chunk of chunks) restore.chunk(chunk);
  await rejects(() => restore.finish(), 'version-mismatch');
  await rejects(() => new KvMachine(store), 'version-mismatch');
});

it('when a log entry of release 0.3 throws unexpectedly, only that command or timer fails, and the bug is logged', async () => {
  const t = member(featuresBefore('release-0.4'));
  await t.call('write', { changes: { puts: ['k'], ttlMs: 10 } });
  t.machine.store.records.delete('#ttl/k');
  t.machine.store.records.set('#queue/q', {});
  await t.pass(10);
  await rejects(t.call('write', { changes: { deletes: ['k'], pushes: [item] } }), 'peer-failed');
  expect(await t.call('write', { changes: {}, exists: 'k' })).toBe(true);
  expect(t.cluster.lines).toMatchObject(
    Array(2).fill({ text: expect.stringContaining('bug'), fields: { err: { name: 'TypeError' } } }),
  );
});

it("a timestamp in the log never sets the leader's cluster clock back, but does reset a follower's", async () => {
  const t = rig();
  const time = new ClusterClock(t.cluster.clock);
  for (const isLeader of [true, true, false]) {
    time.observe(500, isLeader);
    await t.pass(10);
    t.seen.push(time.nowMs);
  }
  expect(t.seen).toEqual([510, 520, 510]);
});

it('a tick that was planned before downtime was counted delays no later timer', async () => {
  const t = rig();
  await t.store.put('session', '', { ttlMs: 900_000 });
  const { service, machine } = t.cluster.memory;
  await service.resume(service.nowMs + 900_001);
  const revision = await t.store.put('code', '', { ttlMs: 1_000 });
  await t.pass(1_000);
  expect([machine.model.revision, machine.model.keyCount]).toEqual([revision + 1, 0]);
});
