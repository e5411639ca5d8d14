/** An addition to `Object.prototype` turns no success into a failure, and no failure into a success. */
import { expect, it } from 'vitest';
import { checkPrototypes } from '../../../src/base/prototypes.ts';
import { takeLimit } from '../../../src/primitives/limit.ts';
import { rule } from '../../../src/primitives/view.ts';
import { json, type WorkflowRun } from '../../../src/store.ts';
import { fail, rig } from '../support/rig.ts';

async function withAddition<Result>(name: string, writable: boolean, use: () => Result) {
  Object.defineProperty(Object.prototype, name, { value() {}, writable, configurable: true });
  try {
    return await use();
  } finally {
    Reflect.deleteProperty(Object.prototype, name);
    checkPrototypes();
  }
}

async function outcomesOf(run: WorkflowRun): Promise<unknown[]> {
  const outcomes: unknown[] = [];
  for (const work of [async () => 'good', fail]) {
    const step = () => run.step('step', work);
    const race = async () => (await run.race('race', { step })).value;
    const map = async () => (await run.map('map', [1], step))[0];
    for (const call of [step, race, map])
      outcomes.push(await call().catch(({ message }) => message));
  }
  await run.sleep('replay', 10_000);
  return outcomes;
}

it.each(['value', 'error', 'writable'])('%s changes no outcome of a run', async (name) => {
  const t = rig();
  const workflow = t.store.workflow('w', json(), { attempts: 1 });
  const outcomes = await withAddition(name, true, async () => {
    void workflow.work((_, run) => outcomesOf(run));
    await t.store.transaction((txn) => txn.put('key', '', { ttlMs: 1_000 }));
    return t.within(11_000, workflow.result(await workflow.push(1, { attempts: 1 })));
  });
  expect(outcomes).toEqual(['good', 'good', 'good', 'bad', 'bad', 'bad']);
});

it.each(['isEssential', 'substitute'])('a read-only %s does no harm', async (name) => {
  const { store } = rig();
  const resetAt = new Date(+store.now() + 1_000);
  const results = await withAddition(name, false, async () => [
    rule(takeLimit).isEssential,
    (await store.limit('key', { points: 1, resetAt })).used,
  ]);
  expect(results).toEqual([undefined, 1]);
});
