/** A claim outlasts its visibility timeout for a step's own timeout, and for a workflow's grace period. */
import { expect, it } from 'vitest';
import { extendClaim, reportProgress } from '../../../src/primitives/queue/work.ts';
import { failing, forever, numbers, rig } from '../support/rig.ts';
import { RuleRig } from '../support/rule-rig.ts';
import { running } from '../support/workflow-rig.ts';

function stateAfter(t: RuleRig, ...durationsMs: number[]) {
  return durationsMs.map((durationMs) => {
    t.pass(durationMs);
    return t.item('a')!.state;
  });
}

it('neither a renewal nor a shorter extension shortens an extended claim', () => {
  const t = new RuleRig();
  t.push('a');
  const held = t.hold();
  for (const durationMs of [100_000, 1]) t.run(extendClaim, { ...held, durationMs });
  t.run(reportProgress, held);
  expect(stateAfter(t, 99_999, 1)).toEqual(['running', 'delayed']);
});

it('a grace period follows every visibility timeout, once', () => {
  const t = new RuleRig();
  t.push('a');
  const held = t.hold({ graceMs: 5_000 });
  expect(stateAfter(t, 34_999)).toEqual(['running']);
  t.run(reportProgress, held);
  expect(stateAfter(t, 34_999, 1)).toEqual(['running', 'delayed']);
});

it('a step runs once for as long as its timeoutMs allows, without renewing its claim', async () => {
  const t = await running(
    (run, t) => run.step('s', () => t.sleep(50_000 * t.seen.push(0)), { timeoutMs: 60_000 }),
    { visibilityMs: 1_000 },
  );
  t.inject('progress', failing('unreachable'), 1_000);
  await t.pass(51_000);
  expect([(await t.item()).state, t.seen, t.sent('progress')]).toEqual(['completed', [0], 0]);
});

it.each([
  [15_000, 0],
  [60_000, 1],
])(
  'ten quick steps with a timeout of %i ms extend their claim %i times',
  async (timeoutMs, count) => {
    const t = await running(
      async (run, t) => {
        for (const _ of numbers(10)) await run.step('s', () => t.sleep(10), { timeoutMs });
      },
      { visibilityMs: 30_000 },
    );
    await t.pass(1_000);
    expect([(await t.item()).state, t.sent('extend')]).toEqual(['completed', count]);
  },
);

it('the visibility timeout applies again once the step has ended', async () => {
  const t = await running(
    (run) => run.step('s', () => 1, { timeoutMs: Number.POSITIVE_INFINITY }).then(forever),
    { visibilityMs: 1_000, attempts: 1 },
  );
  await t.pass(1_000);
  expect(await t.item()).toMatchObject({ state: 'failed', code: 'timeout' });
});

it('a session whose grant is read too late starts with a new lease', async () => {
  const t = rig();
  t.inject('grantLease', (send) => send().then((lease) => t.sleep(5_000).then(() => lease)));
  void t.queue.work(() => 'done');
  const id = await t.remote.push(0);
  expect(await t.within(5_100, t.remote.result(id))).toBe('done');
  expect([t.sent('grantLease'), t.logged()]).toEqual([2, []]);
});
