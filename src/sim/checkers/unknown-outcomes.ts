/**
 * Handles operations with unknown outcomes for `linearizability.ts`. Each took effect at some point
 * after its call, or never.
 *
 * Without loss of generality, they are placed directly before a completed operation that needs
 * them. Often any of several will do, as with an unread write. Choosing eagerly is usually wrong,
 * and backtracking over all choices is too slow. So the choice is deferred: the search keeps a list
 * of slots with a candidate set each, which is feasible while a matching exists (Hall, 1935). Two
 * paths to the same state that differ in one slot are merged by taking the union there.
 */
import type { Model, Observed } from './model.ts';

/**
 * The positions in a linearization (slots) that operations of unknown outcome must fill. Immutable.
 */
export interface Slots {
  /** Each slot's candidate operations, as a bitset. */
  readonly candidateSets: readonly bigint[];
  /** A distinct operation for each slot, which proves that a matching exists. */
  readonly chosen: readonly number[];
  /** The chosen operations, as a bitset. */
  readonly used: bigint;
}

/** The initial value, with no slots. */
export const noSlots: Slots = { candidateSets: [], chosen: [], used: 0n };

/** A candidate operation, the state after it, and the slots that it depends on. */
export interface Candidate<State> {
  readonly operation: number;
  readonly state: State;
  readonly slots: Slots;
}

/** An operation of known outcome. */
export type Known<Input, Output> = Observed<Input, Output> & { readonly operation: number };

/** The next operations with known outcomes that are not yet linearized. */
export interface Ahead<Input, Output> {
  /**
   * The operations that can be linearized now: those called before the earliest remaining return.
   */
  readonly pending: readonly Known<Input, Output>[];
  /** Some of the operations that were called after the earliest remaining return. */
  readonly later: readonly Known<Input, Output>[];
  /** The time of the earliest return among the remaining operations. */
  readonly end: number;
}

/** A state reachable through operations with unknown outcomes. */
interface Reached<State> {
  readonly state: State;
  slots: Slots;
}

/** The inputs that stay fixed during one call of `before`. */
interface SearchContext<Input, Output> {
  readonly ahead: Ahead<Input, Output>;
  /** How many operations with unknown outcomes were called by `ahead.end`, and so may be used. */
  readonly count: number;
  /** The number of slots filled earlier, which all compared paths share. */
  readonly from: number;
}

export class UnknownOutcomes<State, Input, Output> {
  readonly #model: Model<State, Input, Output>;
  /** Sorted by call time. */
  readonly #operations: readonly Observed<Input, Output>[];

  constructor(model: Model<State, Input, Output>, operations: readonly Observed<Input, Output>[]) {
    this.#model = model;
    this.#operations = operations;
  }

