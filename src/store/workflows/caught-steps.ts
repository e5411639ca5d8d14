/**
 * A plain queue does not record a step's error, so that the item's next attempt runs the step again. But if the
 * handler has caught it and suspends, the resume must take the same path, or it could charge a second way.
 */
import { failStep } from '../../primitives/workflow/workflow-steps.ts';
import { recordFailure } from '../items/recorded-failure.ts';
import type { Call } from './branch.ts';
import type { StepCommands } from './step-commands.ts';
import type { HostLink } from './step-host.ts';
import type { StepRecords } from './step-records.ts';

export class CaughtSteps {
  readonly #link: HostLink;
  readonly #commands: StepCommands;
  readonly #records: StepRecords;
  readonly #unrecorded: { readonly call: Call; readonly failure: string }[] = [];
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
