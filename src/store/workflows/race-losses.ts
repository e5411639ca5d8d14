/** What a race reports about its losers. It comes from their records, so every replay reports the same. */
import { keyOf, labelOf, type Step } from '../../primitives/workflow/step-record.ts';
import { describeError, hasCode } from '../backends/calls/failures.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import { isPermanent, PermanentError } from '../items/item-run.ts';
import { reviveFailure } from '../items/recorded-failure.ts';
import type { Json } from '../values/formats.ts';
import type { Branch } from './branch.ts';
import { recordedResult } from './exact-result.ts';

/** A step or child that a losing branch had started. */
export interface RaceLoser {
  readonly name: string;
  /** Its branch and name, as in `delivery/0/shipped/parcels/0/3/label`. */
  readonly path: string;
  /** The step's idempotency key, or the id of the child's item. */
  readonly id: string;
  /** Only for a child: its queue. */
  readonly queue?: string;
  /** `unknown`: it was cut off, and may have had an effect. `stopped`: it was waiting, as for a retry. */
  readonly state: 'succeeded' | 'unknown' | 'failed' | 'stopped';
  /** What it returned, if that was recorded. */
  readonly result?: Json;
}

/** What the losers of a race have done. An error that the race throws has these properties too. */
export interface RaceLosses {
  /** The names of their steps and children that succeeded. */
  readonly succeeded: readonly string[];
  /** The names of those that were cut off, by their signal, a crash or a timeout, and may have had an effect. */
  readonly unknown: readonly string[];
  /** Each of their steps and children, with what is needed to undo it. */
  readonly losers: readonly RaceLoser[];
}

/** What a race has reported on an error, so that a race around it adds to that. */
const reported = new WeakMap<
  object,
  { readonly losers: readonly RaceLoser[]; readonly branch: Branch }
>();

export function losersOf(steps: readonly Step[], idOf: (step: Step) => string): RaceLoser[] {
  return steps
    .filter(({ kind }) => kind === 'step')
    .sort((a, b) => (a.order ?? Infinity) - (b.order ?? Infinity) || (keyOf(a) < keyOf(b) ? -1 : 1))
    .map((step) => {
      const { name, child, result, exact } = step;
      const loser = {
        name,
        path: labelOf(step),
        id: child ? nameOfWire(child.id) : idOf(step),
        ...(child && { queue: nameOfWire(child.queue) }),
        state: stateOf(step),
      };
      if (!result && exact === undefined) return loser;
      // Logging an error with its losers must not use a result that may be unreadable.
      const enumerable = !/unstorable"/i.test(exact ?? result!);
      const value = recordedResult({ ...step, failure: undefined });
      return Object.defineProperty(loser, 'result', { value, enumerable, writable: true });
    });
}

export function lossesOf(losers: readonly RaceLoser[]): RaceLosses {
  const named = (wanted: RaceLoser['state']) =>
    losers.flatMap(({ name, state }) => (state === wanted ? name : []));
  return { succeeded: named('succeeded'), unknown: named('unknown'), losers };
}

function stateOf(step: Step): RaceLoser['state'] {
  if (hasSucceeded(step)) return 'succeeded';
  if (step.effect === 'unknown') return 'unknown';
  return step.order === undefined ? 'stopped' : 'failed';
}

function hasSucceeded({ order, failure, effect }: Step): boolean {
  if (failure === undefined || effect === 'done') return order !== undefined || effect === 'done';
  // The work was done, and only its result could not be stored.
  const error = reviveFailure(failure);
  return hasCode(error, 'step-limit') || hasCode(error, 'answer-not-kept');
}

/** Adds the losses to a thrown value. One that cannot take properties becomes the cause of a new error. */
export function withLosses(thrown: unknown, own: readonly RaceLoser[], winner: Branch): object {
  const isObject = Object(thrown) === thrown && Object.isExtensible(thrown);
  const error = isObject
    ? (thrown as object)
    : new (isPermanent(thrown) ? PermanentError : Error)(describeError(thrown).error, {
        cause: thrown,
      });
  const inner = reported.get(error);
  const losers = inner?.branch.isWithin(winner) ? [...inner.losers, ...own] : own;
  // Release 0.5 left an application's own `losers` alone.
  const hasOwnLosers =
    Object.hasOwn(error, 'losers') && Reflect.get(error, 'losers') !== inner?.losers;
  reported.set(error, { losers, branch: winner });
  for (const [name, value] of Object.entries(lossesOf(losers)))
    if (name !== 'losers' || !hasOwnLosers)
      Reflect.defineProperty(error, name, {
        value,
        enumerable: true,
        writable: true,
        configurable: true,
      });
  return error;
}
