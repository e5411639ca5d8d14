/** One attempt's copy of the item's journal. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { keyOf, type Step, type StepRef } from '../../primitives/queue/journal.ts';
import { readSteps } from '../../primitives/queue/steps.ts';
import { ReplayGate } from './replay-gate.ts';
import type { StepCalls, StepHost } from './step-calls.ts';

/** A step runs this long before a long poll for events starts beside it. Most steps end sooner. */
const listenAfterMs = 20;

export class StepRecords {
  /** How many steps the item has, recorded or not. */
  count = 0;
  /** How long an idle handler waits before it suspends. */
  lingerMs = 0;
  /** The previous run crashed, and this one is still replaying the steps that it had recorded. */
  isSuspect = false;
  /** Set if a workflow has resumed. */
  replay: ReplayGate | undefined;
  readonly #host: StepHost;
  readonly #calls: StepCalls;
  readonly #steps = new Map<string, Step>();
  /** All ended steps with an `order` up to this one have been read. */
  #loadedOrder = 0;
  #isListening = false;

  constructor(host: StepHost, calls: StepCalls) {
    this.#host = host;
    this.#calls = calls;
  }

  /** Whether the cluster understands the commands and fields that came with workflows. */
  get hasWorkflows(): boolean {
    const { isWorkflow, core } = this.#host.context;
    return isWorkflow || core.executor.cluster.has('workflows');
  }

  get(ref: StepRef): Step | undefined {
    return this.#steps.size === 0 ? undefined : this.#steps.get(keyOf(ref));
  }

  set(step: Step): void {
    this.#steps.set(keyOf(step), step);
  }

  /** Called when the handler gets the outcome with this `order`. */
  returned(order: number): void {
    this.isSuspect &&= order <= this.#loadedOrder;
  }

  /** Reads what is new in the journal. */
  async load(): Promise<void> {
    const { context, claim } = this.#host;
    const { core, queue, isWorkflow } = context;
    const after = this.hasWorkflows ? this.#loadedOrder : undefined;
    const reply = await this.#calls.request('load the steps of a queue item', () =>
      core.executor.run(readSteps, { queue, claim, after }),
    );
    if (reply === undefined) return;
    const { steps, lingerMs = 0, ended = 0, hasCrashed = false } = reply.value;
    for (const step of steps)
      if (step.superseded || this.get(step)?.order === undefined) this.set(step);
    if (this.count === 0) {
      this.isSuspect = hasCrashed;
      if (isWorkflow) this.replay = new ReplayGate(core.clock, steps, reply.nowMs);
    }
    this.count = Math.max(this.count, steps.length);
    this.#loadedOrder = Math.max(this.#loadedOrder, ended);
    this.lingerMs = lingerMs;
  }

  /** While `isNeeded`, calls `onEnded` when the journal has an outcome that has not been loaded. */
  listen(isNeeded: () => boolean, onEnded: () => unknown, signal: CancelSignal): void {
    if (this.#isListening || !isNeeded() || !this.hasWorkflows) return;
    const { core, name } = this.#host.context;
    const { id } = this.#host;
    const follow = async (): Promise<void> => {
      await core.client.rest(listenAfterMs, signal);
      while (isNeeded()) {
        const reply = await this.#calls.whenEnded(this.#loadedOrder, signal);
        if (reply === undefined) break;
        if (reply.value !== null) await onEnded();
      }
      this.#isListening = false;
    };
    this.#isListening = true;
    follow().catch((err: unknown) =>
      core.logger.warn({ err, queue: name, id }, 'events now reach this run only between steps'),
    );
  }
}
