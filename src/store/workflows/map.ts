/** `run.map()`. It records nothing itself: its outcome follows from those of its branches. */

import { checkNumber } from '../../base/check-number.ts';
import { readOptions, wrongValue } from '../../base/known-options.ts';
import { has } from '../../base/prototypes.ts';
import { groupPath } from '../../primitives/workflow/step-record.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import { Branch, type Call, type Outcome } from './branch.ts';
import { runBranch } from './call-context.ts';
import { MapSlots } from './map-slots.ts';
import type { Plan, StepRunner } from './step-runner.ts';

/** Options of `run.map()`. */
export interface MapOptions {
  /** How many branches run at once. One that sleeps or backs off keeps its place. Default: no limit. */
  readonly concurrency?: number;
}

type MapWork = (item: unknown, index: number) => unknown;

/** So many branches start in one turn of the event loop. Replays depend on this number. */
const branchesPerTurn = 64;

/** @throws QuorateError `invalid-config` */
export function planMap(
  runner: StepRunner,
  given: Iterable<unknown>,
  work: MapWork,
  options: MapOptions = {},
): Plan {
  if (typeof given?.[Symbol.iterator] !== 'function')
    throw wrongValue('items', given, 'an array or another iterable');
  checkWork(work);
  options = readOptions(options, { concurrency: 'number' });
  const concurrency = options.concurrency ?? Number.POSITIVE_INFINITY;
  checkNumber('concurrency', concurrency, { min: 1 });
  const items = [...given];
  return {
    begin: (call) => runMap(runner, call, items, work, Math.floor(concurrency)),
    start: async () => undefined,
  };
}

function runMap(
  runner: StepRunner,
  call: Call,
  items: readonly unknown[],
  work: MapWork,
  concurrency: number,
): void {
  const { state } = runner;
  const path = groupPath(call.ref);
  const slots = new MapSlots(path, items, runner.records.keys?.maps[path]);
  const results: unknown[] = Array(items.length).fill(undefined);
  const branches: Branch[] = [];
  const reruns: number[] = [];
  let failure: { readonly index: number; readonly error: unknown } | undefined;
  let running = 0;
  let hasTurn = false;

  const ended = (index: number, outcome: Outcome): void => {
    running--;
    const branch = branches[index]!;
    runner.patches.checkEnd(branch, outcome);
    if (has(outcome, 'value')) {
      runner.unfinishedBranches.delete(branch);
      results[index] = outcome.value;
    } else {
      runner.unfinishedBranches.set(branch, true);
      reruns.push(...branch.uncaught(outcome.error));
      if (index < (failure?.index ?? items.length)) failure = { index, error: outcome.error };
    }
    state.continued();
    if (!hasTurn) fill();
  };
  const hasRoom = (): boolean =>
    branches.length < items.length && running < concurrency && call.state === 'branching';
  const fill = handlerContext.bind((): void => {
    hasTurn = false;
    for (let started = 0; state.isRunning && hasRoom(); started++) {
      hasTurn = started === branchesPerTurn;
      if (hasTurn) return runner.reserveTurn(call, fill)();
      const index = branches.length;
      const branch = new Branch(call, `${path}/${slots.slotOf(index)}`);
      branches.push(branch);
      runner.unfinishedBranches.set(branch, false);
      call.hasUnstarted = branches.length < items.length;
      running++;
      runBranch(
        branch,
        () => work(items[index], index),
        (outcome) => ended(index, outcome),
      );
    }
    if (running > 0 || branches.length < items.length || call.state !== 'branching') return;
    state.maps.delete(call);
    call.order = call.branch.last?.order ?? 0;
    runner.settle(call, failure === undefined ? { value: results } : { error: failure.error });
  });

  if (call.branch.isRacing) call.branch.groups.push(branches);
  call.reruns = reruns;
  state.maps.add(call);
  runner.mapLists.add(slots);
  fill();
}
