/** A worker's copy of an item's journal. */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import { type JournalPart, readJournal } from '../../primitives/workflow/journal-reads.ts';
import type { StepKeys } from '../../primitives/workflow/step-keys.ts';
import {
  groupsOf,
  keyOf,
  type Step,
  type StepRef,
  sizeOfStep,
} from '../../primitives/workflow/step-record.ts';
import { whenStepEnds } from '../../primitives/workflow/steps.ts';
import type { StepCommands } from './step-commands.ts';
import type { HostLink } from './step-host.ts';

/** A step runs this long before a long poll for events starts beside it. Most steps end sooner. */
const listenAfterMs = 20;

export class StepRecords {
  /** How many steps the item has, recorded or not, and the size of the recorded ones. */
  count = 0;
  size = 0;
  /** All outcomes with an `order` up to this one are known. */
  frontier = 0;
  /** What the latest read said about the journal as a whole. */
  header: Omit<JournalPart, 'steps'> = {};
  /** What retries have decided about keys. It does not change during an execution. */
  keys: StepKeys | undefined;
  readonly #link: HostLink;
  readonly #commands: StepCommands;
  readonly #onRead: (step: Step, isNew: boolean) => void;
  readonly #steps = new Map<string, Step>();
  /** By the path of a race or map: the keys of all steps in it. */
  readonly #groups = new Map<string, string[]>();
  readonly #beyondFrontier = new Set<number>();
  #isListening = false;

  constructor(
    link: HostLink,
    commands: StepCommands,
    onRead: (step: Step, isNew: boolean) => void,
  ) {
    this.#link = link;
    this.#commands = commands;
    this.#onRead = onRead;
  }

  /** Whether the journal began before level 0.10. */
  get isFromOldRun(): boolean {
    return this.#link.host.details.hasSteps === true && !this.header.isMarked;
  }

  get(ref: StepRef | string): Step | undefined {
    if (this.#steps.size === 0) return undefined;
    return this.#steps.get(typeof ref === 'string' ? ref : keyOf(ref));
  }

  /** The steps in all branches of a race or map, at any depth. */
  within(path: string): Step[] {
    return this.#groups.get(path)?.map((key) => this.#steps.get(key)!) ?? [];
  }

  all(): Iterable<Step> {
    return this.#steps.values();
  }

  set(step: Step, key = keyOf(step)): void {
    const known = this.#steps.get(key);
    // Responses can overtake each other, and an end is final.
    if (known?.endedMs !== undefined && step.endedMs === undefined) return;
    this.#steps.set(key, step);
    this.size += sizeOfStep(step) - (known === undefined ? 0 : sizeOfStep(known));
    if (step.order === this.frontier + 1) this.#reach(step.order);
    else if ((step.order ?? 0) > this.frontier) this.#beyondFrontier.add(step.order!);
    if (known !== undefined || step.branch === undefined) return;
    for (const { path } of groupsOf(step)) {
      if (!this.#groups.has(path)) this.#groups.set(path, []);
      this.#groups.get(path)!.push(key);
    }
  }

  /**
   * Reads what is new in the journal.
   * @param epoch the history that this copy must still belong to
   * @returns false if the claim has ended, or the history is another one
   */
  async load(epoch?: number): Promise<boolean> {
    const { frontier, header } = this;
    let first: JournalPart | undefined;
    for (let page: number | undefined = 0; page !== undefined;) {
      const part: JournalPart | undefined = await this.#read(frontier, header.version, page);
      if (part === undefined || (epoch !== undefined && part.epoch !== epoch)) return false;
      first ??= part;
      this.keys ??= part.keys;
      for (const step of part.steps) {
        const key = keyOf(step);
        const known = this.#steps.get(key);
        if (known?.order !== undefined && !step.superseded) continue;
        this.set(step, key);
        this.#onRead(step, known === undefined);
      }
      page = part.next;
    }
    const { steps, ...latest } = first!;
    const ended = latest.ended ?? steps.reduce((max, { order = 0 }) => Math.max(max, order), 0);
    if (ended >= (this.header.ended ?? 0)) this.header = latest;
    this.count = Math.max(this.count, latest.count ?? this.#steps.size);
    this.#reach(ended);
    return true;
  }

  /** While `isNeeded`, reads each new outcome as soon as the store has it. */
  listen(isNeeded: () => boolean, signal: CancelSignal): void {
    if (this.#isListening || !isNeeded()) return;
    const { context, id } = this.#link.host;
    const { core, name, queue } = context;
    const follow = async (): Promise<void> => {
      await core.client.rest(listenAfterMs, signal);
      while (isNeeded()) {
        const args = { queue, claim: this.#link.host.claim, after: this.frontier };
        const poll = () => core.executor.poll(whenStepEnds, args, signal);
        const reply = await this.#commands.request('wait for an event', poll, signal);
        if (reply === undefined || signal.aborted) break;
        if (reply.value !== null && !(await this.load())) break;
      }
      this.#isListening = false;
    };
    this.#isListening = true;
    follow().catch((err: unknown) =>
      core.logger.warn({ err, queue: name, id }, 'events now reach this run only between steps'),
    );
  }

  async #read(ended: number, version = 0, page = 0): Promise<JournalPart | undefined> {
    const { context, claim, details } = this.#link.host;
    const readsKeys = details.hasStepKeys || details.formerId !== undefined || undefined;
    const { core, queue } = context;
    const known =
      this.#steps.size === 0 || this.header.ended === undefined ? undefined : { ended, version };
    const reply = await this.#commands.request('load the steps of a queue item', () =>
      core.executor.run(readJournal, {
        queue,
        id: claim.id,
        token: claim.token,
        known,
        page,
        readsKeys,
      }),
    );
    return reply?.value;
  }

  #reach(order: number): void {
    const beyond = this.#beyondFrontier;
    if (order > this.frontier + 1)
      for (const each of beyond) if (each <= order) beyond.delete(each);
    beyond.delete(order);
    this.frontier = Math.max(this.frontier, order);
    while (beyond.delete(this.frontier + 1)) this.frontier++;
  }
}
