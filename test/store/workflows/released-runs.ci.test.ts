/** Runs that release 0.4 left unfinished in a data directory go on with this build. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { openStore, type Store, type WorkflowRun } from '../../../src/store.ts';
import { releasedCheckout } from '../../compat/released.ts';
import { until } from '../../processes/waiting.ts';
import { numbers } from '../support/rig.ts';

const dayMs = 86_400_000;

function start(store: Store, ran: string[]) {
  const flow = store.workflow('flow');
  const children = store.queue('children');
  const step = (run: WorkflowRun, name: string) => run.step(name, ({ id }) => ran.push(id) && name);
  const handlers: Record<string, (run: WorkflowRun) => Promise<unknown>> = {
    async asleep(run) {
      // Enough steps for the pages of that release, and afterwards for indexed ones.
      for (const _ of numbers(40)) await step(run, 'before');
      await run.sleep('nap', 3_000);
      for (const _ of numbers(40)) await step(run, 'after');
      await run.sleep('replay', 1);
      return [await run.patched('new'), await step(run, 'last')];
    },
    async racing(run) {
      const first = await Promise.race([step(run, 'quick'), run.sleep('slow', dayMs)]);
      return [first, await Promise.race([run.waitFor('approval'), run.sleep('deadline', dayMs)])];
    },
    parent: (run) => Promise.all(numbers(40).map((at) => run.invoke(`c${at}`, children, at))),
  };
  const working = flow.work((_, run) => handlers[run.id]!(run), { concurrency: 3 });
  return { flow, children, ids: Object.keys(handlers), working };
}

it('runs that release 0.4 left asleep, in a native race or waiting for children finish correctly', async (context) => {
  const checkout = await releasedCheckout(context, 'a8fd7da8');
  const released = await import(pathToFileURL(join(checkout, 'dist/src/store.js')).href);
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const options = { name: 'a', dataDir: directory.path, logger };
  const ran: string[] = [];

  const before: Store = await released.openStore(options);
  const old = start(before, ran);
  // The nap starts last, so that it cannot end while the other runs are still on their way.
  for (const id of old.ids.toReversed()) {
    await old.flow.push(null, { id });
    await until(`"${id}" sleeps`, async () => (await old.flow.get(id))?.state === 'sleeping');
  }
  await before.close();
  await old.working;

  const after = await openStore(options);
  onTestFinished(() => after.close());
  const { flow, children, ids } = start(after, ran);
  void children.work((value) => value, { concurrency: 8 });
  await flow.send('racing', 'approval', 'yes');
  expect(await Promise.all(ids.map((id) => flow.result(id)))).toEqual([
    [true, 'last'],
    ['quick', 'yes'],
    numbers(40),
  ]);
  expect([ran.length, new Set(ran).size]).toEqual([82, 82]);
  expect(await after.metrics()).not.toContain('workflow_mismatches_total{');
}, 240_000);

/** Each run has a step that is postponed until the upgrade, so both releases report its key. */
function startKeyed(store: Store, keys: Set<string>, done: string[], isUpgraded: boolean) {
  const flow = store.workflow<string>('flow');
  void flow.work(
    async (kind, run) => {
      const pay = async () => {
        await run.step('before', ({ id }) => done.push(id));
        return run.step('pay', ({ id }) => (keys.add(id) && isUpgraded ? kind : run.postpone(200)));
      };
      if (kind === 'asleep')
        return Promise.all([pay(), run.sleep('nap', 2_000), run.waitFor('go')]).then(
          ([paid]) => paid,
        );
      if (kind === 'race')
        return (await run.race('r', { pay, late: () => run.sleep('late', dayMs) })).value;
      if (kind === 'map')
        return run.map('m', [0, 1], (at) => (at ? pay() : run.invoke('c', flow, 'child')));
      return kind === 'loop' ? run.continueAsNew('continued') : pay();
    },
    { concurrency: 5 },
  );
  return flow;
}

it('runs that release 0.5 left asleep, in a race, in a map or after continueAsNew() finish with the same keys', async (context) => {
  const checkout = await releasedCheckout(context, 'b235f3d3');
  const released = await import(pathToFileURL(join(checkout, 'dist/src/store.js')).href);
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const options = { name: 'a', dataDir: directory.path, logger };
  const [oldKeys, newKeys, done] = [new Set<string>(), new Set<string>(), [] as string[]];
  const ids = ['asleep', 'race', 'map', 'loop'];

  const before: Store = await released.openStore(options);
  await startKeyed(before, oldKeys, done, false).pushMany(ids.map((id) => ({ id, value: id })));
  await until('all runs have reached their payment', () => oldKeys.size === 5);
  await before.close();

  const after = await openStore(options);
  onTestFinished(() => after.close());
  const flow = startKeyed(after, newKeys, done, true);
  await flow.send('asleep', 'go');
  expect(await Promise.all(ids.map((id) => flow.result(id)))).toEqual([
    'asleep',
    'race',
    ['child', 'map'],
    'continued',
  ]);
  expect([newKeys, done.length]).toEqual([oldKeys, 5]);
}, 240_000);
