/**
 * Chooses the faults of a seed's runs. A fault strikes at a *point*: before or after the nth call of some
 * name, on whichever instance makes it. That address mostly stays valid when other faults are removed.
 */
import type { Random } from '../ports/random.ts';
import type { Settings, StoreFaultKind } from './options.ts';

/** A `confirmation` is the response to a workload call. */
export type CallType = 'write' | 'read' | 'outside' | 'timer' | 'confirmation';
export type Side = 'before' | 'after';

export interface Call {
  readonly type: CallType;
  readonly name: string;
  /** From 1, across all instances. */
  readonly occurrence: number;
  /** The workload call that made it, if any. */
  readonly request?: number | undefined;
  /** Its first argument, if that is a text. */
  readonly statement?: string | undefined;
}

export interface Fault {
  readonly kind: StoreFaultKind;
  readonly call: Call;
  readonly side: Side;
  /** A reply is lost only briefly, a partition is short, a replacement starts late, a deploy drains, or some instances survive a recovery. */
  readonly isVariant: boolean;
}

/** Everything that decides a run. */
export interface Plan {
  /** Seeds the workload, the delays and the instances. */
  readonly scenario: number;
  readonly calls: number;
  readonly faults: readonly Fault[];
  /** Whether polling loops may be slowed down. A failure must then be confirmed without that. */
  readonly slowsPolling?: boolean;
}

/** How long a partition lasts: longer than a session and a call's timeout. */
export const cutMs = 15_000;

/** Where each kind of fault can make a difference. */
const sides: Record<StoreFaultKind, Partial<Record<CallType, readonly Side[]>>> = {
  crash: {
    write: ['before', 'after'],
    // A read has no effect, so a crash after it is the same.
    read: ['before'],
    outside: ['before', 'after'],
    timer: ['before'],
    confirmation: ['before', 'after'],
  },
  recovery: { confirmation: ['after'], outside: ['after'], write: ['after'] },
  'lost-reply': { write: ['after'], outside: ['after'] },
  partition: { write: ['before'], read: ['before'], outside: ['after'] },
  deploy: { write: ['before'], outside: ['before'], timer: ['before'] },
  'give-up': {},
};

/** It strikes at no call of an instance, but when another fault has cut a request off. */
export const giveUp: Fault = {
  kind: 'give-up',
  call: { type: 'confirmation', name: 'repeat', occurrence: 1 },
  side: 'before',
  isVariant: false,
};

/** An item has five attempts by default, and a scheduled run three, so more faults could fail a sound program. */
const faultsMax = 2;
/** How many calls of each name come first. */
const firstCalls = 2;
/** A worker makes these by itself, so the application's own calls are better targets. */
const housekeeping = /: (claim|journal|workflows)$/;

/**
 * The runs that follow one without faults, in phases.
 * @param calls what that run called
 */
export function phasesOf(clean: Plan, calls: readonly Call[], settings: Settings, random: Random) {
  const all = calls
    .toSorted((a, b) => a.occurrence - b.occurrence)
    .flatMap((call) =>
      settings.faults.flatMap((kind) =>
        (sides[kind][call.type] ?? []).map((side) => ({ kind, call, side, isVariant: false })),
      ),
    );
  const isFirst = ({ call }: Fault) => call.occurrence <= firstCalls;
  const alone = (faults: Fault[]): Plan[] => faults.map((fault) => ({ ...clean, faults: [fault] }));
  const targets = all.filter(({ call }) => call.occurrence === 1 || !housekeeping.test(call.name));
  const crashes = targets.filter(({ kind }) => kind === 'crash');
  const others = targets.filter(({ kind }) => kind !== 'crash');
  const ofType = (type: CallType) => others.filter(({ call }) => call.type === type);
  const toStore = [...ofType('write'), ...ofType('read')];
  // A crash before such a call leaves the same data as one after the instance's previous call.
  const isDistinct = ({ call, side }: Fault) =>
    (call.type !== 'write' && call.type !== 'outside') || side === 'after';
  const later = crashes.filter((fault) => !isFirst(fault) && isDistinct(fault));
  return {
    firstCrashes: alone(crashes.filter(isFirst)),
    outsideCrashes: alone(byNovelty(later.filter(({ call }) => call.type === 'outside'))),
    otherFaults: alone([
      ...ofType('confirmation'),
      ...[...ofType('outside'), ...ofType('timer')].filter(isFirst),
      ...toStore.filter(({ call }) => call.occurrence === 1),
      ...ofType('write')
        .filter((fault) => fault.kind === 'partition' && isFirst(fault))
        .map((fault) => ({ ...fault, isVariant: true })),
    ]),
    laterCrashes: alone(later.filter(({ call }) => call.type !== 'outside')),
    combination: () => combination(all, settings, random),
  };
}

/** A database's calls share one name. So the first request's come first, and then the first use of each other statement. */
function byNovelty(faults: readonly Fault[]): Fault[] {
  const uses = new Map<string, number>();
  const ranked = faults
    .toSorted((a, b) => (a.call.request ?? 0) - (b.call.request ?? 0))
    .map((fault) => {
      const { name, statement, request } = fault.call;
      const key = `${name} ${statement}`;
      uses.set(key, (uses.get(key) ?? 0) + 1);
      return { fault, rank: request === 0 ? 0 : uses.get(key)! };
    });
  return ranked.sort((a, b) => a.rank - b.rank).map(({ fault }) => fault);
}

/** Has its own workload. A rare call is as likely a target as a frequent one. */
function combination(all: readonly Fault[], settings: Settings, random: Random): Plan {
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const pickFault = (): Fault => {
    const ofKind = pick([...Map.groupBy(all, ({ kind }) => kind).values()]);
    const ofName = pick([...Map.groupBy(ofKind, ({ call }) => call.name).values()]);
    return { ...pick(ofName), isVariant: random.below(2) === 0 };
  };
  return {
    scenario: random.uint32(),
    calls: settings.calls ?? 2 + random.below(19),
    faults: all.length === 0 ? [] : Array.from({ length: faultsMax }, pickFault),
  };
}
