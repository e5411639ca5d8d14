import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { numbers } from '../support/rig.ts';
import { running } from '../support/workflow-rig.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

it('a run does not keep what the callbacks of its ended steps refer to', async () => {
  const pages: WeakRef<object>[] = [];
  const t = await running(async (run, t) => {
    for (const at of numbers(50)) {
      const page = { at };
      pages.push(new WeakRef(page));
      await run.step('import', () => page.at);
    }
    await run.step('last', () => t.sleep(1_000));
  });
  await t.pass(10);
  collect();
  expect(pages).toHaveLength(50);
  expect(pages.filter((page) => page.deref()).length).toBeLessThan(10);
});
