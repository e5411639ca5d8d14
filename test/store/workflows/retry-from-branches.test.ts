/** `retry(id, { from })` repeats nothing that did not follow from that step. */
import { expect, it } from 'vitest';
import { fail, numbers } from '../support/rig.ts';
import { running } from '../support/workflow-rig.ts';

/** Four branches quote and charge, one after another. Returns the steps that the retry runs. */
async function retried(failing: readonly (number | 'report')[], from: string): Promise<string[]> {
  let ran: string[] = [];
  let isBroken = true;
  const t = await running(
    async (run) => {
      const step = (name: string, at: number | '', fails = false) =>
        run.step(name, () => (fails && isBroken ? fail() : ran.push(`${name}${at}`)));
      const branch = async (at: number) => {
        await step('quote', at);
        await run.race('r', {
          paid: () => step('charge', at, failing.includes(at)),
          late: () => run.sleep('deadline', 60_000),
        });
      };
      await run.map('m', numbers(4), branch, { concurrency: 1 });
      await step('report', '', failing.includes('report'));
    },
    { attempts: 1 },
  );
  await t.pass(10);
  expect((await t.item()).state).toBe('failed');
  [ran, isBroken] = [[], false];
  await t.flow.retry('a', { from });
  await t.within(10, t.flow.result('a'));
  return ran;
}

it.each<[string, (number | 'report')[], string]>([
  ['charge', [0], 'charge0 report'],
  ['quote', [0, 2], 'quote0 charge0 quote2 charge2 report'],
  ['r', [1], 'charge1 report'],
  ['m/0/1/quote', [1], 'quote1 charge1 report'],
  ['m/0/0/quote', [2], 'quote0 charge0 charge2 report'],
  ['m/0/1/quote', ['report'], 'quote1 charge1 report'],
  ['charge', ['report'], 'charge0 charge1 charge2 charge3 report'],
  ['m', [3], 'quote0 charge0 quote1 charge1 quote2 charge2 quote3 charge3 report'],
])('a retry from %s after failures in %j runs %s', async (from, failing, expected) => {
  expect((await retried(failing, from)).join(' ')).toBe(expected);
});

it.each([
  ['the same payload resumes', 0, [2]],
  ['another payload restarts', 1, [1, 2]],
])('a retry with %s a child that has continued as new', async (_, start, expected) => {
  const paid: [page: unknown, key: string][] = [];
  let [first, isBroken] = [0, true];
  const t = await running((run, t) => run.invoke('pay', t.child, first), { attempts: 1 });
  void t.child.work(async (page, run) => {
    await run.step('s', ({ id }) => paid.push([page, id]) && page === 2 && isBroken && fail());
    return page === 2 ? 'done' : run.continueAsNew(Number(page) + 1);
  });
  await t.pass(10);
  const before = paid.splice(0);
  [first, isBroken] = [start, false];
  await t.flow.retry('a', { from: 'pay' });
  expect(await t.within(10, t.flow.result('a'))).toBe('done');
  expect(paid.map(([page]) => page)).toEqual(expected);
  expect(paid[0]![1]).toBe(before[start === 0 ? 2 : 0]![1]);
});
