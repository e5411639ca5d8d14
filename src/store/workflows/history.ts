/** The recorded calls that this execution has not reached. They show where its code differs from the last. */
import { QuorateError } from '../../base/errors.ts';
import { hashOf } from '../../primitives/workflow/journal-index.ts';
import {
  groupPath,
  groupsOf,
  isRewound,
  keyOf,
  labelOf,
  type Step,
  type StepRef,
} from '../../primitives/workflow/step-record.ts';
import type { Branch, Call } from './branch.ts';
import { branchesOf } from './call-order.ts';
import type { HostLink } from './step-host.ts';
import type { StepRecords } from './step-records.ts';

/** As `beside`: the first call inside a lock, which a replay reaches only once it has the lock again. */
const lockWait = 0;

const entryOf = (ref: StepRef): string => (ref.kind === 'race' ? groupPath(ref) : keyOf(ref));
const endOf = ({ endedMs = Number.POSITIVE_INFINITY }: Step): number => endedMs;
const rankOf = ({ order, endedMs }: Step): number =>
  order ?? (endedMs === undefined ? Number.POSITIVE_INFINITY : 0);
/** A retry keeps the other records although it removes the calls before them. */
const isReplayed = (step: Step): boolean =>
  step.kind !== 'patch' && step.stoppedBy === undefined && !isRewound(step);

export class History {
  /** Code without one of this code's patches has made calls, so a mismatch may repeat their work. */
  isBypassed = false;
  /** The records of earlier executions that this one has reached, as they were then. */
  readonly replayed: Step[] = [];
  readonly #link: HostLink;
  readonly #records: StepRecords;
  /** By branch, and then by a step's key. A race or map is listed by its path, with its latest step. */
  readonly #unreached = new Map<string, Map<string, Step>>();
  readonly #reachedGroups = new Set<string>();
  /** The branches whose unreached calls may be those of a parallel lane that has fallen behind, or were passed before. */
  readonly #lagging = new Set<string>();
  readonly #enteredLocks = new Set<object>();
  #hasReported = false;
  #loaded: StepRecords['header'] = {};

  constructor(link: HostLink, records: StepRecords) {
    this.#link = link;
    this.#records = records;
  }

  get isEmpty(): boolean {
    return this.#unreached.size === 0;
  }

  /** Call it when an attempt has read the journal. */
  loaded(): void {
    this.#loaded = this.#records.header;
  }

  add(step: Step): void {
    if (!isReplayed(step)) return;
    for (const { path, parent } of groupsOf(step)) this.#add(parent, path, step);
    this.#add(step.branch ?? '', entryOf(step), step);
  }

  /** Call it for each call. It also notes what runs side by side, which a later replay must know. */
  reach(call: Call): void {
    const { ref, key, branch, locks } = call;
    const [other] = branch.open;
    if (locks[0] !== undefined && !this.#enteredLocks.has(locks[0])) {
      this.#enteredLocks.add(locks[0]);
      call.beside = lockWait;
    }
    if (other !== undefined) {
      call.beside ??= hashOf(entryOf(other.ref));
      other.beside ??= hashOf(entryOf(ref));
    }
    call.beside ??= branch.group?.beside;
    const entry = ref.kind === 'race' ? groupPath(ref) : key;
    if (ref.kind === 'race') this.#reachedGroups.add(entry);
    const entries = this.isEmpty ? undefined : this.#unreached.get(ref.branch ?? '');
    if (entries?.has(key)) this.replayed.push(entries.get(key)!);
    if (entries?.delete(entry) && entries.size === 0) this.#unreached.delete(ref.branch ?? '');
  }

  /** Notes a step in a branch that its race no longer has. */
  skip({ branch }: Call, step: Step): void {
    this.#add(branch.path ?? '', keyOf(step), step);
  }

