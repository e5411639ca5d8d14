/** The console's calls that search, page and change a store's items. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { allFeatures } from '../../src/base/features.ts';
import type { ItemPage, SearchSlice } from '../../src/console/queue-protocol.ts';
import { readsAtOnceMax } from '../../src/console/server.ts';
import { machine } from '../../src/index.ts';
import { cancelItem } from '../../src/primitives/queue/manage.ts';
import { ScheduleTable } from '../../src/store/stored-schedules/table.ts';
import { memoryStore } from '../../src/store.ts';
import { until } from '../processes/waiting.ts';
import { rig } from '../store/support/rig.ts';
import { call, failedQueue, mount } from './queue-fixtures.ts';

const earlierFeatures = new Set([...allFeatures].filter((name) => name !== 'release-0.10'));

async function open() {
  const store = memoryStore();
  onTestFinished(() => store.close());
  const url = await mount(store);
  const ask = (name: string, fields = {}) => call(url, name, { queue: 'q', ...fields });
  const page = async (state: string) =>
    (await ask('queue-items', { state })) as unknown as ItemPage;
  return { store, queue: store.queue('q'), ask, page };
}

describe.each(['active', 'not active'])('while the level of this release is %s', (level) => {
  async function opened() {
    const rig = await open();
    const { cluster } = rig.store.core.executor;
    const has = cluster.has.bind(cluster);
    if (level !== 'active')
      vi.spyOn(cluster, 'has').mockImplementation((name) => name !== 'item-stamps' && has(name));
    return rig;
  }

  test.each([
    ['retry', 'failed'],
    ['discard', 'failed'],
    ['cancel', 'delayed'],
    ['run-now', 'delayed'],
  ])('%s leaves another item with the same id alone', async (action, state) => {
    const { store, queue, ask, page } = await opened();
    const add = async () => {
      if (state === 'failed') await failedQueue(store, 'q', 1);
      else await queue.push(1, { id: 'id/0', delayMs: 3_600_000 });
      return { id: 'id/0', action, seen: (await page(state)).items[0]!.stamp };
    };
    const first = await add();
    await queue.cancel('id/0');
    await queue.discard('id/0');
    const second = await add();
    expect(await ask('change-item', first)).toMatchObject({ code: 'conflict' });
    expect(await ask('change-items', { action, items: [first] })).toEqual({ changed: 0 });
    expect(await ask('send-event', { ...first, name: 'e', value: '' })).toMatchObject({
      code: 'conflict',
    });
    expect(await queue.get('id/0')).toMatchObject({ state });
    expect(await ask('change-item', second)).toEqual({ changed: 1 });
    expect((await queue.get('id/0'))?.state).not.toBe(state);
  });

  test('an action on all items leaves those alone that came after the count', async () => {
    const { queue, ask, page } = await opened();
    await queue.pushMany(Array.from({ length: 150 }, (_, value) => ({ id: `a${value}`, value })));
    const { total, newest } = await page('waiting');
    await queue.cancel('a0');
    await queue.push(0, { id: 'later' });
    const fields = { action: 'cancel', state: 'waiting', total, newest };
    expect(await ask('change-items', fields)).toEqual({ changed: 149 });
    const cancelled = await page('cancelled');
    await queue.cancel('later');
    expect(await ask('purge-items', { state: 'cancelled', newest: cancelled.newest })).toEqual({
      changed: 150,
    });
    expect((await page('cancelled')).items).toMatchObject([{ id: 'later' }]);
  });
});

test('the rule itself checks the stamp, so an item that starts at the last moment is not cancelled', async () => {
  const { store, queue, page } = await open();
  await queue.push(1, { id: 'a' });
  const seen = (await page('waiting')).items[0]!.stamp;
  const started = Promise.withResolvers<void>();
  const ended = Promise.withResolvers<void>();
  void queue.work(() => {
    started.resolve();
    return ended.promise;
  });
  await started.promise;
  expect((await store.core.executor.run(cancelItem, { queue: 'q', id: 'a', seen })).value).toBe(
    false,
  );
  ended.resolve();
  await queue.result('a');
});

test('a search finds part of an id, name, payload or error, within a time, and continues after its limit', async () => {
  const { store, queue, ask } = await open();
  await failedQueue(store, 'q', 1);
  await queue.pushMany(Array.from({ length: 250 }, (_, value) => ({ id: `n${value}.`, value })));
  await queue.push({ path: 'C:\\Müller "A"' }, { id: 'x', name: 'Welcome (mail)' });
  const search = async (fields: object) => {
    const ids: string[] = [];
    let cursor: string | undefined;
    do {
      const slice = (await ask('search-items', {
        state: 'waiting',
        ...fields,
        cursor,
      })) as unknown as SearchSlice;
      ids.push(...slice.ids);
      cursor = slice.next;
    } while (cursor !== undefined);
    return ids;
  };
  expect(await search({ text: ' n0. ' })).toEqual(['n0.']);
  for (const text of ['welcome (', 'c:\\MÜLLER "a']) expect(await search({ text })).toEqual(['x']);
  expect(await search({ text: '"path": "C' })).toEqual(['x']);
  await ask('push-item', { queue: 'ascii', id: 'y', payload: btoa('"M\\u00fcller"') });
  expect(await search({ queue: 'ascii', text: 'müller' })).toEqual(['y']);
  expect(await search({ state: 'failed', text: 'out of stock' })).toEqual(['id/0']);
  expect(new Set(await search({ text: '.' })).size).toBe(250);
  const [before, after] = [Date.now() - 600_000, Date.now() + 600_000];
  expect(await search({ sinceMs: before, untilMs: after })).toHaveLength(251);
  expect([await search({ sinceMs: after }), await search({ untilMs: before })]).toEqual([[], []]);
});

test("Run now says why it cannot end a step's backoff before the release level", async () => {
  const { store, cluster, pass } = rig();
  cluster.memory.features = earlierFeatures;
  const url = await mount(store);
  const flow = store.workflow('q');
  const failing = () => Promise.reject(new Error('bad'));
  void flow.work((_, run) => run.step('s', failing, { attempts: 2, retryMs: 3_600_000 }));
  await flow.push(0, { id: 'a' });
  await pass(5_000);
  expect(await call(url, 'change-item', { queue: 'q', id: 'a', action: 'run-now' })).toEqual({
    code: 'native-store-required',
    message: expect.stringContaining("cannot use Run now in a step's backoff yet"),
  });
});

test('a thrown object is shown by its fields, without nested ones', async () => {
  const { queue, page } = await open();
  void queue.work(() => Promise.reject({ status: 429, headers: { cookie: 'secret' } }));
  await queue.result(await queue.push(0, { attempts: 1 })).catch(() => {});
  expect((await page('failed')).items[0]!.error).toBe('{ status: 429, headers: ... }');
});

test('the search of schedules ignores case and outer spaces, on every page', async () => {
  const { queue, ask } = await open();
  const ids = ['Ab', 'aB', 'ab'].flatMap((start) =>
    Array.from({ length: 15 }, (_, at) => `${start}${10 + at}`),
  );
  for (const id of [...ids, 'ac']) await queue.schedules.put(id, 1, { cron: '0 9 * * 1' });
  const found = [];
  let cursor: unknown;
  do {
    const { items, next, total } = await ask('queue-schedules', { prefix: 'AB ', cursor });
    expect(total).toBe(45);
    found.push(...(items as { id: string }[]).map(({ id }) => id));
    cursor = next;
  } while (cursor !== undefined);
  expect(found).toEqual(ids);
});

test('the search of tenants finds part of a name in any case, and offers an unused name last', async () => {
  const { queue, ask } = await open();
  for (const tenant of ['acme-eu', 'acme-eu', 'acme', 'globex']) await queue.push(0, { tenant });
  const found = async (text: string) =>
    ((await ask('queue-tenants', { text })).items as { name: string }[]).map(({ name }) => name);
  expect(await found('ACME')).toEqual(['acme-eu', 'acme']);
  expect(await found('acme')).toEqual(['acme', 'acme-eu']);
  expect(await found('initech')).toEqual(['initech']);
});

test('an edited or restored key expires when it would have', async () => {
  const { store, ask } = await open();
  const key = btoa('k');
  const first = await store.put('k', 'one', { ttlMs: 10_000 });
  await store.advance(4_000);
  const { revision } = await ask('put', { key, value: btoa('two'), modRevision: first });
  expect(await ask('put', { key, value: '', modRevision: first })).toMatchObject({
    now: { value: btoa('two'), modRevision: revision },
  });
  await ask('restore', { key, revision: first, modRevision: revision });
  await store.advance(5_900);
  expect(await store.get('k')).toBe('one');
  await store.advance(200);
  expect(await store.get('k')).toBeUndefined();
});

test.each([
  ['after', 0],
  ['during', 40],
])('a key is edited, and its deletion is found, %s the rollback window', async (when, lifetime) => {
  const { store, cluster } = rig();
  if (when === 'during') cluster.memory.features = earlierFeatures;
  const [url, key] = [await mount(store), btoa('k')];
  const writeOthers = (length: number) =>
    Promise.all(Array.from({ length }, (_, at) => store.put(`other/${at}`, '')));
  const first = await store.put('k', 'v', { ttlMs: 60_000 });
  await call(url, 'put', { key, value: '', modRevision: first });
  await writeOthers(lifetime);
  await store.delete('k');
  await writeOthers(20);
  expect((await call(url, 'history', { key })).changes).toMatchObject([
    { deleted: true, modRevision: first + lifetime + 2 },
    { deleted: false, modRevision: first + 1 },
    { deleted: false, modRevision: first },
  ]);
});

test('jobs and machines have pages', async () => {
  const { store, ask } = await open();
  const names = Array.from({ length: 51 }, (_, at) => `n${100 + at}`);
  for (const name of names) store.schedule(name, '0 0 1 1 *', () => {});
  const counter = machine({
    state: { count: 0 },
    commands: { add: (state) => void state.count++ },
  });
  for (const name of names.slice(30)) await (await store.machine(name, counter)).commands.add();
  await until('the jobs', async () => (await store.jobs()).length === 51);
  for (const [listing, total] of [
    ['jobs', 51],
    ['store-machines', 21],
  ] as const) {
    const { next: cursor } = await ask(listing);
    expect(await ask(listing, { cursor })).toMatchObject({ items: [{ name: 'n150' }], total });
  }
});

test('pausing a misspelt queue creates none, and a repeated push adds no second item', async () => {
  const { store, ask } = await open();
  expect(await ask('change-queue', { action: 'pause' })).toMatchObject({ code: 'invalid-name' });
  expect(await store.queues()).toEqual([]);
  const push = () => ask('push-item', { id: 'a', payload: btoa('1') });
  expect([await push(), await push()]).toMatchObject([{ id: 'a' }, { code: 'item-exists' }]);
});

test("reads that hang take only a few of a browser's connections, and hold up no action", async () => {
  const { store, ask } = await open();
  const { client } = store.core;
  const range = client.range.bind(client);
  const resumed = Promise.withResolvers<void>();
  const hanging = vi.spyOn(client, 'range').mockImplementation(async (...args) => {
    await resumed.promise;
    return range(...args);
  });
  const read = () => ask('key', { key: btoa('k') });
  const first = Array.from({ length: readsAtOnceMax }, read);
  await until('the reads to hang', () => hanging.mock.calls.length === readsAtOnceMax);
  expect(await read()).toMatchObject({ code: 'too-many-requests' });
  expect(await ask('put', { key: btoa('k'), value: '', modRevision: 0 })).toMatchObject({
    done: true,
  });
  resumed.resolve();
  await Promise.all(first);
  expect(await read()).toHaveProperty('state');
});

test('an event misses an item that is replaced at the last moment', async () => {
  const { store, queue, ask, page } = await open();
  await queue.push(1, { id: 'a' });
  const seen = (await page('waiting')).items[0]!.stamp;
  const { executor } = store.core;
  const run = executor.run.bind(executor);
  vi.spyOn(executor, 'run').mockImplementation(async (rule, ...rest) => {
    if (rule.name === 'send') {
      await queue.cancel('a');
      await queue.discard('a');
      await queue.push(2, { id: 'a' });
    }
    return run(rule, ...rest);
  });
  const event = { id: 'a', seen, name: 'approve', value: '' };
  expect(await ask('send-event', event)).toMatchObject({ code: 'conflict' });
  expect(await ask('queue-item', { id: 'a' })).toMatchObject({ events: { total: 0 } });
});

test.each(['pause', 'resume'])(
  '%s leaves a schedule that is replaced at the last moment',
  async (action) => {
    const { queue, ask } = await open();
    const put = (value: number) => queue.schedules.put('s', value, { everyMs: 3_600_000 });
    await put(1);
    if (action === 'resume') await queue.schedules.pause('s');
    const [{ stamp: seen }] = (await ask('queue-schedules')).items as [{ stamp: string }];
    const { update } = ScheduleTable.prototype;
    const late = vi.spyOn(ScheduleTable.prototype, 'update');
    onTestFinished(() => late.mockRestore());
    late.mockImplementationOnce(async function (this: ScheduleTable, ...args) {
      await put(2);
      return update.apply(this, args);
    });
    expect(await ask('change-schedule', { id: 's', action, seen })).toMatchObject({
      code: 'conflict',
    });
    expect(await queue.schedules.get('s')).toMatchObject({ value: 2, paused: action === 'resume' });
  },
);

test.each([
  ['queue', true],
  ['workflow', true],
  ['workflow', false],
] as const)(
  "a %s's slow step is named while it runs, if the level is active (%s)",
  async (kind, isActive) => {
    const { store, ask } = await open();
    const { executor } = store.core;
    const has = executor.cluster.has.bind(executor.cluster);
    vi.spyOn(executor.cluster, 'has').mockImplementation(
      (name) => (isActive || name !== 'running-steps') && has(name),
    );
    const commands = vi.spyOn(executor, 'run');
    const [packed, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const flow = kind === 'queue' ? store.queue('flow') : store.workflow('flow');
    let phase = '';
    void flow.work(async (_, run) => {
      await run.step('pack', () => {
        phase = 'packing';
        return packed.promise;
      });
      await run.step('ship', () => {});
      phase = 'shipped';
      await ended.promise;
    });
    await flow.push(0, { id: 'a' });
    const running = async () => (await ask('queue-item', { queue: 'flow', id: 'a' })).runningSteps;
    await until('the step', () => phase === 'packing');
    await store.advance(5_000);
    expect(await running()).toMatchObject({ items: isActive ? [{ name: 'pack' }] : [] });
    packed.resolve();
    await until('the next step', () => phase === 'shipped');
    await store.advance(5_000);
    expect(await running()).toMatchObject({ total: 0 });
    const notes = commands.mock.calls.filter(([{ name }]) => name === 'steps-running');
    expect(notes).toHaveLength(Number(isActive));
    ended.resolve();
    await flow.result('a');
  },
);
