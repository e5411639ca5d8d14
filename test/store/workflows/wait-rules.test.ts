/** The sleeps and waits in an item's journal: repeating them, waking from them and retrying them. */
import { describe, expect, it } from 'vitest';
import { spaceLevels } from '../../../src/primitives/native/machine-view.ts';
import { resumeItem } from '../../../src/primitives/workflow/steps.ts';
import { numbers } from '../support/rig.ts';
import { throws } from '../support/rule-rig.ts';
import { ref, StepRig } from '../support/step-rig.ts';

describe('a wait', () => {
  it('keeps its event when a replay repeats it as the replacement of an earlier wait', () => {
    const t = new StepRig();
    for (const at of [0, 1]) {
      t.send('e', `${at}`);
      t.wait('e', at);
    }
    expect(t.wait('e', 1, { supersedes: [0] }).result).toBe('1');
    expect(t.a().steps).toMatchObject([{ result: '0' }, { result: '1' }]);
  });

  it('cannot replace itself, a later wait or an unknown one', () => {
    const t = new StepRig();
    t.wait('e', 2);
    t.wait('e', 1, { supersedes: [0, 1, 2] });
    expect(t.a().steps!.map(({ endedMs }) => endedMs)).toEqual([undefined, undefined]);
  });

  it('with a timeout of 0 takes a stored event of its name, and otherwise ends at once', () => {
    const t = new StepRig();
    t.send('other', '6');
    t.send('e', '7');
    expect(t.wait('e', 0, { durationMs: 0 })).toMatchObject({ result: '7', order: 1 });
    const { result, endedMs } = t.wait('e', 1, { durationMs: 0 });
    expect([result, endedMs]).toEqual([undefined, t.nowMs]);
  });

  it('that an event ended does not wake the item from a later sleep at its former timeout', () => {
    const t = new StepRig();
    t.wait('e', 0, { durationMs: 100 });
    t.suspend(ref('e', 'wait'));
    t.send('e');
    t.next();
    t.sleep('s', 500);
    t.suspend(ref('s', 'sleep'));
    t.pass(499);
    expect(t.a().state).toBe('sleeping');
    t.pass(1);
    expect(t.a().state).toBe('waiting');
  });
});

it('a repeated sleep keeps its wake time, and takes no event of the same name', () => {
  const t = new StepRig();
  const first = t.sleep('s', 100);
  t.send('s');
  t.pass(50);
  expect(t.step('s', { step: ref('s', 'sleep'), durationMs: 100, supersedes: [] })).toEqual(first);
});

it('reading the steps after a given one returns the later and the pending steps of a long journal', () => {
  const t = new StepRig();
  t.wait('e');
  for (const at of numbers(70)) t.step(`${at}`);
  for (const after of [0, 1, 31, 32, 33, 70])
    expect(t.read(after).steps.map(({ name }) => name)).toEqual([
      'e',
      ...numbers(70).slice(after).map(String),
    ]);
});

it('reading all steps includes replaced waits, even when they fill whole overflow records', () => {
  const t = new StepRig();
  for (const at of numbers(70)) t.wait('e', at, { supersedes: at === 0 ? [] : [at - 1] });
  expect([t.read().steps.length, t.read(0).steps.length]).toEqual([70, 70]);
});

it('a full store rejects events, but records steps and their writes until its reserve is used up', () => {
  const t = new StepRig();
  t.space = spaceLevels.full;
  throws(() => t.send('e'), 'no-space', 'the store is full');
  t.step('first', { changes: { events: [{ queue: 'q', id: 'a', name: 'e', value: '2' }] } });
  expect(t.wait('e').result).toBe('2');
  t.space = spaceLevels.exhausted;
  throws(() => t.step('second'), 'no-space');
});

it('suspending or resuming a cancelled item only notes that its handler has stopped', () => {
  const t = new StepRig();
  t.cancel('a');
  const before = t.a();
  t.suspend();
  t.run(resumeItem, { queue: 'q', id: 'a', lingerMs: 1 });
  expect(t.a()).toEqual({ ...before, stop: { ...before.stop, ending: 'stopped' } });
});

describe('retrying an item from a step that won a race', () => {
  it('restarts at most the last 64 sleeps that lost to it', () => {
    const t = new StepRig();
    const names = numbers(66).map(String);
    for (const name of names) t.sleep(name, 100);
    const lostTo = t.step('winner').order!;
    t.fail({
      failure: '{}',
      deadlines: names.map((name) => ({ step: ref(name, 'sleep'), lostTo })),
    });
    t.retry('winner');
    expect(t.names()).toEqual(['0', '1']);
  });

  it('restarts only the timeouts that lost to it, and whose wait was neither answered nor replaced', () => {
    const t = new StepRig();
    const timed = ['pending', 'answered', 'replaced'];
    for (const name of [...timed, 'unrelated']) t.wait(name, 0, { durationMs: 100 });
    t.wait('endless');
    t.wait('replaced', 1, { supersedes: [0] });
    t.send('answered');
    const unrelated = { step: ref('unrelated', 'wait'), lostTo: t.step('earlier').order! };
    const lostTo = t.step('winner').order!;
    const losers = [...timed, 'endless', 'unknown'].map((name) => ({
      step: ref(name, 'wait'),
      lostTo,
    }));
    t.fail({ failure: '{}', deadlines: [unrelated, ...losers] });
    t.retry('winner');
    expect(t.names().join(' ')).toBe('answered replaced unrelated endless replaced earlier');
  });
});
