/**
 * Three instances of release 0.2 stop under load and start with this build, and `finalize()` then
 * switches the store to native commands.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import * as current from '../../../src/store.ts';
import { releasedCheckout } from '../../compat/released.ts';
import { freePorts } from '../../processes/ports.ts';
import { until } from '../../processes/waiting.ts';
import { all } from '../support/virtual-cluster.ts';

it('an upgrade from release 0.2 loses and repeats no work, before and after finalize()', async (context) => {
  const checkout = await releasedCheckout(context, '350120c');
  const load = (entry: string) => import(pathToFileURL(join(checkout, 'dist/src', entry)).href);
  const old: typeof current = await load('store.js');
  const directory = await temporaryDirectory();
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  const open = (release: typeof current, at: number) =>
    release.openStore({
      name: `m${at}`,
      dataDir: join(directory.path, `${at}`),
      peers,
      logger,
      timeoutMs: 60_000,
    });
  const stores = await Promise.all([0, 1, 2].map((at) => open(old, at)));
  context.onTestFinished(async () => {
    await Promise.all(stores.map((store) => store.close()));
    await directory.remove();
  });
  await until(
    'three voters',
    async () => (await stores[0]!.members()).filter(({ voter }) => voter).length === 3,
  );

  let unique = 0;
  let pushed = 0;
  const leaders: current.Held[] = [];
  const overlaps: number[] = [];
  const workedOn = new Set<current.Store>();
  const ignoreClosing = (error: current.QuorateError): void => expect(error.code).toBe('closing');
  const run = (store: current.Store): void => {
    store
      .queue('q')
      .work(async (value, { writes }) => {
        await sleep(100);
        workedOn.add(store);
        writes.put(`done/${unique++}`, String(value));
      })
      .catch(ignoreClosing);
    store.schedule(
      's',
      '* * * * * *',
      ({ time, writes }) => writes.put(`ran/${unique++}`, `${time.getTime()}`),
      { missed: 'each' },
    );
    store
      .lead('l', (held) => {
        if (leaders.some(({ signal }) => !signal.aborted)) overlaps.push(held.fencingToken);
        leaders.push(held);
        return (
          held.signal.aborted ||
          new Promise((resolve) => held.signal.addEventListener('abort', resolve))
        );
      })
      .catch(ignoreClosing);
  };
  const push = (store: current.Store, count: number) =>
    Promise.all(Array.from({ length: count }, () => store.queue('q').push(pushed++)));

  const first = stores[0]!;
  const window = { points: 1, perMs: 3_600_000 };
  await Promise.all([
    first.counter('c').add(7),
    first.once('o', () => 'kept'),
    first.limit('k', window),
  ]);
  const broken = first.queue('broken', old.json(), { attempts: 1 });
  const failedId = await broken.push('x');
  broken.work(() => Promise.reject(new Error('bad'))).catch(ignoreClosing);
  await until('a failed item', async () => (await broken.size()) === 0);
  const delayedId = await broken.push('later', { delayMs: 3_600_000 });
  stores.forEach(run);
  for (const store of stores) await push(store, 20);
  await Promise.all(stores.map((store) => store.close()));
  stores.splice(0, 3, ...(await Promise.all([0, 1, 2].map((at) => open(current, at)))));
  stores.forEach(run);
  for (const upgraded of stores)
    await until(
      'work on the upgraded instance',
      async () => (await push(upgraded, 1)) && workedOn.has(upgraded),
    );

  const store = stores[0]!;
  await push(store, 30);
  await store.finalize();
  for (const at of [0, 1, 2]) await push(stores[at]!, 3);

  const numbersOf = async (prefix: string) =>
    (await all(store.entries({ prefix }))).map(({ value }) => Number(value)).sort((a, b) => a - b);
  const finalizedMs = Date.now();
  await until('an empty queue', async () => (await store.queue('q').size()) === 0);
  await until('a scheduled run', async () => (await numbersOf('ran/')).at(-1)! > finalizedMs);
  expect(await numbersOf('done/')).toEqual(Array.from({ length: pushed }, (_, at) => at));
  const times = await numbersOf('ran/');
  expect(times).toEqual(times.map((_, at) => times[0]! + at * 1_000));
  const tokens = leaders.map(({ fencingToken }) => fencingToken);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  expect(overlaps).toEqual([]);
  expect(await store.counter('c').add()).toBe(8);
  expect(await store.once('o', () => 'again')).toBe('kept');
  expect(await store.limit('k', window)).toMatchObject({ allowed: false });
  expect(await all(store.queue('broken').failed())).toEqual([
    { id: failedId, value: 'x', attempts: 1, error: 'bad' },
  ]);
  expect(await store.queue('broken').get(delayedId)).toMatchObject({
    state: 'delayed',
    value: 'later',
  });
});
