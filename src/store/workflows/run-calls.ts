/** The durable calls of a handler's `run`: each validates its arguments, and says how the call runs. */
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import { shortLived } from '../../base/short-lived.ts';
import { recordPatch } from '../../primitives/workflow/branch-rules.ts';
import { rejectSeconds } from '../items/options.ts';
import { sleepMsOf, timeMsOf, waitMsOf } from '../items/pause-times.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import { encodeValue, type Format } from '../values/formats.ts';
import type { ItemOptions } from '../writes/item-options.ts';
import type { PushTarget } from '../writes/write-buffer.ts';
import { type MapOptions, planMap } from './map.ts';
import { planRace } from './race.ts';
import type { StepWork } from './step-callbacks.ts';
import { type StepOptions, stepPolicyOf } from './step-policy.ts';
import type { Plan, StepRunner } from './step-runner.ts';

type Runner = () => StepRunner;

/** Adds the calls to a handler's `run`. The runner is created when the first of them is made. */
export function addCalls(
  run: Record<string, unknown>,
  context: QueueContext,
  runner: Runner,
): void {
  run.step = shortLived((name: string, work: StepWork, options?: StepOptions) =>
    runner().perform('step', name, () => planStep(runner(), work, options)),
  );
  run.sleep = shortLived((name: string, durationMs: number) =>
    runner().perform('sleep', name, () => planPause(runner(), sleepMsOf(durationMs))),
  );
  run.waitFor = shortLived((name: string, options: { readonly timeoutMs?: number } = {}) =>
    runner().perform('wait', name, () => planPause(runner(), waitMsOf(options))),
  );
  if (context.workflow === undefined) return;
  run.sleepUntil = shortLived((name: string, date: Date | string | number) =>
    runner().perform('date', name, () => planDate(runner(), timeMsOf(date))),
  );
  run.invoke = shortLived(
    (name: string, queue: PushTarget<unknown>, value: unknown, options: ItemOptions = {}) =>
      runner().perform('child', name, () => planChild(runner(), queue, value, options)),
  );
  run.race = shortLived((name: string, branches: Record<string, () => unknown>) =>
    runner().perform('race', name, () => planRace(runner(), branches)),
  );
  run.map = shortLived(
    (name: string, items: Iterable<unknown>, work: () => unknown, options?: MapOptions) =>
      runner().perform('map', name, () => planMap(runner(), items, work, options)),
  );
  run.patched = shortLived((name: string) => patched(runner(), name));
  run.continueAsNew = shortLived((value: unknown) => {
    void continueAsNew(runner(), value);
    return new Promise(() => {});
  });
}

function planStep(runner: StepRunner, work: StepWork, options: StepOptions | undefined): Plan {
  const { calls, link, mayHaveCrashed } = runner;
  const { context } = link.host;
  const { workflow } = context;
  checkWork(work);
  if (workflow !== undefined) {
    const policy = stepPolicyOf(context, link.host.policy, options);
    const { branch } = runner.context;
    // A race must know which losers a crash has cut off, and older code which steps a patch has led to.
    const recordsStart = branch.isRacing || runner.patches.hasTaken;
    return { start: (call) => calls.attempt(call, work, policy, { mayHaveCrashed, recordsStart }) };
  }
  if (options !== undefined)
    throw wrongValue('options', options, 'omitted: only the steps of store.workflow() have any');
  return { start: (call) => calls.runOnce(call, work) };
}

function planPause({ calls }: StepRunner, durationMs: number | undefined): Plan {
  return { start: (call) => calls.pause(call, durationMs) };
}

function planDate({ calls, records, link }: StepRunner, timeMs: number): Plan {
  const durationMs = sleepMsOf(timeMs - link.host.context.core.clock.wallMs());
  return {
    start(call) {
      // A run that has passed this sleep already must still be able to finish.
      if (records.get(call.key) === undefined) rejectSeconds('date', timeMs);
      return calls.pause(call, durationMs);
    },
  };
}

function planChild(
  { calls }: StepRunner,
  queue: PushTarget<unknown>,
  value: unknown,
  options: ItemOptions,
): Plan {
  if (typeof queue?.prepare !== 'function')
    throw wrongValue('queue', queue, 'the result of store.queue() or store.workflow()');
  const { ifExists } = options ?? {};
  if (ifExists) throw wrongValue('ifExists', ifExists, 'left out: invoke() waits for a known id');
  // The store itself rejects a run that invokes its own id.
  const prepare = () => queue.prepare(value, { ...options, ifExists: 'ignore' });
  return { start: (call) => calls.invoke(call, prepare, value) };
}

/** The answer is decided at once, and returns in a turn of its own, when the store has it. */
function patched(runner: StepRunner, name: string): Promise<unknown> {
  const { records, history, commands } = runner;
  const { branch } = runner.context;
  let isPatched = false;
  runner.patches.ask(name);
  const plan: Plan = {
    begin(call) {
      const known = records.get(call.key);
      const hasLost = branch.lostAt !== undefined;
      isPatched = known ? known.result === 'true' : !hasLost && !history.hasPassed(branch);
      runner.patches.hasTaken ||= isPatched;
      call.onRecorded = runner.reserveTurn(call, () => {
        if (call.state === 'queued' && branch.closedAfterLock === undefined)
          runner.settle(call, { value: isPatched });
        else if (call.state === 'queued') runner.open.move(call, 'ended');
      });
      if (known === undefined && !hasLost) return runner.start(call);
      runner.open.move(call, 'queued');
      call.onRecorded();
    },
    start: (call) => commands.about(call, 'record a patch', recordPatch, { isPatched }),
  };
  return branch.patches.getOrInsertComputed(name, () => runner.perform('patch', name, () => plan));
}

async function continueAsNew(runner: StepRunner, value: unknown): Promise<void> {
  const { context, locks, state, history, link } = runner;
  if (context.branch.lostAt !== undefined) return;
  state.continued();
  if (!state.isRunning) return;
  let encoding: Promise<Uint8Array>;
  try {
    if (context.step !== undefined)
      throw new QuorateError(
        'invalid-config',
        'continueAsNew() was called inside a step: return it from the handler',
      );
    if (history.behind(context.branch) !== undefined || runner.patches.isInDoubt) {
      await runner.whenQuiet();
      if (runner.patches.isInDoubt) await runner.patches.checkCall(context.branch);
      if (!state.isRunning || context.branch.lostAt !== undefined) return;
      history.check(context.branch, 'continueAsNew');
    }
    encoding = Promise.resolve(encodeValue(link.host.context.format as Format<unknown>, value));
  } catch (error) {
    return runner.reject(error, locks);
  }
  state.leaving = context.branch;
  const idle = new Promise<void>((resolve) => state.leave(locks, resolve));
  await Promise.all([encoding, idle]).then(
    // It stands for the handler's return, so an interruption voids it too.
    ([body]) =>
      link.host.signal.voidedBy() ? link.host.interrupted(0) : link.host.continueAsNew(body),
    (error: unknown) => link.host.fail(error),
  );
}
