/** `ifExists`, `runAt` and `attempts` of a push, and freeing ids with `discard()` and `purge()`. */

import { describe, expect, it } from 'vitest';
import { json, memoryStore } from '../../../src/store.ts';
import { fail, failing, items, losingReply, rejects, rig, whenAborted } from '../support/rig.ts';
import { all, VirtualCluster } from '../support/virtual-cluster.ts';

const replace = { id: 'a', ifExists: 'replace' } as const;
const unique = { id: 'a', ifExists: 'throw' } as const;

describe('ifExists', () => {
  it('"replace" debounces pushes, and callers awaiting the replaced item get the new item\'s result', async () => {
    const t = rig('native', { keepCompleted: { count: 0 } });
    void t.queue.work((value) => t.seen.push([value, t.now()]) && value);
    await t.queue.push(1, { ...replace, delayMs: 100, group: 'g' });
    const result = t.queue.result('a');
    await t.pass(50);
    await t.queue.push(2, { ...replace, delayMs: 100, priority: 1 });
    expect(await t.within(2_000, result)).toBe(2);
    await t.pass(0);
    expect([t.seen, t.records()]).toEqual([[[2, 150]], ['#queue/q', '#queues']]);
  });

  it.each(['completed', 'failed', 'cancelled'])(
    '"replace" runs the new payload if the item with that id has already ended as %s',
    async (state) => {
      const t = rig('native', { attempts: 1 });
      await t.queue.push(state, { id: 'a' });
      if (state === 'cancelled') await t.queue.cancel('a');
      void t.queue.work((value, run) => run.step('s', () => (value === 'failed' ? fail() : value)));
      await t.pass(1);
      await t.queue.push('new', replace);
      expect(await t.within(1, t.queue.result('a'))).toBe('new');
      expect(await t.queue.counts()).toMatchObject({ completed: 1, failed: 0, cancelled: 0 });
    },
  );

  it.each(['running', 'sleeping'])(
    '"replace" on a %s item queues only the latest replacement, to run after it',
    async (state) => {
      const t = rig();
      void t.queue.work(
        async (value, run) => {
          await (state === 'running' ? t.sleep(100) : run.sleep('nap', 100));
          t.seen.push([value, t.now()]);
          return value;
        },
        { concurrency: 5 },
      );
      await t.queue.push(1, replace);
      const results = [t.queue.result('a')];
      await t.pass(50);
      for (const value of [2, 3]) {
        await t.queue.push(value, { ...replace, delayMs: 70 });
        results.push(t.queue.result('a'));
        await t.pass(0);
      }
      expect(await t.within(1_000, Promise.all(results))).toEqual([1, 3, 3]);
      expect(t.seen).toEqual([
        [1, 100],
        [3, 220],
      ]);
    },
  );

  it('"replace" on a running item runs the new item when the running one fails, and drops the new item when the id is cancelled', async () => {
    const t = rig('native', { attempts: 1 });
    void t.queue.work((value) => t.seen.push(value) && t.sleep(100).then(fail));
    await t.queue.push(1, replace);
    await t.pass(50);
    await t.queue.push(2, replace);
    await t.pass(100);
    await t.queue.push(3, replace);
    const result = t.queue.result('a');
    await t.pass(0);
    await t.queue.cancel('a');
    await rejects(t.within(1_000, result), 'item-cancelled');
    expect(t.seen).toEqual([1, 2]);
  });

  it.each(['throws', 'hangs', 'postpones'])(
    '"replace" runs the new item in place of a retry when the old item\'s handler %s on every attempt',
    async (kind) => {
      const t = rig('native', { attempts: Infinity, visibilityMs: 200 });
      void t.queue.work(async (value, { signal, postpone }) => {
        if (value === 'new') return value;
        await (kind === 'hangs' ? whenAborted(signal) : t.sleep(100));
        return kind === 'throws' ? fail() : postpone(10);
      });
      await t.queue.push('old', replace);
      const results = [t.queue.result('a')];
      await t.pass(50);
      await t.queue.push('new', replace);
      results.push(t.queue.result('a'));
      expect(await t.within(200, Promise.all(results))).toEqual(['new', 'new']);
      expect(await t.queue.counts()).toMatchObject({ completed: 1, delayed: 0, failed: 0 });
    },
  );

  it('"replace" lets a handler reschedule its own id', async () => {
    const t = rig();
    await t.queue.push(1, replace);
    void t.queue.work((value, { writes }) => {
      if (t.seen.push(t.now()) < 3) writes.push(t.queue, value, { ...replace, delayMs: 100 });
    });
    await t.pass(1_000);
    expect(t.seen).toEqual([0, 100, 200]);
  });

  it("a cancelled item's handler is aborted with item-cancelled even if its id was pushed again", async () => {
    const t = rig();
    await t.queue.push(1, replace);
    void t.remote.work((_, { signal }) =>
      whenAborted(signal).catch(({ code }) => t.seen.push(code)),
    );
    await t.pass(1);
    await Promise.all([t.queue.cancel('a'), t.queue.push(2, replace)]);
    await t.pass(1);
    expect([t.seen, t.logged()]).toEqual([['item-cancelled'], []]);
  });

  it('"throw" rejects a duplicate id and applies nothing, but accepts a resend of the same push', async () => {
    const t = rig('native', { attempts: 1 });
    t.inject('push', losingReply);
    await t.within(1_000, t.queue.push(1, unique));
    await rejects(t.queue.push(2, unique), 'item-exists', '"a"', '"q"');
    await rejects(t.queue.pushMany([{ value: 2 }, { value: 3, ...unique }]), 'item-exists');
    const twice = [2, 3].map((value) => ({ value, ...unique, id: 'b' }));
    await rejects(t.queue.pushMany(twice), 'item-exists', '"b"');
    const write = t.store.transaction((txn) => [txn.put('k', ''), txn.push(t.queue, 2, unique)]);
    await rejects(write, 'item-exists');
    void t.queue.work((_, { writes }) => [writes.put('k', ''), writes.push(t.queue, 2, unique)]);
    await t.pass(1);
    expect(await all(t.queue.failed())).toMatchObject([{ value: 1, code: 'item-exists' }]);
    expect([await t.queue.size(), await t.store.get('k')]).toEqual([0, undefined]);
  });
});

