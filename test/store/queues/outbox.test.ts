/** The outbox, on virtual time. Its recoveries are in outbox-recovery.ci.test.ts. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it, vi } from 'vitest';
import { revisionsPerRestore } from '../../../src/member/backup/restore-bumps.ts';
import type { Changes } from '../../../src/primitives/changes.ts';
import {
  json,
  type OutboxOptions,
  type OutboxQuery,
  type OutboxRowOptions,
  type QueueOptions,
  QuorateError,
  text,
} from '../../../src/store.ts';
import { OutboxTable } from '../support/outbox-table.ts';
import { fail, failing, forever, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

/** `store` relays, until a test lets `other` take over. Unless told otherwise, no id outlives its item. */
async function setUp(queueOptions: QueueOptions = {}, options: Partial<OutboxOptions> = {}) {
  const t = rig('native', { keepCompleted: { count: 0, ageMs: 0 }, ...queueOptions });
  const table = new OutboxTable();
  const read = vi.fn<OutboxOptions['read']>(table.statements.read);
  const remove = vi.fn<OutboxOptions['remove']>(table.statements.remove);
  const outbox = t.store.outbox('main', { read, remove, ...options });
  await t.pass(10);
  const row = (value: number | string, more?: OutboxRowOptions) => outbox.row(t.queue, value, more);
  return {
    ...t,
    table,
    read,
    remove,
    outbox,
    row,
    async add(values: (number | string)[], more?: OutboxRowOptions) {
      for (const value of values) table.insert(await row(value, more));
    },
    work: () => void t.remote.work((value) => void t.seen.push(value)),
    standBy: () => t.other.outbox('main', table.statements),
    waiting: async () => (await all(t.remote.list('waiting'))).map(({ value }) => value),
    errors: () => t.logged().map((fields) => String(Object(fields).err?.message)),
    receipts: () => all(t.other.entries({ prefix: 'quorate/outbox/main/receipt/' })),
  };
}

