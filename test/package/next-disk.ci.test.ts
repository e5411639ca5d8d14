/** What a replica makes of entries that a build or another process has left on its disk. */
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { head, idOf, slotOf } from '../../src/adapters/next/revalidation.ts';
import { revisionsPerRestore } from '../../src/member/backup/restore-bumps.ts';
import { revalidate } from '../../src/next.ts';
import { write } from '../../src/primitives/keys.ts';
import type { Store } from '../../src/store.ts';
import { failing, rig } from '../store/support/rig.ts';
import { modes } from '../store/support/virtual-cluster.ts';
import { NewProject, runMsMax } from './new-project.ts';
import { installedNext } from './next-app.ts';
import { nextReplica, nowMs, type ReplicaOptions } from './next-rig.ts';

const scratch = new NewProject();
const folders = { project: '', scratch: scratch.folder };
const max = { expire: 365 * 86_400 };
beforeAll(() => {
  folders.project = installedNext(scratch);
}, runMsMax);
afterAll(() => scratch.remove());

function fleet(mode: (typeof modes)[number] = 'native') {
  const base = rig(mode);
  const { cluster, pass } = base;
  function added(options: ReplicaOptions = {}, store = cluster.open()) {
    onTestFinished(() => cluster.crash(store));
    return nextReplica(folders, cluster, store, options);
  }
  /** Returns a function that starts a new replica of the build, and reads the build's page. */
  async function build() {
    await pass(10);
    const builtMs = cluster.clock.wallMs();
    await pass(10);
    return async () => {
      const replica = added({ builtMs });
      await replica.prerender('page');
      return replica.found('page');
    };
  }
  const put = (key: string, text: string) => {
    const values = [new Uint8Array(), new TextEncoder().encode(text)];
    return base.other.core.executor.run(write, { changes: { puts: [head, key] } }, {}, values);
  };
  const revalidateAsRelease9 = () => put(`${head}${slotOf(idOf('tag'))}`, `${idOf('tag')} 0`);
  return { ...base, added, build, revalidateAsRelease9 };
}

describe("the build's page", () => {
  test.each(modes)('is expired only by a later revalidation (%s)', async (mode) => {
    const { added, build } = fleet(mode);
    const [earlier, writer] = [await build(), added()];
    await writer.revalidate(['tag']);
    await writer.revalidate(['tag']);
    const later = await build();
    expect([await earlier(), await later()]).toEqual(['miss', 'fresh']);
  });

  test.each(modes)("is stale after 'max', unless an earlier one expired it (%s)", async (mode) => {
    const { added, build } = fleet(mode);
    const [first, writers] = [await build(), [added(), added()]];
    await writers[0]!.revalidate(['tag']);
    const second = await build();
    await Promise.all(writers.map((each) => each.revalidate(['tag'], max)));
    await writers[0]!.revalidate(['tag'], max);
    const third = await build();
    expect([await first(), await second(), await third()]).toEqual(['miss', 'stale', 'fresh']);
  });

  test("is expired by 0.9's revalidations only if it was built before the upgrade", async () => {
    const { added, build, revalidateAsRelease9 } = fleet();
    await revalidateAsRelease9();
    const older = await build();
    expect(await older()).toBe('miss');
    const newer = await build();
    expect([await older(), await newer()]).toEqual(['miss', 'fresh']);
    await revalidateAsRelease9();
    await added().revalidate(['tag'], max);
    const last = await build();
    expect([await newer(), await last()]).toEqual(['miss', 'fresh']);
  });

  test('is expired only by a later recovery', async () => {
    const { added, build, cluster, within } = fleet();
    const open = cluster.open.bind(cluster);
    // Every store then reports the revisions of a recovered cluster.
    vi.spyOn(cluster, 'open').mockImplementation(() => {
      const store = open();
      const { client, executor } = store.core;
      const raised = <Reply extends { revision: number }>(reply: Reply) => ({
        ...reply,
        revision: reply.revision + revisionsPerRestore,
      });
      const run = executor.run.bind(executor);
      vi.spyOn(executor, 'run').mockImplementation(async (...args) => raised(await run(...args)));
      const call = client.backend.call.bind(client.backend) as (
        ...args: unknown[]
      ) => Promise<never>;
      vi.spyOn(client.backend, 'call').mockImplementation(async (name, request, ...rest) =>
        name === 'range'
          ? raised(await call(name, { ...Object(request), revision: 0 }, ...rest))
          : call(name, request, ...rest),
      );
      return store;
    });
    const older = await build();
    await within(249, added().refresh());
    const newer = await build();
    expect([await older(), await newer()]).toEqual(['miss', 'fresh']);
  });
});

