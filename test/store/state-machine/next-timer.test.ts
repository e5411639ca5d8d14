/** The machine caches when its next timer is due. */
import { expect, it } from 'vitest';
import { takeLimit } from '../../../src/primitives/limit.ts';
import { RuleRig } from '../support/rule-rig.ts';

it('a restored snapshot replaces the time of the next timer', () => {
  const [source, target] = [new RuleRig(), new RuleRig()];
  source.run(takeLimit, ['quorate/limit/k', 1, 5_000, 1]);
  expect(target.machine.store.nextTimerMs).toBeUndefined();
  const restore = target.machine.restore();
  for (const chunk of { [Symbol.iterator]: () => source.machine.snapshot() }) restore.chunk(chunk);
  restore.finish();
  expect(target.machine.store.nextTimerMs).toBe(source.nowMs + 5_000);
});