describe('a row', () => {
  it('becomes one item if it commits, and leaves nothing behind', async () => {
    const t = await setUp();
    const ids: string[] = [];
    void t.remote.work((_, { id }) => void ids.push(id));
    const row = await t.row('kept');
    t.table.insert(row, row);
    t.table.begin(await t.row('rolled back'));
    await t.pass(2_000);
    expect([ids, t.table.rows, (await t.receipts()).length]).toEqual([[row.id], [], 1]);
    await t.pass(13_000);
    expect([ids, await t.receipts(), t.logged()]).toEqual([[row.id], [], []]);
  });

  it("keeps its options and its queue's, and counts its delay from row()", async () => {
    const t = await setUp({ attempts: 2, retryMs: 1, tenants: { sizeMax: 7 } });
    const options = { id: 'a/ü', tenant: 'ä%', group: 'g', name: 'n', delayMs: 5_000 };
    const row = await t.row('é😀\0', options);
    expect(row.tenant).toBe('ä%');
    void t.remote.work((value, { id, tenant, group, name }) => {
      t.seen.push([value, id, tenant, group, name]);
      return fail();
    });
    await t.pass(3_000);
    t.table.insert(row);
    await t.pass(1_900);
    expect(t.seen).toEqual([]);
    await t.pass(700);
    expect(t.seen).toEqual(Array(2).fill(['é😀\0', 'a/ü', 'ä%', 'g', 'n']));
    expect((await t.remote.tenant('ä%').get()).limits).toEqual({ sizeMax: 7 });
  });

  it("brings its queue's options if its process never stores them, and replaces none", async () => {
    const t = await setUp();
    await t.other.queue('r', text, { tenants: { concurrency: 9 } }).push('x', { tenant: 'b' });
    const producer = t.cluster.open();
    const outbox = producer.outbox('main', t.table.statements);
    await t.pass(10);
    t.cluster.setConnected(producer, false);
    const queue = producer.queue('r', text, { tenants: { concurrency: 1, sizeMax: 2 } });
    for (const value of 'abcde') t.table.insert(await outbox.row(queue, value, { tenant: 'a' }));
    t.cluster.crash(producer);
    await t.pass(2_000);
    const { size, limits } = await t.other.queue('r').tenant('a').get();
    expect([size, limits]).toEqual([2, { concurrency: 9, sizeMax: 2 }]);
  });

  it("is pushed by a relay that may not store its queue's options", async () => {
    const t = await setUp();
    t.inject('queue-configure', failing('access-denied'));
    const producer = t.cluster.open();
    const outbox = producer.outbox('main', t.table.statements);
    t.table.insert(
      await t.within(100, outbox.row(producer.queue('q', json(), { concurrency: 1 }), 1)),
    );
    await t.pass(2_000);
    expect([t.sent('queue-configure'), await t.waiting(), t.logged()]).toEqual([1, [1], []]);
  });

  it('starts a workflow', async () => {
    const t = await setUp();
    const flow = t.store.workflow('w', json<number>());
    void flow.work((value, run) => run.step('double', () => value * 2));
    const row = await t.outbox.row(flow, 21);
    t.table.insert(row);
    await t.pass(1_000);
    expect(await t.within(100, flow.result(row.id))).toBe(42);
  });

  it('is rejected before the commit if it could never be pushed', async () => {
    const t = await setUp();
    await rejects(t.row(1, { id: 'a', ifExists: 'throw' as never }), 'invalid-config', 'ifExists');
    await rejects(t.row('x'.repeat(7_000_000)), 'request-too-large');
    await rejects(t.outbox.row({} as never, 1 as never), 'invalid-config', 'queue');
    await rejects(t.outbox.row(t.store.queue('r', text, { tenants: {} }), 'a'), 'invalid-config');
    await rejects(
      () => t.store.outbox('b', { read: () => [] } as never),
      'invalid-config',
      'remove',
    );
  });

  it('needs no quorum, also in a process that has never had one', async () => {
    const t = await setUp();
    t.cluster.setConnected(t.store, false);
    await t.add([1], { tenant: 'a' });
    const late = t.cluster.open();
    t.cluster.setConnected(late, false);
    const outbox = late.outbox('main', t.table.statements);
    t.table.insert(await t.within(1_000, outbox.row(late.queue('q'), 2, { tenant: 'a' })));
    await t.pass(30_000);
    t.cluster.setConnected(t.store, true);
    await t.pass(15_000);
    expect(await t.waiting()).toEqual([1, 2]);
  });

  it('is rejected on plain etcd', async () => {
    const t = rig('optimistic');
    const outbox = t.store.outbox('main', new OutboxTable().statements);
    await t.within(100, rejects(outbox.row(t.queue, 1), 'native-store-required', 'outbox'));
  });

  it('is rejected for an option above the level that its process last saw', async () => {
    const t = await setUp();
    const { cluster } = t.store.core.executor;
    const status = (await cluster.status({ signal: t.store.core.client.closed, timeoutMs: 100 }))!;
    const features = status.features!.filter((name) => name !== 'release-0.10');
    const asked = vi.spyOn(cluster, 'status').mockResolvedValue({ ...status, features });
    await cluster.check({ signal: t.store.core.client.closed, timeoutMs: 100 });
    await t.row(1, { group: 'g' });
    await rejects(
      t.row(1, { id: 'a', ifExists: 'replace', delayMaxMs: 1 }),
      'native-store-required',
    );
    await t.pass(4_000);
    asked.mockRestore();
    await rejects(t.row(1, { tenant: 'a' }), 'native-store-required', 'rollback window');
    await t.pass(10);
    await t.row(1, { tenant: 'a' });
  });
});

describe('the order', () => {
  it('includes a lower seq that commits last, and a seq that is reused', async () => {
    const t = await setUp();
    const commit = t.table.begin(await t.row('slow'));
    await t.add(['fast']);
    await t.pass(2_000);
    commit();
    await t.pass(2_000);
    t.table.nextSeq = 1;
    await t.add(['reused']);
    await t.pass(2_000);
    expect(await t.waiting()).toEqual(['fast', 'slow', 'reused']);
  });

  it('holds for a row that commits between two pages', async () => {
    const t = await setUp();
    const commit = t.table.begin(await t.row('first'));
    await t.add(numbers(1_100));
    const second = await t.row('second');
    t.read.mockImplementationOnce((query) => {
      const page = t.table.statements.read(query);
      commit();
      t.table.insert(second);
      return page;
    });
    await t.pass(3_000);
    const values = await t.waiting();
    expect(values.filter((value) => typeof value === 'string')).toEqual(['first', 'second']);
    expect(values.filter((value) => typeof value === 'number')).toEqual(numbers(1_100));
  });

  it('holds for rows that are too large for one write', async () => {
    const t = await setUp();
    t.work();
    await t.add(numbers(8).map((at) => `${at}`.repeat(900_000)));
    await t.pass(2_000);
    expect([t.seen.map((value) => String(value)[0]).join(''), t.logged()]).toEqual([
      '01234567',
      [],
    ]);
  });
});

