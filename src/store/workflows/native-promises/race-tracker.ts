/**
 * For `tracked-rules.ts`: finds the losers of native races, the waits that a later round of a loop has superseded, and the failures that
 * the handler has caught.
 *
 * `Promise.race` does not tell its losers, and the order of calls alone cannot tell a loser from a
 * wait that the handler still needs. So the promises of calls record how they are used: a race
 * passes the same `resolve` to each contender's `then`, and `await` reads a promise's
 * `constructor`. Both hooks are on a prototype of our own, because on a promise itself they would
 * turn off V8's fast paths for all promises.
 */
import { isPlainObject } from '../../../base/type-checks.ts';
import type { StepRef } from '../../../primitives/workflow/journal.ts';

/** A round: consecutive calls that began before any of them, or any other call, returned. */
interface Round {
  readonly calls: Contender[];
  /** The round's calls that have returned, in the order in which they did. */
  readonly ended: Contender[];
}

interface Race {
  size: number;
  winner?: Contender;
  /** The `reject` callback that the race passed to its first contender's `then`. */
  readonly reject: unknown;
  /**
   * Whether a failure ends the race, shown by one shared `reject`: true of `Promise.race`, not
   * `any`.
   */
  endsOnFailure?: boolean;
}

export interface Contender {
  readonly ref: StepRef;
  readonly tracker: RaceTracker;
  readonly round: Round;
  /**
   * The call that the handler awaited directly before it began this one, with no race in between.
   */
  readonly follows: Contender | undefined;
  race?: Race | undefined;
  /** The `reject` callback that this call shares with the other members of a `Promise.all`. */
  group?: unknown;
  /** The tracker's `returned` count when this call was last awaited, and when it returned. */
  awaitedAt?: number | undefined;
  returnedAt?: number;
  /** The step's `order` in the journal, once it has ended. */
  order?: number;
  /** It was awaited, or passed to a combinator such as `Promise.all`, while already awaited. */
  isShared?: boolean;
  /** Whether `then` was called with a callback on this call's promise. */
  hasCallback?: boolean;
  /** A `then` callback used its value, other than by wrapping it in an object or array. */
  hasReader?: boolean;
  /** The call is awaited or has a rejection handler, so the handler's code sees its failure. */
  isHandled?: boolean;
  /** Its promise's `constructor` has just been read, as a combinator does before it calls `then`. */
  wasResolved?: boolean;
}

/** Returns its argument, so that a subclass adds its private fields to that object. */
class Existing {
  constructor(target: object) {
    // biome-ignore lint/correctness/noConstructorReturn: that is the purpose of this class
    return target;
  }
}

/**
 * Links a promise to its call with a private field. A WeakMap would keep each run's calls alive
 * through young-generation collections, and so double their cost.
 */
class CallOfPromise extends Existing {
  readonly #call: Contender;

  constructor(promise: object, call: Contender) {
    super(promise);
    this.#call = call;
  }

  static get(promise: object): Contender | undefined {
    return #call in promise ? promise.#call : undefined;
  }
}

let isDeriving = false;

const tracked: object = Object.create(Promise.prototype, {
  constructor: {
    get(this: object) {
      const call = CallOfPromise.get(this);
      if (call !== undefined && !isDeriving) {
        const wasUnawaited = call.tracker.isUnawaited(call);
        call.isShared = call.awaitedAt !== undefined && !wasUnawaited;
        if (wasUnawaited) call.group = undefined;
        call.awaitedAt = call.tracker.returned;
        call.race = undefined;
        call.isHandled = true;
        call.wasResolved = true;
        if (wasUnawaited) call.tracker.onAwaitedAgain?.(call);
      }
      return Promise;
    },
  },
  // biome-ignore lint/suspicious/noThenProperty: this is the prototype of promises
  then: { value: trackedThen, writable: true, configurable: true },
  finally: { value: trackedFinally, writable: true, configurable: true },
});

/** The built-in reads `constructor` and passes native callbacks, which would look like a race. */
function trackedFinally(this: Promise<unknown>, onEnd?: () => void): Promise<unknown> {
  const call = CallOfPromise.get(this)!;
  if (call.ref.kind !== 'step') return Promise.prototype.finally.call(this, onEnd);
  call.isHandled = true;
  call.hasCallback = true;
  isDeriving = true;
  const derived = Promise.prototype.finally.call(this, onEnd);
  isDeriving = false;
  return derived;
}

