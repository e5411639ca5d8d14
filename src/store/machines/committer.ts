/**
 * Runs a process's commands for one machine in call order, and commits them in batches, one at a time.
 *
 * An outcome counts only if the commit has validated what it read, or if it changed nothing and ran on a
 * copy that is newer than its call. A command runs again only if its batch has certainly not been applied.
 */
import { QuorateError } from '../../base/errors.ts';
import { sliceUs } from '../../ports/scheduler.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import { Deadline } from '../backends/calls/deadline.ts';
import { mayBeApplied } from '../backends/calls/failures.ts';
import { Backlog } from '../runtime/backlog.ts';
import { CallQueue } from '../runtime/call-queue.ts';
import type { Core } from '../runtime/core.ts';
import { WriteBuffer } from '../writes/write-buffer.ts';
import { Batch } from './batch.ts';
import { Commit } from './commit.ts';
import type { FollowedCopy } from './followed-copy.ts';
import type { Follower } from './follower.ts';
import { isSameHead } from './layout.ts';
import type { MachineCall } from './machine-call.ts';
import { Turns } from './turns.ts';

/** One run of the oldest calls. */
interface Attempt {
  readonly followed: FollowedCopy;
  readonly batch: Batch;
  readonly calls: readonly MachineCall[];
  readonly startedMs: number;
}

const callsMax = 256;
/** How long a committed command waits for the copy, so that its caller's local queries see it. */
const ownWriteMsMax = 1_000;
const unwanted = new QuorateError('aborted', 'no caller waits for the batch any more');

export class Committer {
  commits = 0;
  conflicts = 0;
  readonly #core: Core;
  readonly #follower: Follower;
  readonly #turns: Turns;
  readonly #queue = new CallQueue();
  readonly #backlog: Backlog;
  /** The calls that have left the queue, oldest first. */
  #started: MachineCall[] = [];
  #callCount = 0;
  /** The copy is newer than the calls up to this number. */
  #freshUpTo = 0;
  /** Halved when a batch is rejected, until the command at fault is alone. */
  #callsMax = callsMax;
  #isRunning = false;

  constructor(core: Core, follower: Follower) {
    this.#core = core;
    this.#follower = follower;
    this.#turns = new Turns(core, follower);
    this.#backlog = new Backlog(core.clock);
  }

