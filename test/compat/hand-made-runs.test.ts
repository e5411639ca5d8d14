/** Applications build runs by hand, to test their handlers. A new required field would fail to compile. */
import { expectTypeOf, test } from 'vitest';
import type { ItemRun, Queue, WorkflowRun } from '../../src/store.ts';

type Added = 'attemptsMax' | 'pushedAt';

test('a run needs no field that 0.7 lacked, and a handler can rely on them', () => {
  expectTypeOf<Omit<ItemRun, Added>>().toExtend<ItemRun>();
  expectTypeOf<Omit<WorkflowRun, Added>>().toExtend<WorkflowRun>();
  type Given = Parameters<Parameters<Queue<number>['work']>[0]>[1];
  expectTypeOf<Given['attemptsMax']>().toEqualTypeOf<number>();
});
