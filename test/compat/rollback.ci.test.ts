import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import type { Store } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { type Build, platform } from './deploy-platform.ts';
import { StoreLoad } from './store-load.ts';
import { access } from './write-cluster.mjs';

const { secret } = access;
const windowMs = 3 * 86_400_000;

const deploys = sized({ short: [3], full: [1, 3, 6, 10] }).flatMap((size) =>
  (['0.8', '0.9'] as const).flatMap((level) => [
    [size, level, 'by rolling deploy'] as const,
    [size, level, 'from zero'] as const,
  ]),
);

test.for(deploys)(
  '%i replicas under load at level %s upgrade, roll back and upgrade %s',
  async ([size, level, how], context) => {
    const { open, deadline, status } = await platform(context);
    if (level === '0.8') await (await open('older')).close();
    const load = new StoreLoad();
    let started = 0;
    const start = (count: number, build: Build) =>
      Promise.all(
        Array.from({ length: count }, async () => {
          const store = await open(build);
          load.work(store);
          return { store, run: load.run(store, `g${++started}`) };
        }),
      );
    const replicas = await start(size, 'old');
    const stop = async (count: number) => {
      const stopping = replicas.splice(0, count);
      await Promise.all(stopping.map(({ run }) => run.stop()));
      await Promise.all(stopping.map(({ store }) => store.close()));
    };
    const deadlines: number[] = [];
    for (const build of ['new', 'old', 'new'] as const) {
      if (how === 'from zero') {
        await stop(size);
        replicas.push(...(await start(size, build)));
      }
      for (let left = how === 'from zero' ? 0 : size; left > 0;) {
        // Kubernetes' default surge.
        const count = Math.min(left, Math.ceil(size / 4));
        replicas.push(...(await start(count, build)));
        await stop(count);
        left -= count;
      }
      await replicas[0]!.store.finalize();
      await Promise.all(replicas.map(({ run }) => run.more(2)));
      if (build === 'new') deadlines.push(await deadline());
      expect((await status())?.release).toBe(level);
    }
    // At level 0.8, the deadline is that of the window of 0.9, which these deploys leave open.
    if (level === '0.8') expect(deadlines[1]).toBe(deadlines[0]);
    else expect(deadlines[1]).toBeGreaterThan(deadlines[0]!);
    await Promise.all(replicas.map(({ run }) => run.stop()));
    await load.audit(replicas[0]!.store);
  },
);

/** Each payment is postponed until `pays`, so every build reports its key. */
function workOnPayments(store: Store, keys: Set<string>, pays: boolean) {
  const [flow, jobs] = [store.workflow<string>('flow'), store.queue('jobs')];
  void jobs.work((_, { id, postpone }) => void (keys.add(id) && !pays && postpone(100)));
  void flow.work(
    async (kind, run) => {
      const pay = () =>
        run.step('pay', ({ id, postpone }) => void (keys.add(id) && !pays && postpone(100)));
      if (kind === 'map')
        return run.map('m', ['x', 'y'], (who) =>
          who === 'x' ? pay() : run.invoke('c', flow, 'child'),
        );
      if (kind === 'loop') return run.continueAsNew('continued');
      // These ids are derived anew by each build, because the step commits only in the end.
      if (kind === 'pushes')
        return run.step('push', ({ writes, postpone }) => {
          for (const at of [0, 1]) keys.add(writes.push(jobs, at));
          if (!pays) postpone(100);
        });
      if (kind === 'inbox') await run.waitFor('e');
      return pay();
    },
    { concurrency: 8 },
  );
  return { flow, jobs };
}

test('runs and items of 0.7 keep their keys through an upgrade, a rollback to 0.9 and the end of the window', async (context) => {
  const { open } = await platform(context);
  const ids = ['plain', 'map', 'loop', 'pushes', 'inbox'];
  const stages: [Build, object][] = [
    ['oldest', {}],
    ['new', {}],
    ['old', {}],
    ['new', { rollbackWindowMs: 0 }],
  ];
  const seen: string[][] = [];
  for (const [at, [build, cluster]] of stages.entries()) {
    const isLast = at === stages.length - 1;
    const keys = new Set<string>();
    const store = await open(build, cluster);
    const { flow, jobs } = workOnPayments(store, keys, isLast);
    if (at === 0)
      await store.transaction((tx) => {
        for (const id of ids)
          tx.push(flow, id, { id, ...(id === 'inbox' && { ifExists: 'replace-finished' }) });
        tx.send(flow, 'inbox', 'e');
        tx.push(jobs, null);
      });
    await until('every payment', () => keys.size >= 8);
    if (isLast)
      await until(
        'the end of all work',
        async () => (await flow.size()) + (await jobs.size()) === 0,
      );
    if (isLast) expect((await flow.counts()).completed).toBe(ids.length + 1);
    await store.close();
    seen.push([...keys].sort());
  }
  expect(seen).toEqual(stages.map(() => seen[0]));
});

test('the deadline survives new replicas and a restore, and then ends the window', async (context) => {
  const { open, deadline, status, bucket, cli } = await platform(context);
  await (await open('old')).close();
  const beforeMs = Date.now();
  const first = await open('new');
  const untilMs = await deadline();
  const sinceMs = untilMs - windowMs;
  expect(sinceMs).toBeGreaterThanOrEqual(beforeMs);
  expect(sinceMs).toBeLessThanOrEqual(Date.now());
  await first.close();
  await restoreCluster({ bucket, secret, force: true });
  const second = await open('new');
  const printed = await cli('new', 'status');
  expect(printed).toMatch(/^NAME.* ADDRESS +HOST +PID +DIRECTORY$/m);
  expect(printed).toContain(`0.9; a rollback is possible until ${new Date(untilMs).toISOString()}`);
  await second.close();
  await open('new', { rollbackWindowMs: Date.now() - sinceMs + 1_000 });
  await until('the end of the window', async () => (await status())?.release === '0.10');
  expect(await status()).not.toHaveProperty('rollback');
});