test.each(['page', 'fetch'] as const)(
  'processes on one folder share a %s again after a revalidation, whatever their clocks say',
  async (kind) => {
    const { added, pass } = fleet();
    const a = added({ memoryBytes: 0, nowMs: () => nowMs() - 3_600_000 });
    const b = added({ memoryBytes: 0, disk: a.disk });
    await Promise.all([a.refresh(), b.refresh()]);
    await pass(1);
    const overtaken = await a.read(kind);
    await b.revalidate(['tag']);
    await overtaken.store();
    expect(await b.found(kind)).toBe('miss');
    await delay(2);
    await a.load(kind);
    expect([await b.found(kind), await added({ disk: a.disk }).found(kind)]).toEqual([
      'fresh',
      'fresh',
    ]);
    await a.revalidate(['tag']);
    expect(await b.found(kind)).toBe('miss');
  },
);

test.each(['page', 'fetch'] as const)(
  'a %s waits 10 s for the tags, and is then served and kept',
  async (kind) => {
    const { added, pass, cluster, within } = fleet();
    const a = added();
    await a.load(kind);
    await a.load('page', 'untagged', []);
    const opened = Promise.withResolvers<Store>();
    const starting = added({ disk: a.disk, open: () => opened.promise });
    expect(await starting.found('page', 'untagged', [])).toBe('fresh');
    await a.revalidate(['tag']);
    const waited = starting.refresh();
    await pass(9_900);
    expect(await Promise.race([waited, delay(5, 'waits')])).toBe('waits');
    await within(200, waited);
    const early = await starting.read(kind);
    expect(early.found).toBe('fresh');
    opened.resolve(cluster.open());
    await pass(1);
    await delay(2);
    await early.store();
    expect(await starting.found(kind)).toBe('miss');
  },
);

test("another store's revisions do not count", async () => {
  const [old, current] = [fleet(), fleet()];
  const writer = old.added();
  for (let round = 0; round < 5; round++) await writer.revalidate(['other']);
  await writer.load('page');
  await current.pass(1_000);
  await current.added().revalidate(['tag']);
  expect(await current.added({ disk: writer.disk }).found('page')).toBe('miss');
});

test('the handler throws in a build that was made without withQuorate()', () => {
  expect(fleet().added({ builtMs: null }).request).toThrow('needs withQuorate()');
});

test('without the wrapping, a revalidation still reaches every replica', async () => {
  const { added } = fleet();
  const [a, b] = [added({ wrapsNext: false }), added({ wrapsNext: false })];
  const { run } = a.next.workAsyncStorage;
  await Promise.all([a.load('page'), a.load('function')]);
  expect([await a.found('page'), await a.found('function')]).toEqual(['fresh', 'fresh']);
  await b.revalidate(['tag']);
  expect([await a.found('page'), await a.found('function')]).toEqual(['miss', 'miss']);
  expect(a.next.workAsyncStorage.run).toBe(run);
});

describe('revalidate()', () => {
  test.each([
    [{ tags: ['größe'] }, 'gr%C3%B6%C3%9Fe', 'miss'],
    [{ tags: ['tag'], staleMs: Infinity }, 'tag', 'stale'],
    [{ paths: ['/blog/'] }, '_N_T_/blog', 'miss'],
    [{ paths: ['/blog'] }, '_N_T_/shop', 'fresh'],
    [{ paths: ['/'] }, '_N_T_/index', 'miss'],
    [{ paths: [{ path: '/', type: 'layout' }] }, 'tag', 'miss'],
    [{ paths: [{ path: '/blog/[slug]', type: 'page' }] }, '_N_T_/blog/[slug]/page', 'miss'],
  ] as const)('with %j leaves a page with the tag %s as %s', async (options, tag, found) => {
    const { added, other } = fleet();
    const replica = added();
    await replica.load('page', 'key', [tag]);
    await revalidate(other, options);
    expect(await replica.found('page', 'key', [tag])).toBe(found);
  });

  test.each([true, false])(
    'works before and after its store serves, with readLeases %s',
    async (readLeases) => {
      const { added, cluster } = fleet();
      for (const isFirst of [true, false]) {
        const store = cluster.open();
        if (isFirst) await revalidate(store, { tags: ['tag'] });
        const replica = added({ readLeases }, store);
        await replica.load('page');
        expect(await replica.found('page')).toBe('fresh');
        await revalidate(store, { tags: ['tag'] });
        expect(await replica.found('page')).toBe('miss');
      }
    },
  );

  test('rejects if the store does', async () => {
    const { store, inject } = fleet();
    inject('write', failing('access-denied'));
    await expect(revalidate(store, { tags: ['tag'] })).rejects.toMatchObject({
      code: 'access-denied',
    });
  });
});
