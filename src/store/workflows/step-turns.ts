/** The last attempt of a step that has crashed runs alone in its run, so that a poison step fails no other. */
import { failureText } from '../../primitives/queue/journal.ts';
import type { JournalPart } from '../../primitives/queue/journal-reads.ts';
import { crashMessage } from '../../primitives/queue/lifecycle.ts';
import type { Step } from '../../primitives/queue/step-record.ts';
import type { Call } from './branch.ts';
import type { StepPolicy } from './step-policy.ts';

const crashFailure = failureText(crashMessage);

/**
 * Decided before the start is recorded, because a crash counts against every recorded start.
 * @param isSuspect without a record, the step may have been running during the latest crash
 */
export function mustRunAlone(
  step: Step | undefined,
  { attempts, crashes }: StepPolicy,
  { lost, hasCrashed }: Pick<JournalPart, 'lost' | 'hasCrashed'>,
  isSuspect: boolean,
): boolean {
  if (lost?.hasSurvived || attempts + crashes === 1) return false;
  const { token, failure, failures = 0, forgiven = 0 } = step ?? {};
  const isUncounted =
    step === undefined
      ? isSuspect && attempts > 1
      : token !== undefined && Boolean(lost ?? hasCrashed);
  if (!isUncounted && forgiven === 0 && failure !== crashFailure) return false;
  return failures + forgiven + Number(isUncounted) + 1 >= attempts + crashes;
}

/** Admits attempts in order: any number of ordinary ones, or one that runs alone. */
export class StepTurns {
  readonly #running = new Set<Call>();
  readonly #waiting = new Map<Call, { readonly isAlone: boolean; proceed(): void }>();
  #isAlone = false;

  /** If it returns a promise, wait for that. Always call {@link StepTurns.leave}. */
  enter(call: Call, isAlone: boolean): Promise<void> | undefined {
    // The step around a nested one has the turn.
    if (call.isNested || (this.#waiting.size === 0 && this.#admit(call, isAlone))) return undefined;
    return new Promise((proceed) => this.#waiting.set(call, { isAlone, proceed }));
  }

  leave(call: Call): void {
    this.#running.delete(call);
    if (this.#waiting.size === 0) return;
    for (const [next, { isAlone }] of this.#waiting) {
      if (!this.#admit(next, isAlone)) return;
      this.endWait(next);
    }
  }

  /** Also for a call that has lost its race, and so needs no turn. */
  endWait(call: Call): void {
    this.#waiting.get(call)?.proceed();
    this.#waiting.delete(call);
  }

  #admit(call: Call, isAlone: boolean): boolean {
    if (this.#running.size > 0 && (isAlone || this.#isAlone)) return false;
    this.#running.add(call);
    this.#isAlone = isAlone;
    return true;
  }
}