it.each(['native', 'optimistic'] as const)(
  'an item starts at its runAt time in %s mode',
  async (mode) => {
    const t = rig(mode);
    const zeroMs = t.cluster.clock.wallMs();
    await t.queue.push('past', { runAt: new Date(0) });
    await t.queue.push('number', { runAt: zeroMs + 500 });
    await t.queue.push('delay', { runAt: zeroMs + 100, delayMs: 600 });
    void t.queue.work(async (value, { writes }) => {
      t.seen.push(`${value}@${t.now()}`);
      if (value !== 'past') return;
      writes.push(t.queue, 'written', { runAt: new Date(zeroMs + 400) });
      await t.sleep(300);
    });
    await t.pass(1_000);
    expect(t.seen).toEqual(['past@0', 'written@400', 'number@500', 'delay@600']);
  },
);

it.each(['push', 'writes'])(
  'an item starts at its runAt time even when the request that pushes it is slow (pushed through: %s)',
  async (kind) => {
    const t = rig();
    const runAt = t.cluster.clock.wallMs() + 5_000;
    void t.other.queue('later').work(() => t.seen.push(t.now()));
    const later = t.store.queue('later');
    if (kind === 'push') {
      t.inject('status', (send) => t.sleep(2_000).then(send));
      void later.push(1, { runAt });
    } else {
      t.inject('complete', () => t.sleep(2_000).then(failing('timeout')));
      await t.queue.push(1);
      void t.queue.work((_, { writes }) => writes.push(later, 1, { runAt }));
    }
    await t.pass(10_000);
    expect(t.seen).toEqual([expect.closeTo(5_000, -1)]);
  },
);

