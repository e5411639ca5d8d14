/** The links between parents and children: who gets an outcome, and who is cancelled with whom. */
import { expect, it } from 'vitest';
import { discardItem, retryItem } from '../../../src/primitives/queue/manage.ts';
import { completeItem, failItem } from '../../../src/primitives/queue/work.ts';
import { journalSizeMax } from '../../../src/primitives/workflow/journal.ts';
import { stopStep } from '../../../src/primitives/workflow/workflow-steps.ts';
import { numbers } from '../support/rig.ts';
import { policy, throws } from '../support/rule-rig.ts';
import { ref, StepRig } from '../support/step-rig.ts';

class Rig extends StepRig {
  state = (id: string, queue = 'c') => this.item(id, queue)?.state;
  completeChild = (result?: string) =>
    this.run(completeItem, { ...this.hold({ queue: 'c' }), result });
  failChild = (failure?: string) =>
    this.run(failItem, {
      ...this.hold({ queue: 'c' }),
      policy,
      error: 'bad',
      failure,
      permanent: true,
    });
  /** Starts another parent. */
  parent(id: string, queue = 'q'): void {
    this.push(id, { queue });
    this.next(queue);
  }
}

const coded = (code: string, message: string) => ({
  failure: JSON.stringify({ name: 'QuorateError', message, fields: { code } }),
});
const subject = 'item "k" of queue "c"';

it.each<[string, (t: Rig) => unknown, { result?: string; failure?: string }]>([
  ['a result', (t) => t.completeChild('123'), { result: '123' }],
  ['no result', (t) => t.completeChild(), {}],
  ['a recorded failure', (t) => t.failChild('{"value":1}'), { failure: '{"value":1}' }],
  [
    'the error of a released worker',
    (t) => t.failChild(),
    { failure: '{"name":"Error","message":"bad","fields":{}}' },
  ],
  [
    'a cancellation',
    (t) => t.cancel('k', 'c'),
    coded('item-cancelled', `${subject} was cancelled`),
  ],
])(
  'a parent is woken and its invoke() step stores the outcome when its child ends with %s',
  (_, end, outcome) => {
    const t = new Rig();
    t.invoke('k');
    t.suspend(ref('k'));
    end(t);
    const { state, steps, bytes } = t.a();
    const [{ result, failure, order }] = steps as [NonNullable<typeof steps>[0]];
    expect({ state, order, result, failure }).toEqual({ state: 'waiting', order: 1, ...outcome });
    expect(bytes).toBe(2 + (outcome.result ?? outcome.failure ?? '').length);
    expect(t.item('k', 'c')!.parents).toBeUndefined();
  },
);

it("a child's result that was not kept is unstorable, and before level 0.10 a failure", () => {
  const text = `${subject} has completed, but its result was too large or not JSON`;
  const outcomes = [new Rig(), new Rig('release-0.10')].map((t) => {
    t.invoke('k');
    t.suspend(ref('k'));
    t.completeChild('');
    const { state, steps } = t.a();
    return { state, exact: steps![0]!.exact, failure: steps![0]!.failure };
  });
  expect(outcomes).toEqual([
    { state: 'waiting', exact: JSON.stringify(['Unstorable', text]) },
    { state: 'waiting', ...coded('answer-not-kept', text) },
  ]);
});

it("a parent's invoke() step fails with step-limit when the child's result would exceed the parent's size limit", () => {
  const t = new Rig();
  t.step('s', { result: 'x'.repeat(journalSizeMax - 3) });
  t.invoke('k');
  t.completeChild('12');
  const { result, failure } = t.a().steps![1]!;
  const text = `the outcome of step "k" does not fit into the 33554432 characters that one item may record: store large data under a key`;
  expect({ result, failure }).toEqual(coded('step-limit', text));
});

it('invoke() pushes no second child when it is repeated, and returns the result at once when the child has already finished', () => {
  const t = new Rig();
  expect(t.invoke('k')).toEqual(t.invoke('k', { id: 'other' }));
  t.completeChild('1');
  expect([t.state('other'), t.invoke('again', { id: 'k' }).result]).toEqual([undefined, '1']);
});

it('invoke() fails with step-limit when the child is the calling item itself or, before release 0.5, has 16 waiting parents', () => {
  const t = new Rig('release-0.5');
  throws(
    () => t.invoke('k', { queue: 'q', id: 'a' }),
    'step-limit',
    'step "k" cannot wait for item "a", which is the caller itself: give the child another id',
  );
  for (const at of numbers(15)) t.invoke(`s${at}`, { id: 'k' });
  t.parent('b');
  t.invoke('k');
  t.parent('late');
  throws(() => t.invoke('k'), 'step-limit', 'which already has 16 parents');
  t.cancel('b');
  t.invoke('k');
  t.completeChild('1');
  const results = ['a', 'b', 'late'].map((id) => t.item(id)!.steps!.at(-1)!.result);
  expect(results).toEqual(['1', undefined, '1']);
});