  /**
   * Yields the operations that become legal after unknown outcomes: first those that need one, then
   * those that need two, and so on.
   */
  *before(
    ahead: Ahead<Input, Output>,
    state: State,
    slots: Slots,
  ): Generator<Candidate<State>, undefined> {
    const model = this.#model;
    const { pending, end } = ahead;
    let count = 0;
    while (count < this.#operations.length && this.#operations[count]!.call <= end) count++;
    const from = slots.candidateSets.length;
    const context = { ahead, count, from };
    const known = new Map([[model.key(state), [slots]]]);
    let level: Reached<State>[] = this.#isPromising(state, slots, context)
      ? [{ state, slots }]
      : [];
    while (level.length > 0) {
      level = this.#nextLevel(level, known, context);
      for (const each of pending) {
        const { operation, input, output } = each;
        const paths = new Map<string, Reached<State>[]>();
        for (const reached of level) {
          const after = model.step(reached.state, input, output);
          if (after === undefined) continue;
          mergePath(paths, model.key(after), { state: after, slots: reached.slots }, from);
        }
        for (const path of [...paths.values()].flat()) yield { operation, ...path };
      }
    }
    return undefined;
  }

  /**
   * The states reached by applying one more operation of unknown outcome. A state is skipped if a
   * shorter path already reaches it under constraints that are no stricter.
   */
  #nextLevel(
    level: readonly Reached<State>[],
    known: Map<string, Slots[]>,
    context: SearchContext<Input, Output>,
  ): Reached<State>[] {
    const model = this.#model;
    const { count, from } = context;
    const found = new Map<string, Reached<State>[]>();
    for (const { state, slots } of level) {
      const candidatesByState = new Map<string, { readonly state: State; bits: bigint }>();
      for (let at = 0; at < count; at++) {
        const after = model.step(state, this.#operations[at]!.input, undefined);
        if (after === undefined || after === state) continue;
        const key = model.key(after);
        const others = candidatesByState.get(key);
        if (others === undefined)
          candidatesByState.set(key, { state: after, bits: 1n << BigInt(at) });
        else others.bits |= 1n << BigInt(at);
      }
      for (const [key, { state: after, bits }] of candidatesByState) {
        const more = addSlot(slots, bits, count);
        if (more === undefined || !this.#isPromising(after, more, context)) continue;
        if (known.get(key)?.some((each) => isSubsumedBy(more, each, from))) continue;
        mergePath(found, key, { state: after, slots: more }, from);
      }
    }
    for (const [key, paths] of found) {
      const before = known.get(key) ?? [];
      known.set(key, [...before, ...paths.map(({ slots }) => slots)]);
    }
    return [...found.values()].flat();
  }

  /**
   * Whether the unused operations of unknown outcome can make a pending operation legal, without
   * making any upcoming one impossible.
   */
  #isPromising(
    state: State,
    { candidateSets }: Slots,
    { ahead, count }: SearchContext<Input, Output>,
  ): boolean {
    const remaining = count - candidateSets.length;
    const { pending, later } = ahead;
    const nearest = Math.min(...pending.map((each) => this.#distance(state, each)));
    if (nearest > remaining) return false;
    return ![...pending, ...later].some((each) => this.#distance(state, each) === Infinity);
  }

  #distance(state: State, { input, output }: Known<Input, Output>): number {
    return output === undefined ? 0 : (this.#model.distance?.(state, input, output) ?? 0);
  }
}

/** Adds a path to a state, merging it with one that differs in a single slot, if any. */
function mergePath<State>(
  all: Map<string, Reached<State>[]>,
  key: string,
  added: Reached<State>,
  from: number,
): void {
  const paths = all.get(key);
  if (paths === undefined) {
    all.set(key, [{ ...added }]);
    return;
  }
  const { candidateSets } = added.slots;
  for (const path of paths) {
    const known = path.slots.candidateSets;
    if (known.length !== candidateSets.length) continue;
    const differing = differences(known, candidateSets, from);
    if (differing.length === 0) return;
    if (differing.length > 1) continue;
    const [at] = differing as [number];
    path.slots = { ...path.slots, candidateSets: known.with(at, known[at]! | candidateSets[at]!) };
    return;
  }
  paths.push({ ...added });
}

/** The first two indexes at or after `from` where the lists differ. */
function differences(a: readonly bigint[], b: readonly bigint[], from: number): number[] {
  const found: number[] = [];
  for (let at = from; at < a.length && found.length < 2; at++) if (a[at] !== b[at]) found.push(at);
  return found;
}

/**
 * Adds a slot. Returns undefined if the slots then cannot all be filled with distinct operations.
 */
function addSlot(
  { candidateSets, chosen, used }: Slots,
  bits: bigint,
  count: number,
): Slots | undefined {
  const all = [...candidateSets, bits];
  const free = bits & ~used;
  if (free !== 0n) {
    const lowest = free & -free;
    const at = lowest.toString(2).length - 1;
    return { candidateSets: all, chosen: [...chosen, at], used: used | lowest };
  }
  const matching = [...chosen];
  // An augmenting path (Berge, 1957): a slot that loses its operation must find another.
  const holder = new Map(matching.map((operation, slot) => [operation, slot]));
  const tried = new Set<number>();
  const fill = (slot: number): boolean => {
    for (let at = 0; at < count; at++) {
      if (((all[slot]! >> BigInt(at)) & 1n) === 0n || tried.has(at)) continue;
      tried.add(at);
      const held = holder.get(at);
      if (held !== undefined && !fill(held)) continue;
      holder.set(at, slot);
      matching[slot] = at;
      return true;
    }
    return false;
  };
  if (!fill(candidateSets.length)) return undefined;
  const nowUsed = matching.reduce((sum, at) => sum | (1n << BigInt(at)), 0n);
  return { candidateSets: all, chosen: matching, used: nowUsed };
}

/**
 * Whether `less` allows everything that `more` does: each slot of `less` maps to a slot of `more`
 * and has at least its candidates. False negatives are possible. Slots before `from` are known to
 * be equal.
 */
export function isSubsumedBy(more: Slots, less: Slots, from = 0): boolean {
  if (less.candidateSets.length > more.candidateSets.length) return false;
  let same = from;
  while (same < less.candidateSets.length && less.candidateSets[same] === more.candidateSets[same])
    same++;
  if (same === less.candidateSets.length) return true;
  const remaining = more.candidateSets.slice(same);
  for (let i = same; i < less.candidateSets.length; i++) {
    const slot = less.candidateSets[i]!;
    const at = remaining.findIndex((other) => (slot | other) === slot);
    if (at === -1) return false;
    remaining.splice(at, 1);
  }
  return true;
}
