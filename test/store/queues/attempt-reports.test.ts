/** How a worker reports results and progress when they are too large, or the report fails. */
import { expect, it } from 'vitest';
import { stepResultSizeMax } from '../../../src/primitives/workflow/journal.ts';
import { failing, rejects } from '../support/rig.ts';
import { running } from '../support/workflow-rig.ts';

/** A string with this many characters of JSON above the limit for results. */
const aboveLimit = (excess: number) => 'x'.repeat(stepResultSizeMax - 2 + excess);

it("a handler's result is kept up to exactly the size limit", async () => {
  const [fits, over] = [await running(() => aboveLimit(0)), await running(() => aboveLimit(1))];
  expect(await fits.flow.result('a')).toBe(aboveLimit(0));
  await rejects(over.flow.result('a'), 'answer-not-kept');
});

it("a step's result is kept up to exactly the size limit, and reading a larger one fails the run", async () => {
  const t = await running(async (run) => {
    const fits = await run.step('fits', () => aboveLimit(0));
    const over = await run.step('over', () => aboveLimit(1));
    return fits.length + over.length;
  });
  const message = expect.stringContaining(`"over" has ${stepResultSizeMax + 1} characters`);
  expect(await t.item()).toMatchObject({ state: 'failed', attempts: 1, error: message });
});

it('a failed progress report is logged, and the handler keeps its item', async () => {
  const t = await running(async (run, { inject }) => {
    inject('progress', failing('no-space'));
    await rejects(run.progress(1), 'no-space');
    return run.signal.aborted;
  });
  expect(await t.flow.result('a')).toBe(false);
  expect(t.cluster.lines).toMatchObject([
    {
      text: 'could not report the progress of a queue item',
      fields: { id: 'a', err: { code: 'no-space' } },
    },
  ]);
});

it('progress reports that find the claim lost abort the handler, with one warning', async () => {
  const t = await running(async (run, { inject, seen }) => {
    inject('progress', failing('lock-lost'), 2);
    for (const value of [1, 2]) await rejects(run.progress(value), 'lock-lost');
    seen.push(run.signal.reason);
  });
  expect(t.seen).toMatchObject([
    { code: 'lock-lost', message: 'this worker no longer holds item "a"' },
  ]);
  expect(t.cluster.lines).toMatchObject([
    { text: expect.stringContaining('passed its visibility timeout') },
  ]);
  expect(t.sent('complete')).toBe(0);
});
