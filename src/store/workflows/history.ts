/** The recorded calls that this execution has not reached. They show where its code differs from the last. */
import { QuorateError } from '../../base/errors.ts';
import {
  groupPath,
  groupsOf,
  keyOf,
  labelOf,
  type Step,
} from '../../primitives/queue/step-record.ts';
import type { Branch, Call } from './branch.ts';
import type { HostLink } from './step-host.ts';
import type { StepRecords } from './step-records.ts';

/** How long a parallel part of the handler gets to reach its recorded call, as when it first takes a lock. */
const parallelGraceMs = 1_000;
const tieGraceMs = 240;
const recheckMs = 20;

const rankOf = ({ order, endedMs }: Step): number =>
  order ?? (endedMs === undefined ? Number.POSITIVE_INFINITY : 0);

export class History {
  readonly #link: HostLink;
  readonly #records: StepRecords;
  /** By branch, and then by a step's key. A race or map is listed by its path, with its latest step. */
  readonly #unreached = new Map<string, Map<string, Step>>();
  readonly #reachedGroups = new Set<string>();
  #hasReported = false;
  #passedOrder = -1;

  constructor(link: HostLink, records: StepRecords) {
    this.#link = link;
    this.#records = records;
  }

  get #fails(): boolean {
    return this.#link.host.context.workflow?.onMismatch === 'fail';
  }

  get isEmpty(): boolean {
    return this.#unreached.size === 0;
  }

  /** Call it when an attempt has read the journal. */
  loaded(): void {
    const { seen = -1, hasCrashed, ended = 0 } = this.#records.header;
    this.#passedOrder = hasCrashed ? ended : seen;
  }

  add(step: Step): void {
    // A retry keeps these although it removes the calls before them.
    if (step.kind === 'patch' || step.stoppedBy !== undefined || step.child?.isDetached) return;
    for (const { path, parent } of groupsOf(step)) this.#add(parent, path, step);
    this.#add(step.branch ?? '', step.kind === 'race' ? groupPath(step) : keyOf(step), step);
  }

  reach({ ref, key }: Call): void {
    const entry = ref.kind === 'race' ? groupPath(ref) : key;
    if (ref.kind === 'race') this.#reachedGroups.add(entry);
    const entries = this.isEmpty ? undefined : this.#unreached.get(ref.branch ?? '');
    if (entries?.delete(entry) && entries.size === 0) this.#unreached.delete(ref.branch ?? '');
  }

  /** Notes a step in a branch that its race no longer has. */
  skip({ branch }: Call, step: Step): void {
    this.#add(branch.path ?? '', keyOf(step), step);
  }

  /**
   * Whether an earlier execution went on from where this branch is now. Outcomes arrive in the same order
   * every time, so it did if it suspended later, or recorded a later call. If it crashed, it may have been
   * inside the next step, which has no record yet.
   */
  hasPassed(from: Branch): boolean {
    if ((from.root.last?.order ?? 0) <= this.#passedOrder) return true;
    for (let branch: Branch | undefined = from; branch !== undefined; branch = branch.parent) {
      const { order = 0, endedMs = 0 } = branch.last ?? {};
      for (const step of this.#unreached.get(branch.path ?? '')?.values() ?? [])
        if (step.order === undefined ? step.startedMs >= endedMs : step.order > order) return true;
    }
    return false;
  }

  /** A recorded call that the branch, or one around it, has skipped or has yet to reach. */
  missedBy(from: Branch): Step | undefined {
    if (this.isEmpty || (this.#hasReported && !this.#fails)) return undefined;
    for (let branch: Branch | undefined = from; branch !== undefined; branch = branch.parent) {
      const [step] = this.#unreached.get(branch.path ?? '')?.values() ?? [];
      if (step !== undefined) return step;
    }
    return undefined;
  }

  /**
   * Call it before a new call starts, once the replay has come to rest.
   * @throws QuorateError `workflow-mismatch` with `onMismatch: 'fail'`
   */
  async check(branch: Branch, label: string, isWanted: () => boolean): Promise<void> {
    const { client } = this.#link.host.context.core;
    let missed = this.missedBy(branch);
    let leftMs = missed === undefined ? 0 : this.#graceMsFor(missed);
    for (; leftMs > 0 && missed !== undefined && isWanted(); leftMs -= recheckMs) {
      await client.rest(recheckMs);
      missed = this.missedBy(branch);
    }
    if (missed === undefined || !isWanted()) return;
    const error = this.report(label, labelOf(missed));
    if (this.#fails) throw error;
  }

  /** Logs and counts a mismatch, once per execution. Returns it as an error. */
  report(call: string, recorded: string): QuorateError {
    const { context, id } = this.#link.host;
    const { core, name } = context;
    const text = `run "${id}" of workflow "${name}" starts the new call "${call}" without having reached the recorded "${recorded}": its code has changed, so guard the change with run.patched(), or roll it back`;
    if (!this.#hasReported) {
      core.logger.warn({ queue: name, id, call, recorded }, text);
      core.mismatches.set(name, (core.mismatches.get(name) ?? 0) + 1);
    }
    this.#hasReported = true;
    return new QuorateError('workflow-mismatch', text);
  }

  #add(branch: string, entry: string, step: Step): void {
    if (this.#reachedGroups.has(entry)) return;
    const entries = this.#unreached.get(branch) ?? new Map<string, Step>();
    this.#unreached.set(branch, entries);
    const known = entries.get(entry);
    if (known === undefined || rankOf(step) > rankOf(known)) entries.set(entry, step);
  }

  /** Only a call that overlapped another one can belong to a parallel part of the handler. */
  #graceMsFor(missed: Step): number {
    const endOf = ({ endedMs = Number.POSITIVE_INFINITY }: Step): number => endedMs;
    let graceMs = 0;
    for (const step of this.#records.all()) {
      if (step.branch !== missed.branch || keyOf(step) === keyOf(missed)) continue;
      if (step.startedMs < endOf(missed) && missed.startedMs < endOf(step)) return parallelGraceMs;
      // If one of them took no time, the records do not show whether it came first.
      if (step.startedMs === missed.startedMs && endOf(step) !== endOf(missed))
        graceMs = tieGraceMs;
    }
    return graceMs;
  }
}
