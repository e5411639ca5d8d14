/** When a resumed workflow may start new work. */
import { expect, it } from 'vitest';
import type { Clock } from '../../../src/ports/clock.ts';
import type { Step } from '../../../src/primitives/workflow/journal.ts';
import { ReplayGate } from '../../../src/store/workflows/replay-gate.ts';
import { ref } from '../support/step-rig.ts';

const [a, b, c] = [ref('a'), ref('b'), ref('c')];
const nowMs = 100;

function gateOf(...steps: Omit<Step, 'startedMs'>[]) {
  const callbacks: (() => void)[] = [];
  const clock = { endOfTurn: (callback) => void callbacks.push(callback) } as Clock;
  const gate = new ReplayGate(
    clock,
    steps.map((step) => ({ ...step, startedMs: 0 })),
    nowMs,
  );
  let passed = 0;
  return {
    gate,
    callbacks,
    wait: () => void gate.pass().then(() => passed++),
    /** Ends the turn, and returns how many steps have passed. */
    async turn() {
      for (const callback of callbacks.splice(0)) callback();
      await undefined;
      return passed;
    },
  };
}

it.each([
  ['an ended step', { order: 1 }, false],
  ['an expired sleep', { wakeMs: nowMs }, false],
  ['a pending sleep', { wakeMs: nowMs + 1 }, true],
  ['a pending step', {}, true],
])(
  'a journal with %s delays new work only until all outcomes are replayed',
  (_, fields, isOpen) => {
    const { gate, callbacks } = gateOf({ ...a, ...fields });
    expect(gate.isOpen).toBe(isOpen);
    gate.begin(a);
    expect(gate.isOpen).toBe(isOpen);
    gate.end(a);
    expect([gate.isOpen, callbacks]).toEqual([true, []]);
  },
);

it('new steps wait for each recorded step that the handler goes on to call', async () => {
  const { gate, wait, turn } = gateOf({ ...a, order: 1 }, { ...b, order: 2 });
  wait();
  wait();
  for (const step of [a, b]) {
    gate.begin(step);
    expect(await turn()).toBe(0);
    gate.end(step);
  }
  expect(await turn()).toBe(2);
});

it('a new step waits until the handler has had a turn to act on a replayed outcome', async () => {
  const { gate, wait, turn, callbacks } = gateOf({ ...a, order: 1 });
  gate.begin(c);
  callbacks.push(() => gate.end(a));
  wait();
  gate.begin(a);
  expect([await turn(), await turn()]).toEqual([0, 1]);
});

it('new steps wait only one turn for a recorded step that the handler no longer calls', async () => {
  const { gate, wait, turn, callbacks } = gateOf({ ...a, order: 1 });
  wait();
  wait();
  gate.end(c);
  expect([callbacks.length, await turn()]).toEqual([1, 2]);
});
