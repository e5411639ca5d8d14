/** Which steps and children run again when a failed workflow is retried. */
import { expect, it } from 'vitest';
import { discardItem, retryItem } from '../../../src/primitives/queue/manage.ts';
import { completeItem } from '../../../src/primitives/queue/work.ts';
import { invokeChild, stopStep } from '../../../src/primitives/workflow/workflow-steps.ts';
import { throws } from '../support/rule-rig.ts';
import { ref, StepRig } from '../support/step-rig.ts';

const child = { queue: 'c', id: 'k' };

class Rig extends StepRig {
  stopStep = (name: string, stoppedBy: number) =>
    this.run(stopStep, { ...this.held, step: ref(name), stoppedBy });
  completeChild = (result: string) =>
    this.run(completeItem, { ...this.hold({ queue: 'c' }), result });
  /** Invokes the child, which records one step and fails. The parent then fails too. */
  failBoth(): void {
    this.invoke('k');
    const held = this.hold({ queue: 'c' });
    this.step('done', held);
    this.fail(held);
    this.fail({ step: 'k', failure: '{}' });
  }
}

it('retry() names the item and the step when `from` is unknown', () => {
  const t = new Rig();
  t.step('s');
  t.fail();
  throws(() => t.retry('x'), 'invalid-name', 'item "a" has no step "x"');
});

it.each([
  ['stays stopped by default', undefined, undefined, ['cause', 'between', 'stopped']],
  ['stays stopped when `from` is after its cause', undefined, 'between', ['cause', 'stopped']],
  ['runs again when `from` is its cause', undefined, 'cause', []],
  ['runs again when `from` names it', undefined, 'stopped', ['cause', 'between']],
  ['runs again when it failed the workflow', 'stopped', undefined, ['cause', 'between']],
])('on a retry, a stopped step %s', (_, step, from, kept) => {
  const t = new Rig();
  t.failStep('cause');
  t.step('between', { caught: 1 });
  t.stopStep('stopped', 1);
  t.fail({ step, failure: '{}' });
  t.retry(from);
  expect(t.names()).toEqual(kept);
});

it.each([
  ['keeps its failure', undefined, ['slow', 'caught', 'undo']],
  ['runs again if it failed the workflow', 'slow', ['caught', 'undo']],
])(
  'on a retry, a step that began before a caught failure and failed after it %s',
  (_, step, kept) => {
    const t = new Rig();
    t.start('slow');
    t.failStep('caught');
    t.step('undo', { caught: 1 });
    t.failStep('slow');
    t.failStep('later', { caught: 1 });
    t.fail({ step, failure: '{}' });
    t.retry();
    expect(t.names()).toEqual(kept);
  },
);

it('retry() from a step whose failure was not recorded keeps an earlier step of the same name', () => {
  const t = new Rig();
  t.step('s');
  t.fail({ step: 's', failure: '{}' });
  t.retry('s');
  expect(t.names()).toEqual(['s']);
});

it('retry() from a step whose failure was recorded also forgets the later steps', () => {
  const t = new Rig();
  t.failStep('s');
  t.step('later');
  t.fail({ step: 's', failure: '{}' });
  t.retry('s');
  expect(t.a().steps ?? []).toEqual([]);
});

it.each([
  ['keeps its steps when the payload changed without `from`', undefined, 50, 1],
  ['keeps its steps with `from` and the same payload', 'k', 49, 1],
  ['starts over with `from` and a changed payload', 'k', 50, 0],
])('the failed child of a retried parent %s', (_, from, byte, steps) => {
  const t = new Rig();
  t.failBoth();
  t.retry(from);
  t.run(invokeChild, { ...t.next(), step: ref('k'), child }, Uint8Array.of(byte));
  expect(t.item('k', 'c')!.state).toBe('waiting');
  expect(t.item('k', 'c')!.steps ?? []).toHaveLength(steps);
});

it.each([
  ['takes its result', 'k', '7', 'completed'],
  ['does not rerun it for a lost result without `from`', undefined, '', 'completed'],
  ['reruns it for a lost result with `from`', 'k', '', 'waiting'],
])('a retried parent whose child has since completed %s', (_, from, result, state) => {
  const t = new Rig();
  t.failBoth();
  t.run(retryItem, child);
  t.completeChild(result);
  t.retry(from);
  t.next();
  expect(t.invoke('k').result).toBe(result || undefined);
  expect(t.item('k', 'c')!.state).toBe(state);
});

it('a retried child completes although its failed parent was discarded', () => {
  const t = new Rig();
  t.failBoth();
  t.run(discardItem, { queue: 'q', id: 'a' });
  t.run(retryItem, child);
  expect(t.completeChild('7')).toBe(true);
});

it('a child that was stopped resumes with its finished steps, and restarts its own cancelled child', () => {
  const t = new Rig();
  const parent = t.held;
  t.invoke('k');
  t.next('c');
  t.step('done');
  t.invoke('g', { queue: 'd' });
  t.held = parent;
  t.stopStep('k', 0);
  t.fail({ step: 'k', failure: '{}' });
  expect(t.item('g', 'd')!.state).toBe('cancelled');
  t.retry();
  t.next();
  t.invoke('k');
  expect(t.item('k', 'c')!.steps).toMatchObject([{ name: 'done' }, { name: 'g' }]);
  t.next('c');
  t.invoke('g', { queue: 'd' });
  expect(t.item('g', 'd')!.state).toBe('waiting');
});
