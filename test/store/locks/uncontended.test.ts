/**
 * An uncontended lock gets its key only after a delay. Only a watcher may be able to notice that.
 */
import { expect, it, vi } from 'vitest';
import { latin1 } from '../../../src/base/latin1.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { encodeCommand } from '../../../src/kv/command.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import {
  compareOf,
  deleteRequest,
  putRequest,
  rangeRequest,
  txnRequest,
} from '../../../src/mvcc/make-request.ts';
import { toBytes } from '../../../src/primitives/byte-string.ts';
import { deleteRange, write } from '../../../src/primitives/keys.ts';
import { holdersMax } from '../../../src/primitives/native/fast-locks.ts';
import { lockRangesOf } from '../../../src/primitives/native/lock-access.ts';
import { indexedKeysMax } from '../../../src/primitives/native/lock-index.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import type { Held, Store } from '../../../src/store.ts';
import { forever, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const prefix = 'quorate/lock/';
const tryLock = (store: Store, name = 'l') => store.lock(name, () => 'free', { waitMs: 0 });
const hold = (store: Store, name = 'l') =>
  new Promise<Held>(
    (resolve) => void store.lock(name, (held) => Promise.resolve(resolve(held)).then(forever)),
  );
const createdAt = (key: string, createRevision: number) =>
  compareOf(key, 'equal', { target: 'create', createRevision });

async function locks() {
  const t = rig();
  // The first call switches the store to native commands.
  await t.store.get('k');
  const { memory } = t.cluster;
  const { machine } = memory;
  return {
    ...t,
    memory,
    machine,
    etcd: new MemoryBackend(memory, 9),
    keys: () => machine.model.range(rangeRequest(prefix, { prefix: true })).kvs,
  };
}

it('a briefly held lock never writes a key, but each acquisition gets a higher fencing token', async () => {
  const t = await locks();
  const before = await t.store.put('k', '');
  const tokens = [];
  for (const store of [t.store, t.other, t.store])
    tokens.push(await store.lock('l', ({ fencingToken }) => fencingToken));
  expect(tokens).toEqual([before + 1, before + 2, before + 3]);
  expect([t.machine.model.hasTraceOf(toBytes(prefix)), t.memory.hub.revision]).toEqual([
    false,
    before + 3,
  ]);
  expect([t.sent('range'), t.machine.store.nextTimerMs]).toEqual([0, undefined]);
});

it("writes with `holding` are checked against the fencing token both before and after the lock's key is lazily created", async () => {
  const t = await locks();
  for (const holdMs of [0, 100]) {
    const stale = await t.within(
      holdMs,
      t.store.lock('l', async (holding) => {
        await t.sleep(holdMs);
        expect(t.keys()).toHaveLength(holdMs / 100);
        await t.other.put('k', '', { holding: { ...holding } });
        const { key, fencingToken } = holding;
        for (const wrong of [
          { key, fencingToken: fencingToken + 1 },
          { key: `${key}0`, fencingToken },
        ])
          await rejects(t.other.put('k', '', { holding: wrong }), 'lock-lost');
        return holding;
      }),
    );
    await rejects(t.store.put('k', '', { holding: stale }), 'lock-lost');
  }
});

it('a lock held for 100 ms gets a key that watchers see, with the fencing token as its create revision', async () => {
  const t = await locks();
  void (async () => {
    for await (const change of t.other.watch({ prefix })) t.seen.push({ ...change, at: t.now() });
  })().catch(() => {});
  await tryLock(t.store, 'brief');
  const first = await hold(t.store, 'a');
  await t.pass(30);
  const second = await hold(t.store, 'b');
  await t.pass(200);
  expect(t.seen).toMatchObject([
    { type: 'put', key: first.key, value: 'i1', createRevision: first.fencingToken, at: 100 },
    { key: second.key, createRevision: second.fencingToken, at: 130 },
  ]);
});

it("lazily creates a held lock's key when a read covers that key, and not the keys of other locks", async () => {
  const t = await locks();
  const [c, b, a] = [await hold(t.store, 'c'), await hold(t.other, 'b'), await hold(t.other, 'a')];
  expect(t.machine.leaseKeys(1n).map((key) => latin1(key))).toEqual([c.key]);
  await t.etcd.call('range', rangeRequest('a', { end: `${prefix}a/` }));
  expect(t.keys()).toEqual([]);
  expect(await t.store.entry(a.key)).toMatchObject({ value: 'i2', createRevision: a.fencingToken });
  expect(t.keys()).toHaveLength(1);
  const entries = await all(t.store.entries({ prefix }));
  expect(entries.map(({ createRevision }) => createRevision)).toEqual(
    [a, b, c].map(({ fencingToken }) => fencingToken),
  );
  expect(await t.store.get((await hold(t.store, 'd')).key)).toBe('i1');
});

it("a lock's lazily created key supports repeatable reads, revision comparisons and delete events", async () => {
  const t = await locks();
  const request = rangeRequest(prefix, { prefix: true });
  const { kvs, revision } = await t.store.lock('l', async ({ key }) => {
    const listed = await t.etcd.call('range', request);
    const { modRevision } = listed.kvs[0]!;
    const unchanged = compareOf(key, 'equal', { target: 'mod', modRevision });
    expect(
      await t.etcd.call('transact', txnRequest([unchanged], [putRequest('k', '')])),
    ).toMatchObject({
      succeeded: true,
    });
    return listed;
  });
  expect((await t.etcd.call('range', { ...request, revision })).kvs).toEqual(kvs);
  const { value } = await t.within(0, t.other.watch({ prefix, after: revision }).next());
  expect(value).toMatchObject({ type: 'delete', key: latin1(kvs[0]!.key) });
});

it('etcd clients wait behind the holder of a lock, and later lock() calls wait behind them', async () => {
  const t = await locks();
  const held = await hold(t.store);
  const own = `${prefix}l/etcd`;
  const oldest = {
    ...rangeRequest(`${prefix}l/`, { prefix: true }),
    sortTarget: 'create',
  } as const;
  const { responses } = await t.etcd.call(
    'transact',
    txnRequest([], [putRequest(own, ''), oldest]),
  );
  expect(responses[1]).toMatchObject({
    kvs: [{ createRevision: held.fencingToken, lease: 1n, version: 1 }, { key: toBytes(own) }],
  });
  t.memory.revoke(1n);
  await rejects(t.within(0, tryLock(t.other)), 'lock-taken');
  t.memory.apply(deleteRequest(own));
  const { revision } = t.machine.model;
  await tryLock(t.other);
  expect(t.machine.model.revision).toBe(revision + 1);
});

it("an etcd transaction can compare a lock key's create revision with the fencing token", async () => {
  const t = await locks();
  const { key, fencingToken } = await hold(t.store);
  const compare = createdAt(key, fencingToken);
  await t.etcd.call('transact', txnRequest([createdAt('other', 0)], []));
  expect(t.keys()).toEqual([]);
  expect(await t.etcd.call('transact', txnRequest([compare], []))).toMatchObject({
    succeeded: true,
  });
});

it.each(['its key', 'all keys', 'its key natively', 'a range natively', 'its lease'])(
  'a lock holder gets lock-lost when another client deletes %s',
  async (what) => {
    const t = await locks();
    const { executor } = t.other.core;
    const remove = ({ key }: Held): unknown => {
      if (what === 'its lease') return t.memory.revoke(1n);
      if (what === 'its key') return t.memory.apply(deleteRequest(key));
      if (what === 'all keys') return t.memory.apply(deleteRequest('\0', { end: '\0' }));
      return what === 'a range natively'
        ? executor.run(deleteRange, { key: 'a', end: 'z' })
        : executor.run(write, { changes: { deletes: [key] } });
    };
    await rejects(t.store.lock('l', remove), 'lock-lost');
    expect([await tryLock(t.other), t.keys()]).toEqual(['free', []]);
  },
);

it('ends only the locks of the lease that was revoked', async () => {
  const t = await locks();
  await hold(t.store, 'a');
  await hold(t.other, 'b');
  t.memory.revoke(1n);
  const third = t.cluster.open();
  await tryLock(third, 'a');
  await rejects(t.within(0, tryLock(third, 'b')), 'lock-taken');
});

it('a lock is granted once despite a lost response, and a semaphore admits only `permits` holders', async () => {
  const t = await locks();
  t.inject('lock', losingReply);
  await t.within(
    50,
    t.store.lock('l', () => {}),
  );
  expect(t.machine.model.revision).toBe(2);
  for (const at of numbers(3))
    void t.store.lock('l', () => t.sleep(t.seen.push(at)), { permits: 2 });
  await t.pass(0);
  expect(t.seen).toEqual([0, 1]);
});

it("a lock's key is created at once, not lazily, if its name is long or too many held locks have no key yet", async () => {
  const t = await locks();
  await hold(t.store, 'x'.repeat(600));
  expect(t.keys()).toHaveLength(1);
  await Promise.all(numbers(holdersMax + 2).map((at) => hold(t.store, `${at}`)));
  expect(t.keys()).toHaveLength(3);
});

it('keeps a held lock through a snapshot and restore', async () => {
  const t = await locks();
  const held = await hold(t.store);
  const chunks = Array.from({ [Symbol.iterator]: () => t.machine.snapshot() });
  const restore = t.machine.restore();
  for (const chunk of chunks) restore.chunk(chunk);
  restore.finish();
  await t.store.put('k', '', { holding: held });
  await rejects(t.within(0, tryLock(t.other)), 'lock-taken');
});

it('the check for whether a lock has keys uses an in-memory index, and scans the store only once that index is full', async () => {
  const t = await locks();
  t.memory.apply(putRequest(`${prefix}taken/a/b`, ''));
  const { index } = t.machine.store.locks;
  const scan = vi.spyOn(t.machine.model, 'keys');
  const answers = () => ['taken', 'free', '7'].map((name) => index.hasKeys(`${prefix}${name}/`));
  expect([answers(), scan.mock.calls.length]).toEqual([[true, false, false], 0]);
  for (let at = 0; at <= indexedKeysMax; at += 100) {
    const puts = numbers(100).map((each) => putRequest(`${prefix}${at + each}/k`, ''));
    t.memory.apply(txnRequest([], puts));
  }
  expect([answers(), scan.mock.calls.length]).toEqual([[true, false, true], 3]);
});

it('locks beyond the fast path are granted without a scan or a watch', async () => {
  const t = await locks();
  const scan = vi.spyOn(t.machine.model, 'keys');
  await Promise.all(numbers(holdersMax + 50).map((at) => hold(t.store, `l${at}`)));
  expect(t.keys()).toHaveLength(50);
  expect([scan.mock.calls.length, t.sent('range')]).toEqual([0, 0]);
  await rejects(t.within(0, tryLock(t.other, `l${holdersMax}`)), 'lock-taken');
});

it('replicas reach the same state whether or not they precompute a large range deletion', async () => {
  const t = rig();
  const { machine } = t.cluster.memory;
  const store = new LayeredStore(new MemoryOrderedStore(() => {}));
  const replica = new KvMachine(store, { kept: true });
  const apply = machine.apply.bind(machine);
  let steps = 0;
  machine.apply = (bytes, context) => {
    while (replica.workAhead(bytes, context)) steps++;
    replica.apply(bytes, context);
    return apply(bytes, context);
  };
  await Promise.all(numbers(4_000).map((at) => t.store.put(`k${at}`, '')));
  await hold(t.store);
  const everything = encodeCommand(deleteRequest('\0', { end: '\0' }), undefined);
  machine.apply(everything, { index: 1e6, term: 1, timeMs: 0 });
  await tryLock(t.other);
  expect(steps).toBeGreaterThan(0);
  expect([replica.hash(), replica.model.revision]).toEqual([
    machine.hash(),
    machine.model.revision,
  ]);
});

it('the index of lock keys agrees with a scan after random lock calls and direct writes', async () => {
  const t = await locks();
  const random = new SeededRandom(1);
  const names = ['a', 'b', 'c'];
  const stores = [t.store, t.other];
  for (let step = 0; step < 400; step++) {
    const name = names[random.below(3)]!;
    const key = `${prefix}${name}/x${random.below(2)}`;
    const choice = random.below(20);
    if (choice < 2) t.memory.apply(putRequest(key, ''));
    else if (choice < 6) t.memory.apply(deleteRequest(key));
    else if (choice === 6) t.cluster.revokeLeases();
    else {
      const work = () => t.sleep(random.below(150));
      stores[choice % 2]!.lock(name, work, { waitMs: 60 }).catch(() => {});
    }
    await t.pass(random.below(50));
    const { locks } = t.machine.store;
    for (const lock of names.map((each) => `${prefix}${each}/`)) {
      const count = t.keys().filter((kv) => latin1(kv.key).startsWith(lock)).length;
      const hasKeys = count > 0;
      expect([locks.index.hasKeys(lock), locks.index.keyCount(lock)]).toEqual([hasKeys, count]);
      expect(hasKeys && locks.holderOf(lock) !== undefined).toBe(false);
    }
  }
});

it.each([
  [putRequest('quorate/lock/', ''), true],
  [putRequest('quorate/lock', ''), false],
  [putRequest('quorate/lock0', ''), false],
  [deleteRequest('a', { end: 'quorate/lock/' }), false],
  [deleteRequest('a', { end: 'quorate/lock/a' }), true],
  [rangeRequest('quorate/lock0', { end: '\0' }), false],
  [rangeRequest('quorate/lock/z', { end: '\0' }), true],
  [txnRequest([], [], [txnRequest([], [rangeRequest('quorate/lock/a')])]), true],
  [txnRequest([createdAt('a', 0)], [rangeRequest('z')]), false],
])('detects whether an etcd request touches the key range of locks (%#)', (request, expected) => {
  expect(lockRangesOf(request).length > 0).toBe(expected);
});
