/**
 * `run.race()`. The first branch to settle wins, which the order of outcomes decides. The race returns
 * once the store has its winner, and nothing of the other branches is running.
 */

import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import { has } from '../../base/prototypes.ts';
import { shortLived } from '../../base/short-lived.ts';
import { whenStopped } from '../../primitives/queue/wind-down.ts';
import { decideRace, type Loser, losersPerCall } from '../../primitives/workflow/branch-rules.ts';
import {
  groupPath,
  keyOf,
  labelOf,
  refOf,
  type Step,
} from '../../primitives/workflow/step-record.ts';
import { escaped } from '../backends/key-layout.ts';
import { recordFailure, reviveFailure } from '../items/recorded-failure.ts';
import { latestLockScope } from '../runtime/lock-scopes.ts';
import { Branch, type Call, type Outcome } from './branch.ts';
import { runBranch } from './call-context.ts';
import { markLost } from './lost-promises.ts';
import { losersOf, lossesOf, withLosses } from './race-losses.ts';
import { unfollowedEvents } from './skipped-events.ts';
import type { Plan, StepRunner } from './step-runner.ts';

const effects = { returned: 'done', stopped: 'none', unknown: 'unknown' } as const;

/** @throws QuorateError `invalid-config`, `invalid-name` */
export function planRace(runner: StepRunner, given: Record<string, () => unknown>): Plan {
  const entries = typeof given === 'object' && given !== null ? Object.entries(given) : [];
  if (entries.length === 0)
    throw wrongValue('branches', given, 'an object with at least one function');
  for (const [key, work] of entries) {
    escaped(key);
    if (typeof work === 'function') continue;
    const text = `branch "${key}" of a race must be a function, not ${typeof work}: write ${key}: () => run.step(…), so that the race can start and stop it`;
    throw new QuorateError('invalid-config', text);
  }
  let race: Race;
  return {
    begin(call) {
      race = new Race(runner, call);
      race.begin(entries);
    },
    start: () => race.stopLosers(),
  };
}

class Race {
  readonly #runner: StepRunner;
  readonly #call: Call;
  readonly #path: string;
  readonly #lastLockBefore = latestLockScope();
  readonly #branches = new Map<string, Branch>();
  /** What the function of each branch has returned. */
  readonly #returned = new Map<Branch, unknown>();
  #won: { readonly winner: string; readonly seen: number; readonly outcome: Outcome } | undefined;
  /** The losers' calls that were working when the race was decided. */
  #working: readonly Call[] = [];

  constructor(runner: StepRunner, call: Call) {
    this.#runner = runner;
    this.#call = call;
    this.#path = groupPath(call.ref);
  }