  /**
   * Whether an earlier execution went on from where this branch is now. Outcomes arrive in the same order
   * every time, so it did if it suspended later, or recorded a later call. If it crashed, it may have been
   * inside the next step, which has no record yet. A retry removes the step that a branch had gone on to.
   */
  hasPassed(from: Branch): boolean {
    const { seen = -1, hasCrashed, ended = 0, passed = -1 } = this.#loaded;
    if (from.root.position <= (hasCrashed ? ended : seen) || from.position <= passed) return true;
    for (let branch: Branch | undefined = from; branch !== undefined; branch = branch.parent) {
      const { order = 0, endedMs = 0 } = branch.last ?? {};
      for (const step of this.#unreached.get(branch.path ?? '')?.values() ?? [])
        if (step.order === undefined ? step.startedMs >= endedMs : step.order > order) return true;
    }
    return false;
  }

  /** The branch, or the nearest around it, that has skipped a recorded call or has yet to reach one. */
  behind(from: Branch): string | undefined {
    if (this.isEmpty) return undefined;
    for (let branch: Branch | undefined = from; branch !== undefined; branch = branch.parent) {
      const { path = '' } = branch;
      if (this.#unreached.has(path) && !this.#lagging.has(path)) return path;
    }
    return undefined;
  }

  /**
   * Call it before a new call starts, once the replay has come to rest.
   * @throws QuorateError `workflow-mismatch`
   */
  check(branch: Branch, label: string): void {
    for (let path = this.behind(branch); path !== undefined; path = this.behind(branch)) {
      const missed = this.#unreached.get(path)!;
      const [step] = missed.values();
      if (!this.mayLagAt(branch, path) && !this.#wasPassed(branch, path))
        throw this.report(label, labelOf(step!));
      this.#lagging.add(path);
    }
  }

  /** The latest records of the calls that it has not reached. */
  unreached(): Step[] {
    return [...this.#unreached].flatMap(([path, entries]) => {
      // The entry of a race or map holds a step of an inner branch.
      const own = [...entries.values()].filter(({ branch = '' }) => branch === path);
      return own.map((step) => this.#records.get(step) ?? step);
    });
  }

  /** Whether the branch of an unreached call, or one around that, may still be waiting for a lock. */
  isBehindLock(step: Step): boolean {
    return branchesOf(step).some((path) => this.firstUnreached(path)?.beside === lockWait);
  }

  hasReached(step: Step): boolean {
    if (step.kind === 'race') return this.#reachedGroups.has(groupPath(step));
    return isReplayed(step) && !this.#unreached.get(step.branch ?? '')?.has(keyOf(step));
  }

  firstUnreached(path: string): Step | undefined {
    return this.#unreached.get(path)?.values().next().value;
  }

  /** Whether a new call of `branch` may only have overtaken the unreached calls at `path`. */
  mayLagAt(branch: Branch, path: string): boolean {
    const missed = this.#unreached.get(path);
    return missed !== undefined && !this.#isProven(branch) && this.#mayLag(missed);
  }

  /** An execution that had the same outcomes made all its calls before it suspended, and not this one. */
  #isProven({ root }: Branch): boolean {
    return root.position <= (this.#loaded.seen ?? -1);
  }

  /** Whether the run has recorded later calls without the missed ones. Release 0.8 only warned about that. */
  #wasPassed(branch: Branch, path: string): boolean {
    if (this.#link.host.details.isChecked || this.isBypassed || this.#isProven(branch))
      return false;
    const reached = this.replayed.filter((step) => branchesOf(step).includes(path));
    const follows = (later: Step, step: Step): boolean =>
      step.endedMs === undefined ? later.startedMs > step.startedMs : rankOf(later) > rankOf(step);
    return this.#unreached
      .get(path)!
      .values()
      .every((step) => reached.some((later) => follows(later, step)));
  }

  /** Logs and counts a mismatch, once per execution. Returns it as an error. */
  report(call: string, recorded: string): QuorateError {
    const { context, id } = this.#link.host;
    const { core, name } = context;
    const text = `run "${id}" of workflow "${name}" starts the new call "${call}" without having reached the recorded "${recorded}": its code has changed, so guard the change with run.patched(), or deploy the code that made the recorded call`;
    if (!this.#hasReported) {
      core.logger.warn({ queue: name, id, call, recorded }, text);
      core.mismatches.set(name, (core.mismatches.get(name) ?? 0) + 1);
    }
    this.#hasReported = true;
    return new QuorateError('workflow-mismatch', text);
  }

  #add(branch: string, entry: string, step: Step): void {
    if (this.#reachedGroups.has(entry)) return;
    const entries = this.#unreached.getOrInsertComputed(branch, () => new Map<string, Step>());
    const known = entries.get(entry);
    if (known === undefined || rankOf(step) > rankOf(known)) entries.set(entry, step);
  }

  /**
   * Whether the records show that these calls ran beside others that this execution has made, as in a
   * `Promise.all`. The lanes of that can be reached in any order.
   */
  #mayLag(missed: ReadonlyMap<string, Step>): boolean {
    const [first] = missed.values();
    const hashes = new Set(Array.from(missed.keys(), hashOf));
    if (first!.beside === lockWait) return true;
    for (const { beside } of missed.values()) if (beside && !hashes.has(beside)) return true;
    for (const step of this.#records.all()) {
      if (step.kind === 'patch' || missed.has(entryOf(step))) continue;
      if (groupsOf(step).some(({ path }) => missed.has(path))) continue;
      if (step.beside !== undefined && hashes.has(step.beside)) return true;
      // The records of release 0.4 have only times, which are rounded.
      const overlaps = step.startedMs + 1 < endOf(first!) && first!.startedMs + 1 < endOf(step);
      if (overlaps && step.branch === first!.branch) return true;
    }
    return false;
  }
}
