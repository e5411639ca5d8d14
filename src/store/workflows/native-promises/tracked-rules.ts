/**
 * The released rules for calls that the handler passes to `Promise.race` and `Promise.all`. Those do not
 * say which calls they no longer need, so these rules infer it, among the calls of one branch. They exist
 * for compatibility: `run.race()` and `run.map()` decide nothing by them, and no rule is to be added.
 */
import { QuorateError } from '../../../base/errors.ts';
import { warnOnce } from '../../../base/warnings.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import { after } from '../../../ports/sleep.ts';
import { type Deadline, deadlinesMax } from '../../../primitives/workflow/deadlines.ts';
import { keyOf, type Step, type StepRef } from '../../../primitives/workflow/step-record.ts';
import { isPermanent } from '../../items/item-run.ts';
import type { Branch, Call } from '../branch.ts';
import { hasCopy } from '../event-copies.ts';
import { mayBeLeft } from '../left-calls.ts';
import type { OpenCalls } from '../open-calls.ts';
import type { PromiseRules } from '../promise-rules.ts';
import type { HostLink } from '../step-host.ts';
import type { StepRecords } from '../step-records.ts';
import { type Contender, RaceTracker, track } from './race-tracker.ts';

/** How long an idle handler gets to make its next call before its held steps go on after all. */
const holdIdleMsMax = 5_000;

export class TrackedRules implements PromiseRules {
  hasRaced = false;
  readonly #link: HostLink;
  readonly #open: OpenCalls;
  readonly #records: StepRecords;
  readonly #restart: (call: Call) => void;
  /** `named` has the latest step of each name. */
  readonly #branches = new Map<Branch, { tracker: RaceTracker; named: Map<string, Contender> }>();
  /** The sleeps and waits whose time counts from their start. */
  readonly #timers: Contender[] = [];

  /** @param restart continues a held or parked call */
  constructor(
    link: HostLink,
    open: OpenCalls,
    records: StepRecords,
    restart: (call: Call) => void,
  ) {
    this.#link = link;
    this.#open = open;
    this.#records = records;
    this.#restart = restart;
  }

  checkUnique(branch: Branch, name: string): void {
    const { tracker, named } = this.#of(branch);
    const twin = named.get(name);
    if (twin === undefined || twin.returnedAt !== undefined) return;
    if (tracker.hasLost(twin) || tracker.rejectedBy(twin) !== undefined) return;
    const text = `step "${name}" is already running: give parallel steps distinct names`;
    throw new QuorateError('invalid-name', text);
  }

  begin(call: Call, promise: Promise<unknown>, role: 'step' | 'timer' | 'other'): void {
    const { branch, ref } = call;
    const { tracker, named } = this.#of(branch);
    // A patch is not part of any round, so adding one changes no inference.
    const contender = (ref.kind === 'patch' ? new RaceTracker() : tracker).begin(ref);
    if (role === 'step') named.set(ref.name, contender);
    if (role === 'timer') this.#timers.push(contender);
    call.tracking = contender;
    track(promise, contender);
  }

  returned(call: Call, isRecordedFailure: boolean): void {
    const contender = this.#contenderOf(call);
    if (call.order !== undefined) contender.order = call.order;
    contender.tracker.end(contender, isRecordedFailure ? contender.order : undefined);
  }

