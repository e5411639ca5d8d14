/** A run's calls, and the tree of branches that `race()` and `map()` make them in. */
import type { Step, StepRef } from '../../primitives/workflow/journal.ts';
import { escaped } from '../backends/key-layout.ts';
import type { LockScope } from '../runtime/handler-context.ts';

export type CallState =
  /** It is starting, or its callback or a command is running. */
  | 'working'
  /** It waits for a timer, an event or a child, or was interrupted. */
  | 'parked'
  /** A step that starts no attempt until the handler awaits it again. */
  | 'held'
  /** A race or map whose branches are running. */
  | 'branching'
  /** It has its outcome, and waits for its turn. */
  | 'queued'
  /** It has returned, or never will because its branch has lost. */
  | 'ended';

/** The journal records a child as a step, and a sleep until a date as a sleep. */
export const recordedAs = {
  step: 'step',
  child: 'step',
  sleep: 'sleep',
  date: 'sleep',
  wait: 'wait',
  race: 'race',
  map: 'race',
  patch: 'patch',
} as const;

export type Outcome = { readonly value: unknown } | { readonly error: unknown };

/** One call of `step`, `sleep`, `waitFor`, `invoke`, `race`, `map` or `patched`. */
export interface Call {
  /** A map records nothing. It is numbered with the races, because both name a path. */
  readonly ref: StepRef;
  readonly key: string;
  readonly branch: Branch;
  /** The {@link Branch.position} at which it was made. */
  readonly position: number;
  /** See `StepRef`. */
  beside?: number | undefined;
  promise?: Promise<unknown>;
  /** Belongs to the `PromiseRules`. A map of theirs would keep every ended call and its closure alive. */
  tracking?: object;
  /** The `order` of its outcome, once that has had its turn. */
  order?: number;
  /** The `order` of the latest failure that its branch had caught when it made this call. */
  readonly caught: number | undefined;
  readonly locks: readonly LockScope[];
  /** Whether a step's callback made it. */
  readonly isNested: boolean;
  /** How many calls of the run had returned when it began, and once it had returned itself. */
  readonly beganAt: number;
  returnedAt?: number;
  state: CallState;
  /**
   * Runs the call, and again when a sleep, timeout or backoff that it waits for has passed. Resolves to
   * undefined if it was interrupted.
   */
  start(call: Call): Promise<Step | undefined>;
  resolve(result: unknown): void;
  reject(error: unknown): void;
  /** Its latest start. It never rejects. */
  work?: Promise<void>;
  /** While it is parked: its record. */
  pending?: Step | undefined;
  /** Only for a race or map: how it settles, and what a retry reruns if the handler does not catch that. */
  outcome?(): Outcome;
  reruns?: number[];
  /** Only for a map: some of its items have no branch yet. */
  hasUnstarted?: boolean;
  /** It needs only the store, and its outcome may decide a race: a wait, a patch, or a race without steps. */
  isDeciding: boolean;
  /** Only for a race: the keys of the waits that no step has followed, outside the branch that ends the run. */
  unread?(leaving: Branch | undefined): string[];
  /** Only for a patch: lets its turn come. */
  onRecorded?(): void;
  /** Only for a wait: the `occurrence` numbers of the earlier waits that it replaces. */
  supersedes?: readonly number[];
  isSuperseded?: boolean;
  /** The `order` of the caught failure after which this call gets no further attempt. */
  stoppedBy?: number | undefined;
}

/** A call that threw in a branch, with the `order` of each record that a retry would remove for it. */
interface Failure {
  readonly call: Call;
  readonly error: unknown;
  readonly reruns: readonly number[];
}

export class Branch {
  /** Undefined for the handler itself. */
  readonly path: string | undefined;
  /** The race or map that it belongs to. */
  readonly group: Call | undefined;
  readonly parent: Branch | undefined;
  readonly root: Branch;
  /** Whether it or an ancestor is a branch of a race. */
  readonly isRacing: boolean;
  /** In a race: its calls so far, and the branches of its own races and maps. */
  readonly calls: Call[] = [];
  readonly groups: Branch[][] = [];
  /** Its calls that have not ended, oldest first. */
  readonly open = new Set<Call>();
  readonly patches = new Map<string, Promise<unknown>>();
  readonly failures: Failure[] = [];
  /** The `order` of the latest failure after which it made another call. */
  caught = 0;
  /** When one of its calls last failed beside open ones, as a `returnedAt`. See `left-calls.ts`. */
  failedAt: number | undefined;
  /** The latest outcome that it or a descendant has had. */
  last: Step | undefined;
  /** Set when it has lost in this execution: the last lock scope that was opened before the race. */
  closedAfterLock: number | undefined;
  readonly #seenAsLoser: (() => number | undefined) | undefined;
  readonly #occurrences = new Map<string, number>();

  /** @param seenAsLoser for a branch of a race: the race's `seen`, if it is recorded with another winner */
  constructor(group?: Call, path?: string, seenAsLoser?: () => number | undefined) {
    const parent = group?.branch;
    this.group = group;
    this.parent = parent;
    this.root = parent?.root ?? this;
    this.path = path;
    this.isRacing = seenAsLoser !== undefined || parent?.isRacing === true;
    this.#seenAsLoser = seenAsLoser;
  }

  /** The `order` of the latest outcome that its code follows. Those of sibling branches do not count. */
  get position(): number {
    return this.last?.order ?? this.group?.position ?? 0;
  }

  /** Numbers a call by kind and name, which is how a replay finds its record. @throws QuorateError `invalid-name` */
  nextRef(kind: StepRef['kind'], name: string): StepRef {
    const counter = `${kind}/${escaped(name)}`;
    const occurrence = this.#occurrences.get(counter) ?? 0;
    this.#occurrences.set(counter, occurrence + 1);
    const branch = this.path;
    return branch === undefined ? { kind, name, occurrence } : { kind, name, occurrence, branch };
  }

  /**
   * Undefined unless it or an ancestor has lost a race. It then starts nothing, and gets only the outcomes
   * up to this `order`: none, or on a replay those that it had the first time.
   */
  get lostAt(): number | undefined {
    if (!this.isRacing) return undefined;
    if (this.closedAfterLock !== undefined) return 0;
    const [own, outer] = [this.#seenAsLoser?.(), this.parent!.lostAt];
    return own === undefined || outer === undefined ? (own ?? outer) : Math.min(own, outer);
  }

  /** Itself and all its descendants. Only for a branch in a race. */
  tree(): Branch[] {
    const tree: Branch[] = [this];
    for (const { groups } of tree)
      for (const group of groups) for (const each of group) tree.push(each);
    return tree;
  }

  isWithin(other: Branch): boolean {
    return this === other || this.parent?.isWithin(other) === true;
  }

  noteOutcome(step: Step): void {
    if (step.order! > (this.last?.order ?? 0)) this.last = step;
    this.parent?.noteOutcome(step);
  }

  /**
   * What a retry reruns if the branch ends with this error: the failures after which it made no other
   * call, except those of calls that it had already left behind.
   */
  uncaught(thrown: unknown): number[] {
    return this.failures.flatMap(({ call, error, reruns }) => {
      const isLeft = (call.caught ?? 0) < this.caught && error !== thrown;
      return (call.order ?? 0) > this.caught && !isLeft ? reruns : [];
    });
  }
}

export const isWorking = ({ state }: Call): boolean => state === 'working';

/** A loser's call never returns, so it cannot release the locks that it took in the race. */
export function releaseLocks({ locks, branch }: Call): void {
  for (const lock of locks) if (lock.number > branch.closedAfterLock!) lock.abandon(() => {});
}