function trackedThen(
  this: Promise<unknown>,
  onValue?: (value: unknown) => unknown,
  onError?: (error: unknown) => unknown,
): Promise<unknown> {
  const call = CallOfPromise.get(this)!;
  if (isDeriving) return track(Promise.prototype.then.call(this, onValue, onError), call);
  if (typeof onValue === 'function' && call.tracker.isUnawaited(call)) {
    call.race = undefined;
    call.group = undefined;
    call.awaitedAt = undefined;
    call.tracker.onAwaitedAgain?.(call);
  }
  let observe = onValue;
  let observeError = onError;
  if (typeof onError === 'function') call.isHandled = true;
  if (typeof onValue === 'function' && isResolver(onValue)) {
    const { races, rejections, onRace } = call.tracker;
    const race = races.getOrInsertComputed(onValue, () => ({ size: 0, reject: onError }));
    race.size++;
    race.endsOnFailure = race.reject === onError;
    const isFirst = race.size === 1 && call.wasResolved && call.tracker.lastGroup !== onError;
    if (onRace !== undefined && (race.size > 1 || (isFirst && isInsideRace()))) onRace();
    call.tracker.lastGroup = onError;
    call.wasResolved = false;
    call.race = race;
    call.group = onError;
    call.awaitedAt = call.tracker.returned;
    observe = (value) => {
      race.winner ??= call;
      return onValue(value);
    };
    if (typeof onError === 'function') {
      observeError = (error) => {
        if (race.endsOnFailure) race.winner ??= call;
        if (race.winner === undefined || race.winner === call)
          rejections.set(onError, rejections.get(onError) ?? call);
        return onError(error);
      };
    }
  } else if (typeof onValue === 'function') {
    call.hasCallback = true;
    observe = (value) => {
      const mapped = onValue(value);
      if (onValue.length > 0 && (mapped === value || !isWrapper(mapped))) call.hasReader = true;
      return mapped;
    };
  }
  isDeriving = true;
  const derived = Promise.prototype.then.call(this, observe, observeError);
  isDeriving = false;
  return track(derived, call);
}

function isWrapper(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return Array.isArray(value) || isPlainObject(value);
}

function isResolver(callback: (value: unknown) => unknown): boolean {
  return callback.name === '' && /\[native code\]\s*}\s*$/.test(String(callback));
}

/** With one call, a race looks like `Promise.all`. Only a warning depends on telling them apart. */
function isInsideRace(): boolean {
  const frames = String(new Error().stack).split('\n', 5);
  return frames.some((frame) => /\b(?:Function|Promise)\.(?:race|any) /.test(frame));
}

/** Makes the promise, and those derived from it, record in `call` how they are used. */
export function track<Value>(promise: Promise<Value>, call: Contender): Promise<Value> {
  // The application may have replaced the global class since this module was loaded.
  if (Object.getPrototypeOf(promise) !== Object.getPrototypeOf(tracked)) {
    call.isHandled = true;
    return promise;
  }
  return Object.setPrototypeOf(new CallOfPromise(promise, call), tracked);
}

export class RaceTracker {
  /** How many calls have returned. */
  returned = 0;
  readonly onAwaitedAgain: ((call: Contender) => void) | undefined;
  readonly onRace: (() => void) | undefined;
  /** By the shared `resolve` callback. A WeakMap's chains of entries would block the collector. */
  readonly races = new Map<unknown, Race>();
  /** By the shared `reject` callback of a `Promise.all` or race: the call whose failure ended it. */
  readonly rejections = new Map<unknown, Contender>();
  lastGroup: unknown;
  #round: Round = { calls: [], ended: [] };
  /** The call that has just returned, while the code that awaits it directly runs. */
  #resumed: Contender | undefined;
  /**
   * The failed calls that were not yet awaited or caught at the last check, with their `order` in
   * the journal.
   */
  readonly #failures = new Map<Contender, number>();
  #caught: number | undefined;
  /** By name: the waits that a later one may supersede. */
  readonly #waits = new Map<string, Contender[]>();

  constructor(onAwaitedAgain?: (call: Contender) => void, onRace?: () => void) {
    this.onAwaitedAgain = onAwaitedAgain;
    this.onRace = onRace;
  }