  noteCaught(branch: Branch, isRunning: boolean): number | undefined {
    const { tracker } = this.#of(branch);
    const { caught } = tracker;
    if (caught === undefined || caught <= branch.caught || !isRunning) return caught;
    branch.caught = caught;
    if (tracker.rejections.size === 0) return caught;
    for (const call of this.#open.all()) {
      if (call.branch !== branch || call.state === 'queued' || call.ref.kind !== 'step') continue;
      call.stoppedBy ??= tracker.rejectedBy(this.#contenderOf(call));
      const isStopped = call.state === 'parked' && this.mustStop(call, this.#records.get(call.key));
      if (isStopped || (call.state === 'held' && call.stoppedBy !== undefined)) this.#restart(call);
    }
    return caught;
  }

  mustStop({ stoppedBy }: Call, step: Step | undefined): boolean {
    return stoppedBy !== undefined && step?.retryAtMs !== undefined;
  }

  mustHold(call: Call): boolean {
    const contender = this.#contenderOf(call);
    return contender.tracker.isUnawaited(contender);
  }

  isOutrun(call: Call): boolean {
    const contender = this.#contenderOf(call);
    return contender.tracker.outrunBy(contender) !== undefined;
  }

  supersede(call: Call): number[] {
    const contender = this.#contenderOf(call);
    const { name, workflow, core } = this.#link.host.context;
    const superseded = contender.tracker.supersededBy(contender, workflow !== undefined);
    if (superseded.some(({ race }) => (race?.size ?? 0) < 2)) {
      const text = `a handler of "${name}" waits for "${contender.ref.name}" again, so its earlier wait counts as the loser of a race, and never returns: use run.race(), or run.map() if both waits are needed`;
      warnOnce(text, core.logger);
    }
    return superseded.flatMap(({ ref }) => {
      const call = this.#open.get(keyOf(ref));
      if (call !== undefined) call.isSuperseded = true;
      return this.#records.get(ref)?.superseded ? [] : ref.occurrence;
    });
  }

  unfinishedWork(returned: number): Call | undefined {
    const isUsed = (call: Call): boolean => !isUnused(this.#contenderOf(call));
    return this.#open.all().find((call) => {
      const { kind } = call.ref;
      const { awaitedAt, tracker } = this.#contenderOf(call);
      // The code after an awaited sleep is lost too. A wait may listen in the background while the handler goes on.
      const isAwaited = kind === 'sleep' ? awaitedAt !== undefined : awaitedAt === tracker.returned;
      const isWork = kind === 'step' || kind === 'race' || isAwaited;
      const isLost = call.branch.lostAt !== undefined || call.isSuperseded || this.isOutrun(call);
      return isWork && !isLost && !mayBeLeft(call, returned, isUsed);
    });
  }

  get awaitsCall(): boolean {
    return this.#open
      .all()
      .map((call) => this.#contenderOf(call))
      .some(({ isHandled, hasCallback, race }) =>
        this.hasRaced && race?.size === 1 ? false : isHandled || hasCallback,
      );
  }

  losers(): Call[] {
    return this.#open
      .all()
      .filter((call) => call.state === 'working' && hasLostRace(this.#contenderOf(call)));
  }

  unread(): StepRef[] {
    return this.#timers.flatMap((wait) => {
      const step = wait.ref.kind === 'wait' ? this.#records.get(wait.ref) : undefined;
      if (step?.result === undefined) return [];
      const isLoser = !wait.hasReader && hasLostRace(wait);
      // Since its release, a wait has consumed the event of a plain `send()` even if nothing awaits it.
      const isIgnored = (step.kept !== undefined || hasCopy(step)) && isUnused(wait);
      return isLoser || isIgnored ? wait.ref : [];
    });
  }

  watchHeld(): Cancel | undefined {
    const { host } = this.#link;
    const calls = [...this.#open.held].filter((call) => this.#contenderOf(call).hasCallback);
    if (calls.length === 0 || host.aborted) return undefined;
    if (![...this.#open.parked].every((call) => hasLostRace(this.#contenderOf(call))))
      return undefined;
    const { core, policy } = host.context;
    return after(core.clock, Math.min(holdIdleMsMax, policy.visibilityMs / 2), () => {
      for (const call of calls) {
        this.#contenderOf(call).isShared = true;
        if (call.state === 'held') this.#restart(call);
      }
    });
  }

  causeToStop(call: Call, error: unknown, thrower: Call | undefined): number | undefined {
    const { ref, stoppedBy, branch } = call;
    const contender = this.#contenderOf(call);
    if (ref.kind !== 'step' || call.state === 'queued') return undefined;
    if (stoppedBy !== undefined) return stoppedBy;
    // A retry reruns an uncaught failure and goes on from there, but replays a caught one.
    if ((contender.tracker.rejectedBy(contender) ?? 0) > branch.caught) return undefined;
    const thrownAt = thrower?.order;
    // After an ordinary error, a retry may get further and await the loser of a race after all.
    if (thrownAt === undefined)
      return isPermanent(error) ? contender.tracker.outrunBy(contender) : undefined;
    return thrownAt <= branch.root.caught ? thrownAt : undefined;
  }

  deadlines(failed: Call | undefined): Deadline[] {
    const thrower = failed && { ...this.#contenderOf(failed), order: failed.order };
    const deadlines = this.#timers.flatMap(({ ref, race, group }) => {
      if (race === undefined) return [];
      // A race against an async function looks like a `Promise.all`. Take it for a race, because
      // sleeping again is the smaller harm.
      const isJoined = group === thrower?.group && race !== thrower?.race;
      const isRival = !isJoined && thrower?.ref.branch === ref.branch;
      const winner = race.winner ?? (isRival ? thrower : undefined);
      const lostTo = winner?.ref.kind === 'step' ? winner.order : undefined;
      return lostTo === undefined ? [] : { step: ref, lostTo };
    });
    return deadlines.slice(-deadlinesMax);
  }

  #contenderOf(call: Call): Contender {
    return call.tracking as Contender;
  }

  #of(branch: Branch): { tracker: RaceTracker; named: Map<string, Contender> } {
    let state = this.#branches.get(branch);
    if (state !== undefined) return state;
    const { name, workflow, core } = this.#link.host.context;
    const onAwaitedAgain = ({ ref }: Contender): void => {
      const call = this.#open.get(keyOf(ref));
      if (call?.state === 'held') this.#restart(call);
    };
    const onRace = (): void => {
      this.hasRaced = true;
      warnOnce(
        `workflow "${name}" passes a call to Promise.race or Promise.any, whose losers go on: use run.race(), which stops them`,
        core.logger,
      );
    };
    state = { tracker: new RaceTracker(onAwaitedAgain, workflow && onRace), named: new Map() };
    this.#branches.set(branch, state);
    return state;
  }
}

const isUnused = ({ isHandled, hasCallback, awaitedAt }: Contender): boolean =>
  !isHandled && !hasCallback && awaitedAt === undefined;

const hasLostRace = (contender: Contender): boolean => contender.tracker.hasLostRace(contender);