it.each([
  ['b', 'q'],
  ['a', 'r'],
])(
  'a child is not cancelled with the parent that pushed it when a second parent (item %s of queue %s) also awaits it',
  (id, queue) => {
    const t = new Rig();
    t.invoke('k');
    t.parent(id, queue);
    t.invoke('k');
    t.cancel('a');
    expect(t.state('k')).toBe('waiting');
    t.cancel(id, queue);
    expect(t.state('k')).toBe('cancelled');
  },
);

it('a child is cancelled with the parent that pushed it when its only other parent was cancelled earlier', () => {
  const t = new Rig();
  t.invoke('k');
  t.parent('b');
  t.invoke('k');
  t.cancel('b');
  t.cancel('a');
  expect(t.state('k')).toBe('cancelled');
});

it.each([{ id: 'other' }, { queue: 'd' }])(
  "a new parent that reuses a discarded parent's id, and invokes a different child (%j), does not get the old child's result",
  (child) => {
    const t = new Rig();
    t.push('k', { queue: 'c' });
    t.invoke('k');
    t.cancel('a');
    t.run(discardItem, { queue: 'q', id: 'a' });
    t.parent('a');
    t.invoke('k', child);
    t.completeChild('1');
    expect(t.a().steps![0]!.endedMs).toBeUndefined();
  },
);

it('cancelling a parent cancels eight levels of descendants in the same Raft log entry, and deeper ones from a timer', () => {
  const t = new Rig();
  for (const at of numbers(10)) {
    t.invoke(`${at}`);
    t.next('c');
  }
  t.cancel('a');
  expect(
    numbers(10)
      .map((at) => t.state(`${at}`))
      .lastIndexOf('cancelled'),
  ).toBe(7);
  t.pass(0);
  expect(t.state('9')).toBe('cancelled');
});

it("a failed parent stores its child's result, and stays failed, when the child completes later", () => {
  const t = new Rig();
  t.invoke('k');
  t.fail();
  const { bytes } = t.a();
  t.completeChild('123');
  expect(t.a()).toMatchObject({ state: 'failed', bytes: bytes! + 3, steps: [{ result: '123' }] });
});

it('retry() with `from` cancels the children invoked by that step and later ones, but not by earlier steps', () => {
  const t = new Rig();
  for (const name of 'jk') t.invoke(name);
  t.fail();
  t.retry('k');
  expect([t.state('j'), t.state('k'), t.names()]).toEqual(['waiting', 'cancelled', ['j']]);
});

/** A parent that was retried after its child `k` had failed. */
function retried(): Rig {
  const t = new Rig();
  t.invoke('k');
  t.failChild('{}');
  t.fail({ step: 'k', failure: '{}' });
  t.retry();
  t.next();
  expect(t.a().bytes).toBe(2);
  return t;
}

it('a retried parent requeues its failed child with the attempt count reset, and cancelling the parent then cancels that child', () => {
  const t = retried();
  expect(t.invoke('k', { id: 'new' }).child).toEqual({ queue: 'c', id: 'k' });
  expect(t.item('k', 'c')).toMatchObject({ state: 'waiting', attempts: 0 });
  t.cancel('a');
  expect(t.state('k')).toBe('cancelled');
});

it('a retried parent pushes a new child when its invoke() step now names a different queue', () => {
  const t = retried();
  expect(t.invoke('k', { queue: 'd', id: 'new' }).child).toEqual({ queue: 'd', id: 'new' });
  expect(t.state('k')).toBe('failed');
});

it('cancelling a retried parent does not cancel a child that was retried separately', () => {
  const t = retried();
  t.run(retryItem, { queue: 'c', id: 'k' });
  t.invoke('k');
  t.cancel('a');
  expect(t.state('k')).toBe('waiting');
});

it("invoke() does not rerun an existing item with the child's id when that item has already failed or been cancelled", () => {
  const t = new Rig();
  for (const id of 'jk') t.push(id, { queue: 'c' });
  t.failChild();
  t.cancel('k', 'c');
  expect([t.invoke('j').order, t.invoke('k').order]).toEqual([1, 2]);
  expect([t.state('j'), t.state('k')]).toEqual(['failed', 'cancelled']);
});

it("invoke() clears a step's recorded failure and retry delay when it reuses the name of a failed ordinary step", () => {
  const t = new Rig();
  t.failStep('k', { retryMs: 1_000 });
  const { failure, retryAtMs } = t.invoke('k');
  expect([failure, retryAtMs, t.a().bytes]).toEqual([undefined, undefined, 2]);
});

it('stopping a step cancels its child even when the journal and the store are full', () => {
  const t = new Rig();
  t.invoke('k');
  t.step('s', { result: 'x'.repeat(journalSizeMax - 2) });
  t.space = 2;
  const stop = () => t.run(stopStep, { ...t.held, step: ref('k'), stoppedBy: 1 });
  expect([stop().order, stop().order]).toEqual([2, 2]);
  t.pass(1);
  expect(t.state('k')).toBe('cancelled');
});

it("a child's late result counts once towards the size of its failed parent", () => {
  const t = new Rig();
  t.invoke('k');
  t.failChild('{}');
  t.fail();
  t.run(retryItem, { queue: 'c', id: 'k' });
  t.completeChild('1'.repeat(100));
  expect(t.a().bytes).toBe(104);
  t.retry();
  t.next();
  t.invoke('k');
  expect(t.a().bytes).toBe(102);
});