  begin(ref: StepRef): Contender {
    const call = { ref, tracker: this, round: this.#round, follows: this.#resumed };
    this.#round.calls.push(call);
    return call;
  }

  /**
   * Call it right after settling the call's promise.
   * @param failedAt the step's `order` in the journal, if it failed
   */
  end(call: Contender, failedAt?: number): void {
    call.returnedAt = ++this.returned;
    call.round.ended.push(call);
    this.#round = { calls: [], ended: [] };
    if (failedAt !== undefined) this.#failures.set(call, failedAt);
    if (this.#waits.size === 0) return;
    this.#resumed = call;
    void Promise.resolve().then(() => {
      if (this.#resumed === call) this.#resumed = undefined;
    });
  }

  /** The journal `order` of the latest recorded failure that has reached the handler's code. */
  get caught(): number | undefined {
    for (const [call, order] of this.#failures) {
      if (!call.isHandled) continue;
      this.#caught = Math.max(this.#caught ?? 0, order);
      this.#failures.delete(call);
    }
    return this.#caught;
  }

  /** The `order` of the failure that rejected this call's `Promise.all`, if nothing else awaits it. */
  rejectedBy({ group, isShared }: Contender): number | undefined {
    const failed = typeof group === 'function' ? this.rejections.get(group) : undefined;
    return isShared ? undefined : failed?.order;
  }

  /** The `order` of the call that beat this one in a race, or rejected its `Promise.all`. */
  outrunBy(call: Contender): number | undefined {
    return this.hasLostRace(call) ? call.race!.winner!.order : this.rejectedBy(call);
  }

  /** Whether nothing awaits a step now, because it lost a race or its `Promise.all` was rejected. */
  isUnawaited(call: Contender): boolean {
    return call.ref.kind === 'step' && !call.isShared && this.outrunBy(call) !== undefined;
  }

  /** Like {@link hasLost}, but only for a call that was itself passed to a race. */
  hasLostRace(call: Contender): boolean {
    return isRacing(call) && this.hasLost(call);
  }

  /**
   * Whether a concurrent call returned while the handler awaited this one, and the handler has not
   * awaited it again.
   */
  hasLost(call: Contender): boolean {
    return winnerOver(call) !== undefined;
  }

  /**
   * Returns the earlier waits that this one replaces. Call it once per wait, after the calls that
   * start with it have begun. With `repeatsEvents`, a wait that lost a race may hand its event to
   * this one even if a `then` callback has seen it.
   */
  supersededBy(wait: Contender, repeatsEvents: boolean): Contender[] {
    const superseded: Contender[] = [];
    const kept: Contender[] = [];
    for (const earlier of this.#waits.get(wait.ref.name) ?? []) {
      if (earlier.round !== wait.round && supersedes(wait, earlier, repeatsEvents))
        superseded.push(earlier);
      else if (earlier.returnedAt === undefined) kept.push(earlier);
    }
    kept.push(wait);
    this.#waits.set(wait.ref.name, kept);
    return superseded;
  }
}

function supersedes(wait: Contender, earlier: Contender, repeatsEvents: boolean): boolean {
  const winner = winnerOver(earlier);
  if (winner === undefined || isAlike(winner.ref, earlier.ref, false)) return false;
  const isRace = isRacing(earlier);
  // Dropping a wait that is still needed would stall the run forever. So without an observed race,
  // keep it if the winner was work, or if the handler simply awaited the winner and then went on.
  const isWork = winner.ref.kind === 'step' || winner.ref.kind === 'race';
  if (!isRace && (isWork || followsDirectly(wait, winner))) return false;
  // A loop's next round has as many waits of this name. With fewer, another lane is still waiting.
  const waitsIn = ({ calls }: Round) => calls.filter(({ ref }) => isAlike(ref, wait.ref, false));
  if (!isRace && waitsIn(wait.round).length < waitsIn(earlier.round).length) return false;
  const isNextRound = wait.round.calls.some(
    (call) => call !== wait && isAlike(call.ref, winner.ref, true),
  );
  if (earlier.returnedAt === undefined) return isRace || isNextRound;
  // The earlier wait lost a race, but still received its event before the loop began this wait.
  if (!earlier.hasCallback) return isRace;
  return isRace && isNextRound && (repeatsEvents || !earlier.hasReader);
}

function isRacing({ race }: Contender): boolean {
  return race !== undefined && race.size > 1;
}

function followsDirectly(call: Contender, earlier: Contender): boolean {
  for (let each = call.follows; each !== undefined; each = each.follows)
    if (each === earlier) return true;
  return false;
}

/**
 * The call that beat this one, if any. A race is invisible when an async function wraps the call,
 * so the calls that began together with it then count as its rivals.
 */
function winnerOver(call: Contender): Contender | undefined {
  const { race, round, group, awaitedAt } = call;
  const isRival = (other: Contender): boolean =>
    other === call || group === undefined || other.group !== group;
  const winner = isRacing(call) ? race!.winner : round.ended.find(isRival);
  if (winner === undefined || winner === call || awaitedAt === undefined) return undefined;
  return awaitedAt < winner.returnedAt! || winner === race?.winner ? winner : undefined;
}

/** Compares kind and name, optionally without digits, because loops often number their calls. */
function isAlike(a: StepRef, b: StepRef, ignoresNumbers: boolean): boolean {
  const stem = ({ name }: StepRef): string => (ignoresNumbers ? name.replace(/\d+/g, '') : name);
  return a.kind === b.kind && stem(a) === stem(b);
}