  begin(entries: readonly [string, () => unknown][]): void {
    const { records, history, patches } = this.#runner;
    const call = this.#call;
    for (const [key] of entries) {
      const seenAsLoser = (): number | undefined => {
        const record = records.get(call.key);
        return record?.winner === key && record.failure === undefined ? undefined : record?.seen;
      };
      this.#branches.set(key, new Branch(call, `${this.#path}/${escaped(key)}`, seenAsLoser));
    }
    if (call.branch.isRacing) call.branch.groups.push([...this.#branches.values()]);
    const { winner, seen, failure } = records.get(call.key) ?? {};
    if (winner !== undefined && !this.#branches.has(winner)) {
      if (patches.putBack()) return;
      return this.#runner.reject(history.report(labelOf(call.ref), `${this.#path}/${winner}`));
    }
    const branches = [...this.#branches.values()];
    const strays =
      winner === undefined
        ? records
            .within(this.#path)
            .filter((step) => !branches.some((branch) => isIn(step, branch)))
        : [];
    if (strays.length > 0 && patches.putBack()) return;
    for (const step of strays) history.skip(call, step);
    call.outcome = shortLived(() => this.#outcome());
    call.unread = shortLived((leaving) =>
      this.#unfollowed([...this.#branches.values()].filter((branch) => !leaving?.isWithin(branch))),
    );
    for (const [key, work] of entries) {
      const branch = this.#branches.get(key)!;
      const start = () => this.#returned.set(branch, work()).get(branch);
      runBranch(branch, start, (outcome) => this.#settled(key, outcome));
    }
    if (winner === undefined || failure === undefined) return;
    // The winner's own code threw. The race must throw again even if that code now does not.
    this.#won = { winner, seen: seen!, outcome: { error: reviveFailure(failure) } };
    this.#runner.start(call);
  }

  #settled(key: string, outcome: Outcome): void {
    const runner = this.#runner;
    const call = this.#call;
    const record = runner.records.get(call.key);
    if (this.#won?.winner === key && has(outcome, 'error')) this.#won = { ...this.#won, outcome };
    if (call.state !== 'branching' || this.#won !== undefined || (record?.winner ?? key) !== key)
      return;
    runner.state.continued();
    if (record === undefined) runner.patches.checkEnd(this.#branches.get(key)!, outcome);
    this.#won = { winner: key, seen: record?.seen ?? runner.root.last?.order ?? 0, outcome };
    call.isDeciding = !runner.records.within(this.#path).some(({ kind }) => kind === 'step');
    runner.open.move(call, 'working');
    // A replay lets the losers go on to where they stopped, which is before the race's own outcome.
    if (record?.order === undefined)
      this.#working = runner.close(this.#losers(), this.#lastLockBefore);
    runner.start(call);
  }

  /** Resolves to the race's record once it has ended. A later attempt can take over at any point. */
  async stopLosers(): Promise<Step | undefined> {
    const { records, callbacks, state, commands, link } = this.#runner;
    if (records.get(this.#call.key)?.failure !== undefined) {
      await this.#runner.whenQuiet();
      this.#working = this.#runner.close(this.#losers(), this.#lastLockBefore);
    }
    // Children and timers must not wait for a slow step.
    if (this.#working.some((call) => callbacks.isRunning(call) || call.ref.kind === 'race')) {
      const working = this.#working.map(({ ref, key }) =>
        ref.kind === 'race' ? `${groupPath(ref)}/` : key,
      );
      const [keys, races] = [new Set(working), working.filter((each) => each.endsWith('/'))];
      const isIdle = (step: Step): boolean =>
        !keys.has(keyOf(step)) &&
        step.kind !== 'race' &&
        !races.some((path) => step.branch!.startsWith(path));
      const idle = this.#steps().filter((step) => step.endedMs === undefined && isIdle(step));
      if (
        !(await this.#send(
          idle.map((step) => this.#loser(step)),
          false,
        ))
      )
        return undefined;
    }
    await Promise.all(this.#working.map(({ work }) => work));
    if (!state.mayStart) return undefined;
    const steps = this.#steps();
    const children = steps.filter(({ child, order }) => child !== undefined && order === undefined);
    const losers = this.#unfinished(steps).map((step) => this.#loser(step));
    let race = await this.#send(losers, children.length === 0);
    for (let at = 0; race !== undefined && at < children.length; at += losersPerCall) {
      const some = children.slice(at, at + losersPerCall);
      const links = some.map(({ child }) => ({ queue: child!.queue, id: child!.id }));
      const poll = () => link.host.context.core.executor.poll(whenStopped, links, state.over);
      let reply = await commands.request('wait for cancelled children', poll, state.over);
      while (reply?.value === null && state.mayStart)
        reply = await commands.request('wait for cancelled children', poll, state.over);
      const endings = reply?.value;
      if (!endings) return undefined;
      const known = some.flatMap((step, at) =>
        endings[at] ? { step: refOf(step), effect: effects[endings[at]] } : [],
      );
      const isLast = at + losersPerCall >= children.length;
      if (isLast || known.length > 0) race = await this.#send(known, isLast);
    }
    // The outcome comes from the records, so that every replay computes the same one.
    const hasSteps = steps.some(({ kind, order }) => kind === 'step' && order === undefined);
    return race !== undefined && (!hasSteps || (await records.load())) ? race : undefined;
  }

  #losers(): Branch[] {
    return [...this.#branches].flatMap(([key, branch]) =>
      key === this.#won!.winner ? [] : branch,
    );
  }

  #steps(): Step[] {
    const winner = this.#branches.get(this.#won!.winner)!;
    return this.#runner.records.within(this.#path).filter((step) => !isIn(step, winner));
  }

  /** The pending steps, and the sleeps and waits that no step has followed. A retry of the race repeats them. */
  #unfinished(steps: readonly Step[]): Step[] {
    const unreached = steps.filter((step) => !this.#runner.history.hasReached(step));
    const unfollowed = new Set([
      ...this.#unfollowed(this.#losers()),
      ...unfollowedEvents(unreached, steps).map(keyOf),
    ]);
    return steps
      .filter((step) => {
        if (step.endedMs === undefined) return true;
        const isPause = (step.kind === 'sleep' || step.kind === 'wait') && step.order !== undefined;
        if (!isPause || step.lostIn !== undefined) return false;
        return step.order! > this.#won!.seen || unfollowed.has(keyOf(step));
      })
      .sort((a, b) => (b.order ?? Number.MAX_SAFE_INTEGER) - (a.order ?? Number.MAX_SAFE_INTEGER));
  }

  #unfollowed(branches: readonly Branch[]): string[] {
    const { records } = this.#runner;
    return branches.flatMap((branch) =>
      unfollowedIn(branch, ({ key }) => hasRun(records.get(key), this.#token)),
    );
  }

  get #token(): number {
    return this.#runner.link.host.claim.token;
  }

  /** An attempt that this claim started has been reported, or never ran. */
  #loser(step: Step): Loser {
    return { step: refOf(step), effect: step.token === this.#token ? 'none' : undefined };
  }

  /** Each command puts its events first, so the latest ones must come first in `losers`. */
  async #send(losers: readonly Loser[], ends: boolean): Promise<Step | undefined> {
    const { winner, seen, outcome } = this.#won!;
    const isOwnError = has(outcome, 'error') && this.#runner.throwerOf(outcome.error) === undefined;
    const failure = isOwnError ? recordFailure(outcome.error) : undefined;
    for (let at = 0; ; at += losersPerCall) {
      const isLast = at + losersPerCall >= losers.length;
      const args = {
        winner,
        seen,
        failure,
        losers: losers.slice(at, at + losersPerCall),
        ends: ends && isLast,
      };
      const race = await this.#runner.commands.about(this.#call, 'record a race', decideRace, args);
      if (isLast || race === undefined) return race;
    }
  }

  #outcome(): Outcome {
    const { winner, outcome } = this.#won!;
    const call = this.#call;
    this.#runner.close(this.#losers(), this.#lastLockBefore);
    for (const loser of this.#losers()) {
      const cut = loser
        .tree()
        .flatMap(({ calls }) => calls.filter(({ returnedAt }) => !returnedAt));
      for (const { promise } of cut) markLost(promise);
      if (cut.length === 0) continue;
      // The branch may have returned the promise of a call outside the race, which still settles.
      if (call.branch.open.size === 1) markLost(this.#returned.get(loser));
      this.#runner.hasCutLoser = true;
    }
    const losers = losersOf(this.#steps(), (step) => this.#runner.callbacks.idOf(step));
    if (has(outcome, 'value'))
      return { value: { winner, value: outcome.value, ...lossesOf(losers) } };
    const branch = this.#branches.get(winner)!;
    call.reruns = [call.order!, ...branch.uncaught(outcome.error)];
    return { error: withLosses(outcome.error, losers, branch) };
  }
}

function isIn(step: Step, { path }: Branch): boolean {
  return step.branch === path || step.branch!.startsWith(`${path}/`);
}

function hasRun(step: Step | undefined, ownToken: number): boolean {
  if (step === undefined) return false;
  const { child, order, failures, effect, token = ownToken } = step;
  return (child ?? order ?? effect) !== undefined || Boolean(failures) || token !== ownToken;
}

/**
 * The keys of the sleeps and waits in a branch after which it has run no step or child. A step in another
 * branch of the same race or map does not follow them.
 * @param laterAt how many calls had returned when the latest step that can follow them from outside began
 */
function unfollowedIn(branch: Branch, hasRun: (call: Call) => boolean, laterAt = -1): string[] {
  const latestIn = (branches: readonly Branch[]): number => {
    let latest = -1;
    for (const { calls } of branches)
      for (const call of calls)
        if (call.ref.kind === 'step' && call.beganAt > latest && hasRun(call))
          latest = call.beganAt;
    return latest;
  };
  const own = Math.max(laterAt, latestIn([branch]));
  const ofGroups = branch.groups.map((group) => latestIn(group.flatMap((each) => each.tree())));
  const [first = -1, second = -1] = ofGroups.toSorted((a, b) => b - a);
  const keys = branch.calls
    .filter(({ ref }) => ref.kind === 'sleep' || ref.kind === 'wait')
    .filter(({ returnedAt = Infinity }) => returnedAt > Math.max(own, first))
    .map(({ key }) => key);
  const inner = branch.groups.flatMap((group, at) => {
    const outside = Math.max(own, ofGroups[at] === first ? second : first);
    return group.flatMap((each) => unfollowedIn(each, hasRun, outside));
  });
  return keys.concat(inner);
}