it("a push's `attempts` overrides the queue's, for errors and timeouts alike", async () => {
  const t = rig('native', { attempts: 2, retryMs: 1, visibilityMs: 10 });
  await t.queue.pushMany([{ value: 0, attempts: 1 }, { value: 0, attempts: 4 }, { value: 0 }]);
  await t.queue.push(1, { attempts: 3 });
  void t.queue.work((value, { signal }) => (value === 0 ? fail() : whenAborted(signal)));
  await t.pass(1_000);
  expect((await all(t.queue.failed())).map(({ attempts }) => attempts).sort()).toEqual([
    1, 2, 3, 4,
  ]);
  expect(t.cluster.lines.filter(({ text }) => text.includes('dead-lettered'))).toHaveLength(4);
});

it.each([{ runAt: new Date(Number.NaN) }, { runAt: 'soon' }, { attempts: 0 }, { ifExists: 'yes' }])(
  'pushMany() rejects the invalid item option %j',
  async (options) => {
    const given = [{ value: 1, ...(options as object) }];
    const [name = ''] = Object.keys(options);
    await rejects(memoryStore().queue('q').pushMany(given), 'invalid-config', name);
  },
);

it('discard() deletes any finished item, but no unfinished one', async () => {
  const t = rig();
  await t.queue.pushMany(['a', 'b'].map((id) => ({ value: id, id })));
  expect(await t.queue.discard('a')).toBe(false);
  await t.queue.cancel('a');
  void t.queue.work((value) => t.seen.push(value));
  await t.pass(1);
  for (const id of ['a', 'b']) {
    expect([await t.queue.discard(id), await t.queue.discard(id)]).toEqual([true, false]);
    await t.queue.push('again', { id });
  }
  await t.pass(1);
  expect(t.seen).toEqual(['b', 'again', 'again']);
});

describe('purge', () => {
  it('deletes the items of one state in batches, and spares items that arrive meanwhile', async () => {
    const t = rig();
    await t.queue.pushMany([...items(600), { value: -1, delayMs: 100 }]);
    t.inject('purge', (send) => send().then((reply) => t.remote.push('late').then(() => reply)));
    expect(await t.queue.purge('waiting')).toBe(600);
    expect(t.sent('purge')).toBe(3);
    expect(await t.queue.counts()).toMatchObject({ waiting: 1, delayed: 1, cancelled: 0 });
    expect(await t.queue.purge('delayed')).toBe(1);
    void t.queue.work((value) => t.seen.push(value));
    await t.pass(1_000);
    expect(t.seen).toEqual(['late']);
    expect([await t.queue.purge('completed'), await t.queue.purge('failed')]).toEqual([1, 0]);
  });

  it('deletes items in several requests when they are large', async () => {
    const t = rig();
    const large = t.store.queue('large', json());
    for (const _ of items(20)) await large.push('x'.repeat(500_000));
    expect(await large.purge('waiting')).toBe(20);
    expect(t.sent('purge')).toBeGreaterThan(1);
  });

  it('treats the unfinished items that it deletes as cancelled, and rejects the state "running" and unknown options', async () => {
    const t = rig();
    const id = await t.queue.push(1);
    void t.queue.work((_, run) => run.waitFor('never'), {
      onCancelled: ({ id }) => t.seen.push(id),
    });
    const result = t.queue.result(id);
    await t.pass(100);
    await rejects(t.queue.purge('running' as never), 'invalid-config', 'state');
    await rejects(t.queue.purge('sleeping', { newerThanMs: 1 } as never), 'invalid-config');
    expect(await t.queue.purge('sleeping')).toBe(1);
    await rejects(t.within(1, result), 'item-cancelled');
    expect([t.seen, await t.queue.get(id)]).toEqual([[id], undefined]);
  });
});

it('push() treats the ids 42 and "42" as the same item', async () => {
  const queue = new VirtualCluster('native').open().queue('q');
  for (const id of ['42', '"42"']) expect(await queue.push(1, { id: JSON.parse(id) })).toBe('42');
  expect(await queue.size()).toBe(1);
});