test('without a bucket, a deadline survives restarts and upgrades, and starts anew after a rollback', async (context) => {
  const { open, deadline, status, folder } = await platform(context);
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const dataDir = path.join(folder, 'volume');
  mkdirSync(path.join(dataDir, 'cluster'), { recursive: true });
  writeFileSync(path.join(dataDir, 'cluster/bootstrap'), '');
  let starts = 0;
  const run = async (build: Build, cluster: object = {}) => {
    const store = await open(
      build,
      { bucket: undefined, dns: listen, ...cluster },
      { dataDir, listen },
    );
    expect(await store.counter('starts').add()).toBe(++starts);
    const hasWindow = build !== 'older' && (await status(listen))?.rollback !== undefined;
    const untilMs = hasWindow ? await deadline(listen) : undefined;
    await store.close();
    return untilMs;
  };
  await run('older');
  const first = await run('old');
  expect(first).toBeDefined();
  expect(await run('new')).toBe(first);
  const rolledBackMs = Date.now();
  expect(await run('old', { rollbackWindowMs: 0 })).toBeUndefined();
  const second = await run('new');
  expect(second).toBeGreaterThanOrEqual(rolledBackMs + windowMs);
  expect(await run('new')).toBe(second);
});

test('an open window survives the next upgrade, and ends by itself at its own deadline', async (context) => {
  const { open, deadline, status, backdate } = await platform(context);
  await (await open('older')).close();
  let replica = await open('old');
  const untilMs = await deadline();
  let deploys = 0;
  let deployedMs = 0;
  for (const build of ['new', 'old', 'new'] as const) {
    const next = await open(build);
    expect(await deadline()).toBe(untilMs);
    deployedMs = Date.now();
    await replica.close();
    replica = next;
    expect(await replica.counter('deploys').add()).toBe(++deploys);
    expect(await deadline()).toBe(untilMs);
  }
  // From here on, the older window is over and the newer one is not, however slow the machine is.
  await replica.close();
  await backdate(windowMs);
  replica = await open('new');
  await until('the end of the older window', async () => (await status())?.release === '0.9');
  expect(await deadline()).toBeGreaterThanOrEqual(deployedMs + windowMs);
  await replica.close();
  await expect(open('older')).rejects.toMatchObject({ code: 'version-mismatch' });
  expect(await (await open('old')).counter('deploys').get()).toBe(deploys);
});

test('a replica with rollbackWindowMs: 0 ends the window before it is ready', async (context) => {
  const { open, status } = await platform(context);
  await (await open('old')).close();
  await open('new');
  await open('new', { rollbackWindowMs: 0 });
  expect((await status())?.release).toBe('0.10');
});

test('after finalize --release, the older release runs only as a client', async (context) => {
  const { open, cli, status } = await platform(context);
  const old = await open('old');
  const client = await open('old', { role: 'client' });
  const upgraded = await open('new', { voters: 1, standbys: 0 });
  await expect(cli('new', 'finalize', '--release')).rejects.toThrow('finish the deploy first');
  await old.close();
  await until('the window', async () => (await status())?.rollback?.untilMs !== undefined);
  expect(await cli('new', 'finalize', '--release')).toContain('has ended');
  expect(await client.counter('n').add()).toBe(1);

  const warnings: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    warn: (_, text) => void warnings.push(text),
    child: () => logger,
  };
  const abort = new AbortController();
  const waiting = open('old', {}, { logger, signal: abort.signal });
  await until('the advice', () => warnings.some((text) => text.includes('deploy 0.10 or newer')));
  abort.abort();
  await expect(waiting).rejects.toMatchObject({ code: 'aborted' });

  await upgraded.close();
  await expect(open('old')).rejects.toMatchObject({ code: 'version-mismatch' });
  await open('new');
  expect((await status())?.release).toBe('0.10');
  expect(await client.counter('n').add()).toBe(2);
});

test('a new cluster has no window, and an older member cannot claim its backup', async (context) => {
  const { entry, optionsOf } = await platform(context);
  const member = await (await entry('new', 'index')).openMember(optionsOf({}));
  onTestFinished(() => member.close());
  await member.ready();
  expect((await member.clusterStatus()).release).toBe('0.10');
  await member.close();
  await expect((await entry('old', 'index')).openMember(optionsOf({}))).rejects.toMatchObject({
    code: 'format-too-new',
  });
});

test('a member of the previous release can claim the backup until the window has ended', async (context) => {
  const { entry, optionsOf } = await platform(context);
  let starts = 0;
  const run = async (build: Build, cluster: object = {}) => {
    const { openMember, machine } = await entry(build, 'index');
    const member = await openMember(optionsOf(cluster));
    onTestFinished(() => member.close());
    const counter = machine({
      state: { n: 0 },
      commands: { add: (state: { n: number }) => ++state.n },
    });
    const { commands } = await member.group('counter', counter);
    await member.ready();
    expect(await commands.add()).toBe(++starts);
    await member.close();
  };
  await run('old');
  await run('new');
  await expect(run('older')).rejects.toMatchObject({ code: 'format-too-new' });
  await run('old');
  await run('new', { rollbackWindowMs: 0 });
  await expect(run('old')).rejects.toMatchObject({ code: 'format-too-new' });
});
