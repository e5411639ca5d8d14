import { describe, expect, it } from 'vitest';
import { json, type WorkflowOptions, type WorkflowRun } from '../../../src/store.ts';
import { rejects } from '../support/rig.ts';
import { dayMs } from '../support/rule-rig.ts';
import { workflowRig } from '../support/workflow-rig.ts';

type Code = (
  run: WorkflowRun,
  patched: () => Promise<boolean> | boolean,
  step: (name: string) => Promise<unknown>,
) => Promise<unknown>;

const replaced: Code = async (run, patched, step) => {
  await step((await patched()) ? 'new' : 'old');
  await run.sleep('nap', 1_000);
};
const added: Code = async (run, patched, step) => {
  if (await patched()) await replaced(run, patched, step);
};
const changes: Record<string, Code> = {
  'a replaced step': replaced,
  'calls at the end': (run, ...rest) => run.step('first', () => {}).then(() => added(run, ...rest)),
  'calls at the end of a branch': (run, ...rest) => run.map('m', [0], () => added(run, ...rest)),
  'a parallel lane': (run, ...rest) =>
    Promise.all([run.sleep('long', 150_000), added(run, ...rest)]),
  'a branch of a race': async (run, patched, step) =>
    run.race('r', {
      late: () => run.waitFor('never'),
      ...((await patched()) && { work: () => replaced(run, patched, step) }),
    }),
  'calls before continueAsNew()': async (run, patched, step) =>
    (await patched()) ? replaced(run, patched, step) : run.continueAsNew(0),
};

/** The guarded code has run the item until it sleeps. */
async function patchedRun(code: Code, options: WorkflowOptions = {}) {
  const t = workflowRig({});
  let starts = 0;
  const deploy = (answer?: boolean, version = 0) => {
    const store = t.cluster.open(undefined, { sessionTtlMs: dayMs });
    void store.workflow('w', json(), { attempts: 1, version, ...options }).work((_, run) => {
      starts++;
      return code(
        run,
        () => answer ?? run.patched('p'),
        (name) => run.step(name, () => t.seen.push(name)),
      ).catch(() => t.seen.push('caught'));
    });
    return () => t.within(10, store.close());
  };
  await t.flow.push(0, { id: 'a' });
  const stop = deploy();
  await t.pass(10);
  await stop();
  return { ...t, deploy, starts: () => starts };
}

describe.each(Object.entries(changes))('a patch with %s', (_, code) => {
  it('waits for code that has it', async () => {
    const t = await patchedRun(code);
    const stop = t.deploy(false, 7);
    await t.pass(120_000);
    await stop();
    expect(t.starts()).toBeLessThan(20);
    expect(await t.item()).toMatchObject({ attempts: 0, finishedAt: undefined });
    expect(t.logged()).toContainEqual({ queue: 'w', id: 'a', patch: 'p' });
    t.deploy();
    await t.within(61_000, t.flow.result('a'));
    expect(t.seen).toEqual(['new']);
  });

  it('goes on without its guard', async () => {
    const t = await patchedRun(code);
    t.deploy(true);
    await t.within(151_000, t.flow.result('a'));
    expect([t.seen, t.logged()]).toEqual([['new'], []]);
  });
});

it('the run fails after versionTimeoutMs without entering a catch, and can be retried', async () => {
  const t = await patchedRun(replaced, { versionTimeoutMs: 10_000 });
  const stop = t.deploy(false);
  await t.pass(10_000);
  expect(await t.store.queues()).toMatchObject([{ awaitingCode: 1 }]);
  await rejects(t.within(1_100, t.flow.result('a')), 'item-failed', 'patched("p")');
  expect((await t.store.queues())[0]!.awaitingCode).toBeUndefined();
  await stop();
  t.deploy();
  await t.flow.retry('a');
  await t.within(10, t.flow.result('a'));
  expect(t.seen).toEqual(['new']);
});

it('a patch that no call has followed is left to guarded code for a minute', async () => {
  let isFirst = true;
  const t = await patchedRun(async (run, patched, step) => {
    await patched();
    if (!isFirst) return step('new');
    isFirst = false;
    return run.postpone(100);
  });
  t.deploy(true);
  await t.pass(59_000);
  expect(t.seen).toEqual([]);
  await t.within(40_000, t.flow.result('a'));
});
