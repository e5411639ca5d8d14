import { expect, test, vi } from 'vitest';
import { apply, fresh } from '../../test/mvcc/actions.ts';
import { put } from '../../test/mvcc/requests.ts';
import { HistorySweeper } from './history-sweeper.ts';

function sweeping(needsSpace = false) {
  const machine = { model: fresh(), isComplete: true };
  const timers: { delayMs: number; run(): void }[] = [];
  const onSwept = vi.fn();
  const after = (delayMs: number, run: () => void) => {
    timers.push({ delayMs, run });
    return () => void timers.pop();
  };
  const sweeper = new HistorySweeper({
    machine,
    clock: { after },
    needsSpace: () => needsSpace,
    onSwept,
  });
  const compact = (): void => {
    for (let at = 0; at < 1_000; at++) apply(machine.model, put('a'));
    apply(machine.model, { type: 'compact', revision: machine.model.revision });
    sweeper.start();
  };
  /** Runs all steps, and returns how many of them followed a pause. */
  const run = (): number => {
    let pauses = 0;
    for (let timer = timers.shift(); timer !== undefined; timer = timers.shift()) {
      if (timer.delayMs > 0) pauses++;
      timer.run();
    }
    return pauses;
  };
  compact();
  return { sweeper, machine, onSwept, compact, run };
}

test('pauses between small steps while nothing waits', () => {
  const { machine, onSwept, run } = sweeping();
  expect(run()).toBeGreaterThanOrEqual(10);
  expect(machine.model.compacting).toBe(false);
  expect(onSwept).toHaveBeenCalledOnce();
});

test('does not pause while space is needed', () => {
  const { machine, run } = sweeping(true);
  expect([run(), machine.model.compacting]).toEqual([0, false]);
});

test('stops pausing for a caller that waits', async () => {
  const { sweeper, run } = sweeping();
  const finished = sweeper.finish();
  expect(run()).toBe(1);
  await finished;
});

test('stops pausing when it falls behind, until it has caught up', () => {
  const { compact, run } = sweeping();
  compact();
  expect(run()).toBe(1);
  compact();
  expect(run()).toBeGreaterThanOrEqual(10);
});

test('takes larger steps the further it is behind, up to a limit', () => {
  const { machine, compact, run } = sweeping();
  const step = vi.spyOn(machine.model, 'compactionStep');
  for (let missed = 0; missed < 10; missed++) compact();
  run();
  expect(step).toHaveBeenLastCalledWith(4_000);
});

test('waits while a snapshot is installed, and then continues', async () => {
  const { sweeper, machine, run } = sweeping();
  const finished = sweeper.finish();
  machine.isComplete = false;
  run();
  expect(machine.model.compacting).toBe(true);
  machine.isComplete = true;
  sweeper.start();
  run();
  await finished;
});

test('closing ends the sweep and releases those who wait', async () => {
  const { sweeper, machine, run } = sweeping();
  const finished = sweeper.finish();
  sweeper.close();
  await Promise.all([finished, sweeper.finish()]);
  expect([run(), machine.model.compacting]).toEqual([0, true]);
});
