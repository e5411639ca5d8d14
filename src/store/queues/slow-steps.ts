/**
 * Tells the store which steps take long, so that the console can name them. Recording the start of every
 * step would double the commands of a workflow.
 */
import { noteSteps } from '../../primitives/workflow/running-steps.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import type { TimedAttempt } from './attempt-timeout.ts';

const checkEveryMs = 1_000;
const notedStepsMax = 10;

/** One timer serves all attempts of a worker, and only while they start steps. */
export class SlowSteps {
  readonly #context: QueueContext;
  readonly #attempts: ReadonlySet<TimedAttempt>;
  #cancel: (() => void) | undefined;

  constructor(context: QueueContext, attempts: ReadonlySet<TimedAttempt>) {
    this.#context = context;
    this.#attempts = attempts;
  }

  start(): void {
    const { clock } = this.#context.core;
    this.#cancel ??= handlerContext.leave(() => clock.after(checkEveryMs, () => this.#check()));
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #check(): void {
    const { core, queue } = this.#context;
    this.#cancel = undefined;
    for (const { undecided, steps, claim, logFields } of this.#attempts) {
      if (!undecided || steps === undefined) continue;
      const { slow, hasNew } = steps.callbacks.checkSlow();
      if (hasNew) this.start();
      if (slow.length === 0 || !core.executor.cluster.has('running-steps')) continue;
      core.executor
        .run(noteSteps, { queue, claim, steps: slow.slice(0, notedStepsMax) })
        .catch((err: unknown) => {
          core.logger.debug({ ...logFields, err }, 'could not report the running steps of an item');
        });
    }
  }
}