  add(call: MachineCall): void {
    call.number = ++this.#callCount;
    this.#queue.push(call);
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    const follower = this.#follower;
    this.#isRunning = true;
    for (;;) {
      await follower.conditions.until(() => follower.current !== undefined, {});
      await endOfTurn(this.#core.clock);
      this.#dropLateCalls();
      if (this.#callAt(0) === undefined) break;
      const { current } = follower;
      if (current !== undefined)
        await (this.#turns.waitEarly(current.copy) ?? this.#attempt(this.#execute(current)));
    }
    this.#turns.leave();
    this.#callsMax = callsMax;
    this.#isRunning = false;
  }

  #dropLateCalls(): void {
    const queue = this.#queue;
    const started = this.#started.filter(({ settled }) => !settled);
    const bytes = started.reduce((sum, call) => sum + call.bytes, queue.waitingBytes);
    const drops = this.#backlog.dropper(bytes);
    this.#started = started.filter((call) => !drops(call));
    while (queue.first !== undefined && drops(queue.first));
    if (queue.first === undefined) this.#backlog.emptied();
  }

  #callAt(index: number): MachineCall | undefined {
    const next = this.#queue.first;
    if (index === this.#started.length && next !== undefined) {
      this.#queue.shift();
      this.#started.push(next as MachineCall);
    }
    return this.#started[index];
  }

  /** Runs as many calls as fit in one commit and one slice. */
  #execute(followed: FollowedCopy, countMax = this.#callsMax): Attempt {
    const { clock } = this.#core;
    const startedMs = clock.monotonicMs();
    const batch = new Batch(this.#core, followed.copy);
    const calls: MachineCall[] = [];
    let state: MachineCall['state'];
    try {
      for (let call = this.#callAt(0); call !== undefined; call = this.#callAt(calls.length)) {
        state ??= call.state;
        if (calls.length > 0 && !mayShareCommit(calls[0]!.holding, state, call)) break;
        calls.push(call);
        call.runIn(this.#core, batch);
        const isSliceOver = clock.monotonicMs() - startedMs >= sliceUs / 1000;
        if (batch.isFull || calls.length >= countMax || isSliceOver) break;
      }
    } finally {
      batch.undo();
    }
    if (batch.mixesEvents) return this.#execute(followed, calls.length - 1);
    return { followed, batch, calls, startedMs };
  }

  async #attempt(attempt: Attempt): Promise<void> {
    const { batch, calls } = attempt;
    const wanted = whileAnyWaits(this.#core, calls);
    try {
      const needsCommit = batch.hasEffect || calls[0]!.holding !== undefined;
      if (needsCommit) await this.#commit(attempt, wanted);
      else await this.#finishReads(calls, wanted);
      if (calls[0]!.settled) this.#callsMax = Math.min(2 * this.#callsMax, callsMax);
    } catch (error) {
      this.#fail(calls, error);
    } finally {
      wanted.end();
    }
  }

  async #finishReads(calls: readonly MachineCall[], wanted: Deadline): Promise<void> {
    this.#turns.leave();
    for (const call of calls) if (call.number <= this.#freshUpTo) call.finish();
    if (calls.at(-1)!.number > this.#freshUpTo) await this.#catchUp(wanted);
  }

  async #catchUp({ signal }: Deadline): Promise<void> {
    const upTo = this.#callCount;
    await this.#follower.catchUp({ signal });
    this.#freshUpTo = upTo;
  }

  async #commit(attempt: Attempt, wanted: Deadline): Promise<void> {
    const { followed, batch, calls } = attempt;
    const { head } = batch.copy;
    // A full store rejects a mixed batch, which is then halved.
    const finishesWork = calls.every(({ mayUseMargin }) => mayUseMargin);
    const commit = new Commit(this.#core, this.#follower.prefix, batch, finishesWork);
    const turn = this.#turns.wait(batch, commit);
    if (turn !== undefined) return turn;
    const buffer = new WriteBuffer(this.#core);
    const nextTicket = this.#turns.endWith(batch, commit, buffer);
    const encoded = await wanted.for(Promise.resolve(commit.encode(buffer)));
    // A caller that has been told that its command was not applied must not have it sent.
    if (calls.some(({ settled }) => settled)) return;
    for (const call of calls) call.maybeApplied = true;
    const { isApplied, revision } = await commit.send(encoded, calls[0]!.holding, wanted.signal);
    const attemptMs = this.#core.clock.monotonicMs() - attempt.startedMs;
    this.#backlog.answered(calls, attempt.startedMs);
    if (isApplied) {
      this.#turns.won(attemptMs, nextTicket);
      return this.#finishCommitted(attempt, revision);
    }
    for (const call of calls) call.maybeApplied = false;
    this.conflicts++;
    this.#turns.lost(batch, commit, attemptMs);
    if (!followed.hasReached(revision)) await this.#catchUp(wanted);
    const isCopyWrong = isSameHead(head, batch.copy.head);
    if (isCopyWrong) followed.ended.fire(undefined);
  }

  async #finishCommitted({ followed, batch, calls }: Attempt, revision: number): Promise<void> {
    this.commits++;
    for (const call of calls) call.isCommitted = true;
    const isSeen =
      !batch.hasEffect || (await followed.reach(revision, { withinMs: ownWriteMsMax }));
    // Later calls must see this commit.
    if (!isSeen) this.#freshUpTo = 0;
    for (const call of calls) call.finish();
  }

  #fail(calls: readonly MachineCall[], error: unknown): void {
    const maybeApplied = mayBeApplied(error);
    for (const call of calls) call.maybeApplied = maybeApplied;
    if (calls.every(({ settled }) => settled)) return;
    if (calls.length > 1 && !maybeApplied) this.#callsMax = calls.length >> 1;
    else for (const call of calls) call.reject(error);
  }
}

/** A commit has one fence, and one kind for each field. */
function mayShareCommit(
  fence: MachineCall['holding'],
  state: MachineCall['state'],
  call: MachineCall,
): boolean {
  const hasSameFence = fence?.key === call.holding?.key && fence?.token === call.holding?.token;
  return hasSameFence && (call.state ?? state) === state;
}

/** A deadline that passes once every call has ended, each by its own timeout or signal. */
function whileAnyWaits({ client }: Core, calls: readonly MachineCall[]): Deadline {
  const deadline = new Deadline(client);
  let waiting = calls.filter(({ settled }) => !settled).length;
  const onSettled = (): void => {
    if (--waiting === 0) deadline.abort(unwanted);
  };
  for (const call of calls) call.onSettled = onSettled;
  if (waiting === 0) deadline.abort(unwanted);
  return deadline;
}
