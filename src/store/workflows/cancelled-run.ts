/** Tells the store when the code of a cancelled item has stopped, so that hooks and parents can go on. */
import { CancelController } from '../../base/cancel-signal.ts';
import { stoppingMs } from '../../primitives/queue/stopping.ts';
import { type Ending, type LateStep, reportStopping } from '../../primitives/queue/wind-down.ts';
import { failureText } from '../../primitives/workflow/journal.ts';
import { isRejection } from '../backends/calls/failures.ts';
import type { StepHost } from './step-host.ts';
import type { StepRunner } from './step-runner.ts';

/** The report must fit into the smallest request limit. Later outcomes are left out of it. */
const lateSizeMax = 384 * 1024;

/** Never rejects. @param handlerEnd resolves once the handler has settled, or was given up */
export async function reportCancelled(
  { context, claim, id }: StepHost,
  runner: StepRunner | undefined,
  handlerEnd: Promise<Ending>,
): Promise<void> {
  const { client, executor, clock, logger } = context.core;
  if (!executor.cluster.isNative) return;
  const fields = { queue: context.name, id };
  const task = { action: 'report that a cancelled item has stopped', fields, isFinal: isRejection };
  const send = (report: { steps?: LateStep[]; ending?: Ending }) =>
    client.supervise(task, () =>
      executor.run(reportStopping, { queue: context.queue, claim, ...report }),
    );
  /** Waits for the promise, and meanwhile shows that this worker is alive. Returns whether it resolved. */
  const waitFor = async (promise: Promise<unknown>, untilMs: number, steps?: LateStep[]) => {
    const ended = new CancelController();
    void promise.then(() => ended.fire(undefined));
    for (;;) {
      await client.rest(Math.min(stoppingMs / 3, untilMs - clock.monotonicMs()), ended);
      if (ended.aborted || client.closed.aborted || clock.monotonicMs() >= untilMs)
        return ended.aborted;
      await send(steps === undefined ? {} : { steps });
    }
  };
  try {
    // A workflow's steps have timeouts of their own.
    const timeoutMs = clock.monotonicMs() + context.stallMs;
    const works =
      runner?.open.all().flatMap(({ state, work }) => (state === 'working' ? [work] : [])) ?? [];
    const hasStopped = await waitFor(Promise.all(works), context.workflow ? Infinity : timeoutMs);
    await send({ steps: fitted(runner?.calls.late ?? []) });
    const ending = (await waitFor(handlerEnd, timeoutMs, [])) ? await handlerEnd : 'unknown';
    const isClean = hasStopped && !runner?.calls.hasLateEffects;
    await send({ steps: [], ending: ending === 'stopped' && !isClean ? 'unknown' : ending });
  } catch (err) {
    if (!client.closed.aborted) logger.warn({ ...fields, err }, `could not ${task.action}`);
  }
}

function fitted(late: readonly LateStep[]): LateStep[] {
  let size = 0;
  return late.map((each) => {
    size += each.result?.length ?? each.failure?.length ?? 0;
    if (size <= lateSizeMax) return each;
    const text = 'the step ended after its item was cancelled, and its outcome was not kept';
    return { ...each, result: undefined, failure: failureText(text, 'answer-not-kept') };
  });
}
