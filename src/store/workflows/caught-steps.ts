/**
 * A plain queue's step fails without a record, so that the item's next attempt runs it again. But once the handler
 * has caught the error and goes on, a replay must take the same path, or it could charge a second way. So the failure
 * is recorded before the next step or suspension, and removed again if the attempt may have failed for it.
 */
import type { Step, StepRef } from '../../primitives/workflow/step-record.ts';
import { failStep } from '../../primitives/workflow/workflow-steps.ts';
import { recordFailure } from '../items/recorded-failure.ts';
import type { Call } from './branch.ts';
import type { History } from './history.ts';
import type { StepCommands } from './step-commands.ts';
import type { HostLink } from './step-host.ts';
import type { StepRecords } from './step-records.ts';

const hasCallback = ({ kind, child }: Step): boolean => kind === 'step' && !child;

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

  /** What a new step or child must wait for. Release 0.9 would replay such a record in every attempt. */
  beforeStep(): Promise<boolean> | undefined {
    return this.#mayReopen ? this.record() : undefined;
  }

  /** Call it when the handler gets a recorded failure. */
  replayed({ order }: Call): void {
    this.#lastFailures.add(order);
  }

  /** Call it when the handler makes a call. */
  wentOn({ kind }: StepRef): void {
    if (kind !== 'sleep' && this.#lastFailures.size > 0) this.#lastFailures.clear();
  }

  /** The `order` of each recorded failure that the next attempt must not replay. */
  reruns(thrower: Call | undefined, history: History): number[] {
    if (this.#link.host.context.workflow !== undefined) return [];
    const steps = [...this.#records.all()];
    // A replay that has ended early has not shown what followed.
    const hasReachedAll = steps.every((step) => history.hasReached(step));
    const keptOrder = this.#keptOrder(steps, thrower, history);
    const isNeeded = (order: number): boolean =>
      order > keptOrder ||
      (thrower ? order === thrower.order : hasReachedAll && this.#lastFailures.has(order));
    const failed = steps.filter(
      ({ failure, order }) => failure !== undefined && order !== undefined,
    );
    const reruns = failed.filter((step) => hasCallback(step) && isNeeded(step.order!));
    // Below that level, the store would also remove the failures that the handler has dealt with.
    const isExact = this.#mayReopen || reruns.length === failed.length;
    return isExact ? reruns.map(({ order }) => order!) : [];
  }

  /**
   * The handler has dealt with the failures up to this `order`: it has waited since, or an earlier execution
   * got further, or it has completed another step and fails for a later one.
   */
  #keptOrder(steps: readonly Step[], thrower: Call | undefined, history: History): number {
    // A replayed failure has an `order`.
    const isFresh = thrower !== undefined && thrower.order === undefined;
    const thrownAt = isFresh ? (this.#records.get(thrower.key)?.order ?? Infinity) : 0;
    const progressOf = (step: Step): number => {
      const { order = 0, failure } = step;
      // A pending sleep or wait has no `order` yet.
      if (!history.hasReached(step)) return step.order ?? this.#records.header.ended ?? 0;
      return !hasCallback(step) || (failure === undefined && order < thrownAt) ? order : 0;
    };
    return steps.reduce((max, step) => Math.max(max, progressOf(step)), 0);
  }

  get #mayReopen(): boolean {
    return this.#link.host.context.core.executor.cluster.has('caught-steps');
  }

  async #recordAll(): Promise<boolean> {
    const isCaught = this.#mayReopen || undefined;
    const steps = await Promise.all(
      this.#unrecorded.splice(0).map(({ call, failure }) => {
        const args = { attempt: 1, failure, durationMs: 0, isCaught };
        return this.#commands.about(call, 'record a caught step', failStep, args);
      }),
    );
    for (const step of steps) if (step !== undefined) this.#records.set(step);
    return !steps.includes(undefined) && (this.#unrecorded.length === 0 || this.#recordAll());
  }
}
