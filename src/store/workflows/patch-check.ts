/**
 * Notices code that is older than its run: the run took a patch that this execution has not asked about,
 * and the execution leaves its history. Code that has only dropped the guard follows the history.
 * At the end of the history the two look alike, so they record that they went on, for the guarded code.
 */
import { has } from '../../base/prototypes.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import { recordPatch } from '../../primitives/workflow/branch-rules.ts';
import { bypassOf, groupsOf, isBypass, type Step } from '../../primitives/workflow/step-record.ts';
import type { Branch } from './branch.ts';
import type { History } from './history.ts';
import type { Parts, RunState } from './run-state.ts';

interface Run extends Parts {
  readonly state: RunState;
  readonly history: History;
  throwerOf(error: unknown): unknown;
  reject(error: unknown): void;
}

/** Halts an execution, whose worker then puts the run back. */
export class MissingPatch {
  readonly patch: string;

  constructor(patch: string) {
    this.patch = patch;
  }
}

/** How long a parallel lane, as of a `Promise.all` or behind a lock, gets to reach its recorded calls. */
const lagMsMax = 5_000;
const lagPollMs = 50;
/**
 * If no call has followed a patch, no code can mismatch. Code that asks is preferred for this long. Either
 * path is still safe, because a step after a patch records its start before it runs.
 */
const unfollowedMs = 60_000;

export class PatchCheck {
  /** A patch has been true in this execution. */
  hasTaken = false;
  readonly #run: Run;
  readonly #bypassed = new Set<string>();
  readonly #asked = new Set<string>();
  /** By name, oldest first, with the place among the records. */
  readonly #unasked = new Map<string, number>();
  /** The places of the records after the first such patch. */
  readonly #places = new Map<Step, number>();
  /** By branch: a patch that is its last record, except perhaps for those of parallel lanes. */
  readonly #unfollowed = new Map<string, { readonly patch: Step; isLast: boolean }>();
  #noting: Promise<void> | undefined;

  constructor(run: Run) {
    this.#run = run;
  }

  get isInDoubt(): boolean {
    if (this.#unasked.size === 0) return false;
    return !this.#run.history.isEmpty || this.#unfollowed.size > 0 || this.#unnoted.length > 0;
  }

  get #unnoted(): string[] {
    return [...this.#unasked.keys()].filter((name) => !this.#bypassed.has(name));
  }

  get lagMs(): number {
    return Math.min(lagMsMax, this.#run.link.host.context.policy.visibilityMs / 4);
  }

  /** Call it for each record of another execution, in order. */
  add(step: Step): void {
    const { kind, name, result, branch = '' } = step;
    if (isBypass(step)) {
      this.#bypassed.add(name);
      this.#run.history.isBypassed ||= this.#asked.has(name);
    } else if (kind === 'patch') {
      if (result !== 'true' || this.#asked.has(name) || !this.#run.link.host.context.workflow)
        return;
      if (!this.#unasked.has(name)) this.#unasked.set(name, this.#places.size);
      this.#unfollowed.set(branch, { patch: step, isLast: true });
    } else if (this.#unasked.size > 0) {
      this.#places.set(step, this.#places.size);
      for (const path of [branch, ...groupsOf(step).map(({ parent }) => parent)]) {
        const entry = this.#unfollowed.get(path);
        if (step.beside === undefined) this.#unfollowed.delete(path);
        else if (entry !== undefined) entry.isLast = false;
      }
    }
  }

  ask(name: string): void {
    this.#asked.add(name);
    this.#unasked.delete(name);
    this.#run.history.isBypassed ||= this.#bypassed.has(name);
  }

  /** Call it for a mismatch. Returns whether the run is put back. */
  putBack(): boolean {
    const [patch] = this.#unasked.keys();
    if (patch === undefined || !this.#run.state.isRunning) return false;
    this.#run.reject(new MissingPatch(patch));
    return true;
  }

  /** Call it before a new call starts, once the replay has come to rest. */
  async checkCall(branch: Branch): Promise<void> {
    const { history, state, link } = this.#run;
    const { clock, client } = link.host.context.core;
    const paths = pathsOf(branch);
    const isBehind = (): boolean =>
      this.isInDoubt &&
      state.mayStart &&
      branch.lostAt === undefined &&
      paths.some((path) => history.firstUnreached(path) !== undefined || this.#isUnfollowed(path));
    if (isBehind() && paths.some((path) => history.mayLagAt(branch, path)))
      for (let leftMs = this.lagMs; leftMs > 0 && isBehind(); leftMs -= lagPollMs)
        await client.rest(lagPollMs, state.over);
    if (isBehind()) return void this.putBack();
    // The new calls of other branches are checked before any of them starts.
    await endOfTurn(clock);
    if (!state.mayStart) return;
    this.#noting ??= this.#noteBypasses().finally(() => {
      this.#noting = undefined;
    });
    await this.#noting;
  }

  async #noteBypasses(): Promise<void> {
    const { commands, records, link } = this.#run;
    const { context, claim } = link.host;
    for (const name of this.#unnoted) {
      const args = { queue: context.queue, claim, step: bypassOf(name), isPatched: false };
      const reply = await commands.change('record a patch', () =>
        context.core.executor.run(recordPatch, args),
      );
      if (reply === undefined) return;
      records.set(reply.value);
      this.#bypassed.add(name);
    }
  }

  /** Call it when the code of a branch, or the handler, has settled. */
  checkEnd(
    branch: Branch,
    outcome:
      | { readonly error: unknown }
      | { readonly value: unknown }
      | { readonly result: unknown },
  ): void {
    if (!this.isInDoubt || branch.lostAt !== undefined) return;
    // Any code may throw on its way to a patch, or return at its very top.
    if (has(outcome, 'error') && this.#run.throwerOf(outcome.error) === undefined) return;
    if ((branch.parent !== undefined || branch.position > 0) && this.#skips(branch.path ?? ''))
      this.putBack();
  }

  /** Whether suspending now would forget the timers and outcomes of calls behind a patch. */
  get wouldSleepThrough(): boolean {
    return (
      this.isInDoubt &&
      [...this.#run.open.parked].some(({ branch }) =>
        pathsOf(branch).some((path) => this.#skips(path)),
      )
    );
  }

  /** Whether a branch has reached all that came before an unasked patch, and not what came after. */
  #skips(path: string): boolean {
    const step = this.#run.history.firstUnreached(path);
    const [place] = this.#unasked.values();
    return step !== undefined && (this.#places.get(step) ?? -1) >= place!;
  }

  #isUnfollowed(path: string): boolean {
    const { patch, isLast } = this.#unfollowed.get(path) ?? {};
    if (patch === undefined) return false;
    // An execution that suspended had recorded the next call of every lane.
    const { hasCrashed, seen, passed, ended } = this.#run.records.header;
    // A retry keeps the patches, which even guarded code may reach only after new calls.
    const isRetried = passed === ended && !hasCrashed;
    if (
      !isRetried &&
      (isLast || hasCrashed || seen === undefined) &&
      this.#unasked.has(patch.name) &&
      this.#run.commands.nowMs < patch.startedMs + unfollowedMs
    )
      return true;
    this.#unfollowed.delete(path);
    return false;
  }
}

function pathsOf({ path = '', parent }: Branch): string[] {
  return parent === undefined ? [path] : [path, ...pathsOf(parent)];
}
