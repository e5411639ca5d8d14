/**
 * A linearizability checker: it searches for an order that respects real time and a sequential
 * model. It uses the search of Wing and Gong ("Testing and Verifying Concurrent Objects", 1993)
 * with the memoization of Lowe ("Testing for Linearizability", 2017).
 *
 * Calls and returns form one list in time order. The search removes a call that the model allows,
 * together with its return, and restarts from the head. On reaching the return of a pending call it
 * backtracks: it restores the last call and continues after it. Each pair of linearized set (a
 * bitset) and model state is visited only once.
 *
 * An operation with an unknown outcome may take effect at any time after its call, or never, so it
 * is not in the list. It is tried only to avoid backtracking, directly before an operation that it
 * makes legal; see `unknown-outcomes.ts`.
 */
import type { Model, Observed } from './model.ts';
import {
  type Ahead,
  type Candidate,
  isSubsumedBy,
  noSlots,
  type Slots,
  UnknownOutcomes,
} from './unknown-outcomes.ts';

export type { Model, Observed } from './model.ts';

/** The result of a linearizability check. */
export type Verdict<Input, Output> =
  | { readonly linearizable: true }
  | {
      readonly linearizable: false;
      readonly part: string;
      /** The operation whose result cannot be linearized with the earlier ones. */
      readonly stuck: Observed<Input, Output>;
      /** The last operations of the longest valid linearization, for debugging. */
      readonly before: readonly Observed<Input, Output>[];
    };

/** How many upcoming operations are checked to see whether a state makes one of them impossible. */
const lookaheadMax = 64;
/** How many operations of the longest valid linearization are reported. */
const reportedMax = 12;

/** Checks that a history is linearizable, one partition at a time. */
export function checkLinearizable<State, Input, Output>(
  model: Model<State, Input, Output>,
  history: readonly Observed<Input, Output>[],
): Verdict<Input, Output> {
  const partitions = new Map<string, Observed<Input, Output>[]>();
  for (const operation of history) {
    const part = model.partOf?.(operation.input) ?? '';
    const known = partitions.get(part);
    if (known === undefined) partitions.set(part, [operation]);
    else known.push(operation);
  }
  for (const [part, operations] of partitions) {
    const found = new Search(model, operations).run();
    if (found !== undefined) return { linearizable: false, part, ...found };
  }
  return { linearizable: true };
}

/** A backtracking stack frame: an operation that was linearized, and how to undo that. */
interface Taken<State> {
  readonly operation: number;
  /** The previous model state, and the operations of unknown outcome that it depends on. */
  readonly state: State;
  readonly slots: Slots;
  /** The operation is read-only, so taking it early is always safe and needs no backtracking. */
  readonly forced: boolean;
  /**
   * The untried alternatives, if operations of unknown outcome had to be placed before this one.
   */
  readonly alternatives: Iterator<Candidate<State>> | undefined;
}

/** Searches one partition. Node 2i is the call of operation i, and 2i + 1 is its return. */
class Search<State, Input, Output> {
  readonly #model: Model<State, Input, Output>;
  /** Operations with a known outcome, sorted by call time. */
  readonly #operations: readonly Observed<Input, Output>[];
  readonly #unknown: UnknownOutcomes<State, Input, Output>;
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  readonly #head: number;
  /** One bit per linearized operation. */
  readonly #done: Uint32Array;
  /** How many leading words of {@link #done} were all ones at the last {@link #doneKey} call. */
  #fullWords = 0;
  /** The highest index of any operation that has been linearized, even if it was undone. */
  #highest = 0;
  readonly #visited = new Map<string, Slots[]>();
  /** The number of operations not yet linearized. */
  #remaining: number;

