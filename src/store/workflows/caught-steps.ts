/**
 * A plain queue does not record a step's error, so that the item's next attempt runs the step again. But if the
 * handler has caught it and suspends, the resume must take the same path, or it could charge a second way.
 * If the attempt then fails for that error after all, the record is removed again.
 */
import type { StepRef } from '../../primitives/workflow/step-record.ts';
import { failStep } from '../../primitives/workflow/workflow-steps.ts';
import { recordFailure } from '../items/recorded-failure.ts';
import type { Call } from './branch.ts';
import type { History } from './history.ts';
import type { StepCommands } from './step-commands.ts';
import type { HostLink } from './step-host.ts';
import type { StepRecords } from './step-records.ts';

export class CaughtSteps {
  readonly #link: HostLink;
  readonly #commands: StepCommands;
  readonly #records: StepRecords;
  readonly #unrecorded: { readonly call: Call; readonly failure: string }[] = [];
  /** The `order` of the replayed failures since the handler's last call that was no sleep. */
  readonly #lastFailures = new Set<number | undefined>();
  #recording: Promise<boolean> | undefined;

  constructor(link: HostLink, commands: StepCommands, records: StepRecords) {
    this.#link = link;
    this.#commands = commands;
    this.#records = records;
  }

  add(call: Call, error: unknown): void {
    this.#unrecorded.push({ call, failure: recordFailure(error) });
  }

  /** Undefined if all are recorded. Otherwise resolves to whether the claim has lasted. */
  record(): Promise<boolean> | undefined {
    if (this.#unrecorded.length > 0)
      this.#recording ??= this.#recordAll().finally(() => {
        this.#recording = undefined;
      });
    return this.#recording;
  }

  /** Call it when the handler gets a recorded failure. */
  replayed({ order }: Call): void {
    this.#lastFailures.add(order);
  }

  /** Call it when the handler makes a call. */
  wentOn({ kind }: StepRef): void {
    if (kind !== 'sleep' && this.#lastFailures.size > 0) this.#lastFailures.clear();
  }

  /**
   * The `order` of each recorded failure that the next attempt must not replay: the one that the handler has
   * rethrown, or if it throws an error of its own, those that only sleeps have followed.
   */
  reruns(thrower: Call | undefined, history: History): number[] {
    const { workflow, core } = this.#link.host.context;
    if (workflow !== undefined) return [];
    const steps = [...this.#records.all()];
    // A replay that has ended early has not shown what followed.
    if (thrower === undefined && !steps.every((step) => history.hasReached(step))) return [];
    const orders = thrower === undefined ? this.#lastFailures : new Set([thrower.order]);
    const failed = steps.filter(
      ({ failure, order }) => failure !== undefined && order !== undefined,
    );
    const reruns = failed.filter(
      ({ kind, child, order }) => kind === 'step' && !child && orders.has(order),
    );
    // Below that level, the store would also remove the failures that the handler has dealt with.
    const isExact = core.executor.cluster.has('caught-steps') || reruns.length === failed.length;
    return isExact ? reruns.map(({ order }) => order!) : [];
  }

  async #recordAll(): Promise<boolean> {
    const isCaught = this.#link.host.context.core.executor.cluster.has('caught-steps') || undefined;
    const steps = await Promise.all(
      this.#unrecorded.splice(0).map(({ call, failure }) => {
        const args = { attempt: 1, failure, durationMs: 0, isCaught };
        return this.#commands.about(call, 'record a caught step', failStep, args);
      }),
    );
    for (const step of steps) if (step !== undefined) this.#records.set(step);
    return !steps.includes(undefined);
  }
}
