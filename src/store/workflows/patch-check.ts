/**
 * Notices code that is older than its run: the run took a patch that this execution has not asked about,
 * and the execution leaves its history. Code that has only dropped the guard follows the history.
 */
import { has } from '../../base/prototypes.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import { groupsOf, type Step } from '../../primitives/queue/step-record.ts';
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
/** If no call has followed a patch, no code can mismatch. The run is left to code that asks for this long. */
const unfollowedMs = 60_000;

export class PatchCheck {
  readonly #run: Run;
  readonly #asked = new Set<string>();
  /** By name, oldest first, with the place among the records. */
  readonly #unasked = new Map<string, number>();
  /** The places of the records after the first such patch. */
  readonly #places = new Map<Step, number>();
  /** By branch: a patch that is its last record, except perhaps for those of parallel lanes. */
  readonly #unfollowed = new Map<string, { readonly patch: Step; isLast: boolean }>();

  constructor(run: Run) {
    this.#run = run;
  }

  get isInDoubt(): boolean {
    return this.#unasked.size > 0 && (!this.#run.history.isEmpty || this.#unfollowed.size > 0);
  }

  get lagMs(): number {
    return Math.min(lagMsMax, this.#run.link.host.context.policy.visibilityMs / 4);
  }

  /** Call it for each record of another execution, in order. */
  add(step: Step): void {
    const { kind, name, result, branch = '' } = step;
    if (kind === 'patch') {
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
    if (isBehind()) this.putBack();
    // The new calls of other branches are checked before any of them starts.
    else await endOfTurn(clock);
  }

  /** Call it when the code of a branch, or the handler, has settled. */
  checkEnd(branch: Branch, outcome: object): void {
    if (!this.isInDoubt || branch.lostAt !== undefined) return;
    // Any code may throw on its way to a patch, or return at its very top.
    if (has(outcome, 'error') && this.#run.throwerOf(Reflect.get(outcome, 'error')) === undefined)
      return;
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
    const { hasCrashed, seen } = this.#run.records.header;
    if (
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