describe('rows that wait', () => {
  it("a full tenant's are skipped at no cost, and follow in order", async () => {
    const t = await setUp({ tenants: { sizeMax: 3 } });
    await t.add(numbers(20), { tenant: 'full' });
    await t.add(['b'], { tenant: 'other' });
    await t.add(['c'], { tenant: null });
    await t.pass(15_000);
    expect([await t.waiting(), t.table.rows.length]).toEqual([[0, 1, 2, 'b', 'c'], 17]);
    expect(t.read.mock.lastCall![0].skip).toEqual(['full']);
    expect(await t.store.metrics()).toContain('quorate_outbox_full_tenants{outbox="main"} 1');
    const writes = t.sent('write');
    await t.pass(10_000);
    expect(t.sent('write')).toBe(writes);
    t.work();
    await t.pass(2_000);
    expect(t.seen.filter((value) => typeof value === 'number')).toEqual(numbers(20));
    expect([t.table.rows, t.logged()]).toEqual([[], []]);
  });

  it("a full tenant's cost one write each while it drains", async () => {
    const t = await setUp({ tenants: { sizeMax: 3, rateLimit: { points: 1, perMs: 200 } } });
    await t.add(numbers(600), { tenant: 'slow' });
    await t.pass(2_000);
    const writes = t.sent('write');
    t.work();
    await t.pass(4_000);
    expect(t.seen.slice(0, 15)).toEqual(numbers(15));
    expect(t.sent('write') - writes).toBeLessThanOrEqual(t.seen.length);
  });

  it('those of tenants that drain slowly do not hide a later row', async () => {
    const t = await setUp({ tenants: { sizeMax: 3, rateLimit: { points: 1, perMs: 50 } } });
    t.read.mockImplementation((query) => t.sleep(100).then(() => t.table.statements.read(query)));
    await t.add(numbers(600), { tenant: 'a' });
    await t.add(numbers(5_600), { tenant: 'b' });
    await t.add(['late'], { tenant: 'c' });
    t.work();
    await t.pass(5_000);
    expect(t.seen).toContain('late');
  });

  it.each([
    ['tenant', { tenant: 'a' }, { tenant: 'b' }],
    ['group', { group: 'a' }, { group: 'b' }],
  ])('one that is rejected holds back only its %s', async (_, same, different) => {
    const t = await setUp();
    await t.remote.push('foreign', { id: 'taken', tenant: 'z', keepCompleted: false });
    await t.add(['before'], same);
    await t.add(['bad'], { ...same, id: 'taken' });
    await t.add(numbers(600), same);
    await t.add(['beside'], different);
    await t.pass(20_000);
    expect(await t.waiting()).toEqual(['foreign', 'before', 'beside']);
    expect(t.errors()).toEqual([expect.stringContaining('another tenant')]);
    expect(await t.store.metrics()).toContain('quorate_outbox_blocked_rows{outbox="main"} 1');
    await t.remote.cancel('taken');
    await t.pass(7_000);
    expect(await t.waiting()).toEqual(['before', 'beside', 'bad', ...numbers(600)]);
  });

  it.each<[string, (body: string) => string]>([
    ['corrupt', (body) => body.slice(0, -5)],
    ['newer', (body) => body.replace('"format":1', '"format":2')],
    ['its own table', (body) => body.replace('"main"', '"other"')],
    ['another id', (body) => body.replace('"id":"', '"id":"x')],
  ])('an unreadable one (%s) stays until it is deleted', async (mention, change) => {
    const t = await setUp();
    const row = await t.row('bad', { tenant: 'a' });
    t.table.insert({ ...row, body: change(row.body) });
    await t.add(['behind'], { tenant: 'a' });
    await t.add(['beside']);
    await t.pass(8_000);
    expect([await t.waiting(), t.errors()]).toEqual([
      ['beside'],
      [expect.stringContaining(mention)],
    ]);
    t.table.statements.remove([row.id]);
    await t.pass(1_000);
    expect(await t.waiting()).toEqual(['beside', 'behind']);
  });

  it('one that was cut off still holds back its group', async () => {
    const t = await setUp();
    const row = await t.row('x'.repeat(1_000), { group: 'a' });
    t.table.insert({ ...row, body: row.body.slice(0, 500) });
    await t.add(['behind'], { group: 'a' });
    await t.add(['beside'], { group: 'b' });
    await t.pass(2_000);
    expect(await t.waiting()).toEqual(['beside']);
    expect(t.errors()).toEqual([expect.stringContaining('corrupt')]);
  });

  it('those of a queue that the relay may not push to cost few writes and one error', async () => {
    const t = await setUp();
    const { executor } = t.store.core;
    const run = executor.run.bind(executor);
    let denials = 0;
    const denying = vi.spyOn(executor, 'run').mockImplementation((rule, args, ...rest) => {
      const { pushes = [] } = Object(Object(args).changes) as Changes;
      if (!pushes.some(({ queue }) => queue === t.queue.name)) return run(rule, args, ...rest);
      denials++;
      return Promise.reject(new QuorateError('access-denied', 'permission denied'));
    });
    const allowed = t.store.queue('allowed', text);
    await t.add(numbers(600));
    await t.add([600], { tenant: 'a' });
    t.table.insert(await t.outbox.row(allowed, 'behind', { tenant: 'a' }));
    t.table.insert(await t.outbox.row(allowed, 'beside'));
    await t.pass(8_000);
    expect([await allowed.size(), t.errors()]).toEqual([1, ['permission denied']]);
    expect(denials).toBeLessThan(25);
    denying.mockRestore();
    await t.pass(7_000);
    expect([await allowed.size(), await t.waiting()]).toEqual([2, numbers(601)]);
  });

  it('all do while the store is full', async () => {
    const t = await setUp();
    await t.add([1]);
    await t.pass(100);
    t.cluster.setFull(true);
    await t.add([2]);
    await t.pass(30_000);
    expect(t.table.rows).toHaveLength(2);
    t.cluster.setFull(false);
    await t.pass(15_000);
    expect([await t.waiting(), t.table.rows]).toEqual([[1, 2], []]);
  });
});

