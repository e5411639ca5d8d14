/** The last attempt of a step that has crashed runs alone in its run, so that a poison step fails no other. */

import { crashMessage } from '../../primitives/queue/lifecycle.ts';
import { failureText } from '../../primitives/workflow/journal.ts';
import type { JournalPart } from '../../primitives/workflow/journal-reads.ts';
import type { Step } from '../../primitives/workflow/step-record.ts';
import type { Call } from './branch.ts';
import type { StepPolicy } from './step-policy.ts';

const crashFailure = failureText(crashMessage);

type CrashInfo = Pick<JournalPart, 'lost' | 'hasCrashed'>;

/**
 * Whether the next attempt is the last one of a step that has crashed. It is decided before the start is
 * recorded, because a crash counts against every recorded start.
 * @param isSuspect without a record, the step may have been running during the latest crash
 */
export function mustRunAlone(
  step: Step | undefined,
  policy: StepPolicy,
  crash: CrashInfo,
  isSuspect: boolean,
): boolean {
  const startsMax = policy.attempts + policy.crashes;
  // A worker that outlived its session was not crashed by any step.
  if (crash.lost?.hasSurvived || startsMax === 1) return false;
  const { failure, failures = 0, forgiven = 0 } = step ?? {};
  const newCrashes = Number(hasUncountedCrash(step, policy, crash, isSuspect));
  const hasCrashed = newCrashes + forgiven > 0 || failure === crashFailure;
  const startsUsed = failures + forgiven + newCrashes;
  return hasCrashed && startsUsed + 1 >= startsMax;
}

/** Whether the store will count a crash against the step when it starts. See `startStep`. */
function hasUncountedCrash(
  step: Step | undefined,
  { attempts }: StepPolicy,
  { lost, hasCrashed }: CrashInfo,
  isSuspect: boolean,
): boolean {
  // A mere suspicion never uses up a step's only attempt.
  if (step === undefined) return isSuspect && attempts > 1;
  const wasRunning = step.token !== undefined;
  return wasRunning && Boolean(lost ?? hasCrashed);
}

type Turn = 'shared' | 'alone';

/** A readers-writer lock for attempts. It admits them in order: any number that share, or one alone. */
export class StepTurns {
  readonly #running = new Set<Call>();
  /** The kind of turn that the running attempts have. */
  #current: Turn = 'shared';
  /** Oldest first. */
  readonly #waiting = new Map<Call, { readonly turn: Turn; proceed(): void }>();

  /** If it returns a promise, wait for that. Always call {@link StepTurns.leave}. */
  enter(call: Call, isAlone: boolean): Promise<void> | undefined {
    // The step around a nested one has the turn.
    if (call.isNested) return undefined;
    const turn = isAlone ? 'alone' : 'shared';
    const mustWait = this.#waiting.size > 0 || !this.#isFree(turn);
    if (mustWait) return new Promise((proceed) => this.#waiting.set(call, { turn, proceed }));
    this.#begin(call, turn);
    return undefined;
  }

  leave(call: Call): void {
    this.#running.delete(call);
    for (const [next, { turn }] of this.#waiting) {
      if (!this.#isFree(turn)) return;
      this.#begin(next, turn);
      this.endWait(next);
    }
  }

  /** Also for a call that has lost its race, and so needs no turn. */
  endWait(call: Call): void {
    this.#waiting.get(call)?.proceed();
    this.#waiting.delete(call);
  }

  #isFree(turn: Turn): boolean {
    return this.#running.size === 0 || (turn === 'shared' && this.#current === 'shared');
  }

  #begin(call: Call, turn: Turn): void {
    this.#running.add(call);
    this.#current = turn;
  }
}