  constructor(model: Model<State, Input, Output>, all: readonly Observed<Input, Output>[]) {
    this.#model = model;
    const byCall = [...all].sort((a, b) => compare(a.call, b.call));
    const operations = byCall.filter((each) => each.return !== Number.POSITIVE_INFINITY);
    this.#operations = operations;
    this.#unknown = new UnknownOutcomes(
      model,
      byCall.filter((each) => each.return === Number.POSITIVE_INFINITY),
    );
    const count = operations.length;
    this.#remaining = count;
    this.#head = 2 * count;
    this.#next = new Int32Array(2 * count + 1);
    this.#previous = new Int32Array(2 * count + 1);
    this.#done = new Uint32Array((count + 31) >> 5);
    const timeOf = (node: number): number => {
      const { call, return: end } = operations[node >> 1]!;
      return node % 2 === 0 ? call : end;
    };
    const nodes = Array.from({ length: 2 * count }, (_, node) => node);
    // Where a return and a call have the same time, the two are taken to overlap.
    nodes.sort((a, b) => compare(timeOf(a), timeOf(b)) || (a % 2) - (b % 2) || a - b);
    let last = this.#head;
    for (const node of nodes) {
      this.#next[last] = node;
      this.#previous[node] = last;
      last = node;
    }
    this.#next[last] = -1;
  }

  /** Returns undefined if the history is linearizable, or else the furthest point reached. */
  run(): { stuck: Observed<Input, Output>; before: Observed<Input, Output>[] } | undefined {
    const operations = this.#operations;
    const taken: Taken<State>[] = [];
    let state = this.#model.initial;
    let slots = noSlots;
    let best: number[] = [];
    let stuck = -1;
    let node = this.#next[this.#head]!;
    let alternatives: Iterator<Candidate<State>> | undefined;
    const take = ({ operation, state: after, slots: nextSlots }: Candidate<State>): void => {
      if (after !== state && this.#blocksUpcoming(after, operation)) return;
      if (!this.#remember(operation, after, nextSlots)) return;
      const forced = alternatives === undefined && this.#isReadOnly(operation);
      taken.push({ operation, state, slots, forced, alternatives });
      this.#unlink(operation);
      state = after;
      slots = nextSlots;
      node = this.#next[this.#head]!;
      alternatives = undefined;
    };
    while (this.#remaining > 0) {
      const operation = node >> 1;
      if (alternatives === undefined && node % 2 === 0) {
        const { input, output } = operations[operation]!;
        const after = this.#model.step(state, input, output);
        // Try the next node. If this operation is linearized, the search restarts at the head
        // instead.
        node = this.#next[node]!;
        if (after !== undefined) take({ operation, state: after, slots });
        continue;
      }
      if (alternatives === undefined) {
        // The search reached the return of an operation that it could not linearize.
        if (stuck === -1 || taken.length > best.length) {
          best = taken.map((each) => each.operation);
          stuck = operation;
        }
        alternatives = this.#unknown.before(this.#ahead(operation), state, slots);
      }
      const next = alternatives.next();
      if (next.done !== true) {
        take(next.value);
        continue;
      }
      let last = taken.pop();
      while (last?.forced) {
        this.#relink(last.operation);
        last = taken.pop();
      }
      if (last === undefined) {
        const before = best.slice(-reportedMax).map((each) => operations[each]!);
        return { stuck: operations[stuck]!, before };
      }
      this.#relink(last.operation);
      ({ state, slots, alternatives } = last);
      node = this.#next[2 * last.operation]!;
    }
    // Every return is linearized. Operations with unknown outcomes need not have taken effect.
    return undefined;
  }

  #isReadOnly(operation: number): boolean {
    return this.#model.reads?.(this.#operations[operation]!.input) === true;
  }

  /** The upcoming operations, given that `first` has the earliest return of those remaining. */
  #ahead(first: number): Ahead<Input, Output> {
    const pending = [];
    const later = [];
    const { return: end } = this.#operations[first]!;
    let node = this.#next[this.#head]!;
    for (let seen = 0; node !== -1 && seen < lookaheadMax; node = this.#next[node]!) {
      if (node % 2 === 1) continue;
      const each = { ...this.#operations[node >> 1]!, operation: node >> 1 };
      if (each.call <= end) pending.push(each);
      else {
        later.push(each);
        seen++;
      }
    }
    return { pending, later, end };
  }

  /** Whether a state makes any upcoming operation other than `except` impossible. */
  #blocksUpcoming(state: State, except: number): boolean {
    const model = this.#model;
    if (model.distance === undefined) return false;
    let node = this.#next[this.#head]!;
    for (let seen = 0; node !== -1 && seen < lookaheadMax; node = this.#next[node]!) {
      if (node % 2 === 1 || node >> 1 === except) continue;
      seen++;
      const { input, output } = this.#operations[node >> 1]!;
      if (output !== undefined && model.distance(state, input, output) === Infinity) return true;
    }
    return false;
  }

  /**
   * Marks an operation as linearized, leading to `state`. Returns false if the same set and state
   * were already tried under constraints that were no stricter.
   */
  #remember(operation: number, state: State, slots: Slots): boolean {
    const word = operation >> 5;
    const bit = 1 << (operation & 31);
    this.#done[word]! |= bit;
    this.#highest = Math.max(this.#highest, operation);
    const key = `${this.#model.key(state)} ${this.#doneKey()}`;
    const known = this.#visited.get(key);
    if (known === undefined) this.#visited.set(key, [slots]);
    else if (known.some((each) => isSubsumedBy(slots, each))) {
      this.#done[word]! &= ~bit;
      return false;
    } else known.push(slots);
    return true;
  }

  /** A canonical key for the linearized set. Leading all-ones words are only counted. */
  #doneKey(): string {
    const done = this.#done;
    let from = this.#fullWords;
    while (from > 0 && done[from - 1] !== fullWord) from--;
    while (done[from] === fullWord) from++;
    this.#fullWords = from;
    let text = `${from}`;
    let to = Math.min(done.length - 1, this.#highest >> 5);
    while (to > from && done[to] === 0) to--;
    for (let at = from; at <= to; at++) text += ` ${done[at]!.toString(36)}`;
    return text;
  }

  #unlink(operation: number): void {
    this.#remaining--;
    for (const node of [2 * operation, 2 * operation + 1]) {
      const next = this.#next[node]!;
      this.#next[this.#previous[node]!] = next;
      if (next !== -1) this.#previous[next] = this.#previous[node]!;
    }
  }

  /** Relinks in reverse order, so that each node's saved neighbours are still valid. */
  #relink(operation: number): void {
    this.#remaining++;
    this.#done[operation >> 5]! &= ~(1 << (operation & 31));
    for (const node of [2 * operation + 1, 2 * operation]) {
      const next = this.#next[node]!;
      this.#next[this.#previous[node]!] = node;
      if (next !== -1) this.#previous[next] = node;
    }
  }
}

const fullWord = 0xffffffff;

function compare(a: number, b: number): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