describe('the relay', () => {
  it('reads at once after a wake() on any instance, and otherwise every pollMs', async () => {
    const t = await setUp({}, { pollMs: 60_000 });
    t.work();
    for (const [at, outbox] of [t.outbox, t.standBy()].entries()) {
      await t.add([at]);
      await t.pass(5_000);
      expect(t.seen).toHaveLength(at);
      outbox.wake();
      await t.pass(5);
      expect(t.seen).toHaveLength(at + 1);
      await t.pass(1_000);
    }
    await t.add([2]);
    await t.pass(60_000);
    expect(t.seen).toEqual([0, 1, 2]);
  });

  it('reads on while a flush is pending, and removes only what a flush has covered', async () => {
    const t = await setUp();
    const flush = Promise.withResolvers<boolean>();
    const { backend } = t.store.core.client;
    vi.spyOn(backend, 'flush').mockReturnValueOnce(flush.promise).mockImplementation(forever);
    for (const value of [1, 2]) {
      await t.add([value]);
      await t.pass(1_000);
    }
    expect([await t.waiting(), t.table.rows.length]).toEqual([[1, 2], 2]);
    flush.resolve(true);
    await t.pass(2_000);
    expect(t.table.rows.map(({ seq }) => seq)).toEqual([2]);
  });

  it('removes nothing after a flush of a store that was recovered meanwhile', async () => {
    const t = await setUp();
    const { client } = t.store.core;
    const range = client.range.bind(client);
    const recovered = vi.spyOn(client, 'range').mockImplementation(async (...args) => {
      const response = await range(...args);
      return { ...response, revision: response.revision + revisionsPerRestore };
    });
    await t.add([1]);
    await t.pass(3_000);
    expect([t.table.rows.length, t.errors()]).toEqual([1, [expect.stringContaining('recovered')]]);
    recovered.mockRestore();
    await t.pass(3_000);
    expect([await t.waiting(), t.table.rows]).toEqual([[1], []]);
  });

  it.each(['before', 'after'])('pushes once if it crashes %s a removal', async (when) => {
    const t = await setUp();
    t.work();
    t.standBy();
    t.remove.mockImplementation((ids) => {
      if (when === 'after') t.table.statements.remove(ids);
      t.cluster.crash(t.store);
      return forever();
    });
    await t.add([1, 2]);
    await t.pass(30_000);
    expect([t.seen, t.table.rows, await t.receipts()]).toEqual([[1, 2], [], []]);
  });

  it('pushes once if a reply is lost, or its write applies after the timeout', async () => {
    const t = await setUp();
    t.work();
    t.inject('write', losingReply);
    await t.add([1]);
    await t.pass(3_000);
    t.inject('write', (send) => t.sleep(10_500).then(send), 100);
    await t.add([2]);
    await t.pass(2_000);
    t.standBy();
    await t.pass(60_000);
    expect([t.seen, t.table.rows]).toEqual([[1, 2], []]);
  });

  it('pushes nothing that it read before it lost its lock', async () => {
    const t = await setUp();
    t.work();
    t.standBy();
    await t.add([1]);
    t.read.mockImplementationOnce((query) => {
      const page = t.table.statements.read(query);
      t.cluster.revokeLeases();
      return page;
    });
    await t.pass(30_000);
    expect([t.seen, t.table.rows]).toEqual([[1], []]);
  });

  it('reports a row that comes back, and never pushes it again', async () => {
    const t = await setUp({ tenants: { sizeMax: 1 } });
    t.remove.mockImplementation(() => {});
    await t.add([1], { tenant: 'a' });
    await t.pass(3_000);
    expect(t.errors()).toEqual([expect.stringContaining('came back')]);
    // Now `skip` hides it for longer than a receipt is kept.
    await t.add([2], { tenant: 'a' });
    await t.pass(30_000);
    t.work();
    await t.pass(30_000);
    t.standBy();
    await t.within(100, t.outbox.stop());
    await t.pass(3_000);
    expect([t.seen, t.table.rows]).toEqual([[1, 2], []]);
  });

  it.each(['read', 'remove'] as const)('makes way if its %s hangs', async (name) => {
    const t = await setUp({}, { timeoutMs: 500 });
    t.standBy();
    t[name].mockImplementation(forever);
    await t.add([1]);
    await t.pass(2_000);
    expect([await t.waiting(), t.table.rows]).toEqual([[1], []]);
    expect((t[name].mock.lastCall!.at(-1) as OutboxQuery).signal.aborted).toBe(true);
    expect(t.errors()).toEqual([expect.stringContaining('more than 500 ms')]);
  });

  it.each<[string, (rows: object[]) => unknown]>([
    ['a list', (rows) => ({ rows })],
    ['ordered by seq', (rows) => rows.toReversed()],
    ['column tenant', (rows) => rows.map((row) => ({ ...row, tenant: null }))],
  ])('reports a read() that breaks its contract (%s)', async (mention, change) => {
    const t = await setUp();
    t.read.mockImplementation((query) => change(t.table.statements.read(query)) as never);
    await t.add([1, 2]);
    await t.pass(3_000);
    expect([await t.waiting(), t.errors()]).toEqual([[], [expect.stringContaining(mention)]]);
    t.read.mockImplementation(t.table.statements.read);
    await t.pass(3_000);
    expect(await t.waiting()).toEqual([1, 2]);
  });

  it("runs outside its caller's async context, and stops at its signal", async () => {
    const t = rig();
    const transaction = new AsyncLocalStorage<string>();
    const stop = new AbortController();
    const read = () => {
      t.seen.push(transaction.getStore());
      return [];
    };
    transaction.run('open', () => t.store.outbox('o', { read, remove() {}, signal: stop.signal }));
    await t.pass(1_500);
    stop.abort();
    const reads = t.seen.length;
    await t.pass(5_000);
    expect([new Set(t.seen), t.seen.length]).toEqual([new Set([undefined]), reads]);
  });
});
