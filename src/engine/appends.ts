/**
 * Tracks in-flight log appends, and notifies replicas in order as they become durable. An append
 * with a snapshot also waits until the machine has restored it, and blocks later appends until
 * then.
 */
import type { AppendTask } from '../raft/input.ts';
import type { Context } from './context.ts';
import type { Replica } from './group/replica.ts';
import type { Messages } from './messages.ts';
import type { SnapshotWork } from './snapshots/snapshot-work.ts';

interface WaitingAppend {
  readonly ticket: number;
  readonly replica: Replica;
  readonly task: AppendTask;
  readonly sinceMs: number;
}

export class Appends {
  readonly #context: Context;
  readonly #messages: Messages;
  readonly #snapshots: SnapshotWork;
  #waiting: WaitingAppend[] = [];
  /**
   * Appends that are durable, but wait in order behind one whose snapshot is still being installed.
   */
  readonly #installing = new Map<Replica, AppendTask[]>();

  constructor(
    context: Context,
    parts: { readonly messages: Messages; readonly snapshots: SnapshotWork },
  ) {
    this.#context = context;
    this.#messages = parts.messages;
    this.#snapshots = parts.snapshots;
  }

  add(replica: Replica, task: AppendTask): void {
    const { log, observer, nowMs: sinceMs } = this.#context;
    observer?.appending(replica.id, task);
    const { entries, hardState, snapshot } = task;
    const ticket = log.append({ group: replica.id, entries, hardState, snapshot });
    this.#waiting.push({ ticket, replica, task, sinceMs });
  }

  /** How long the oldest pending append has waited for the disk. */
  get stalledMs(): number {
    const [oldest] = this.#waiting;
    return oldest === undefined ? 0 : this.#context.nowMs - oldest.sinceMs;
  }

  /** Whether some append of this replica is not durable yet. */
  isWaiting(replica: Replica): boolean {
    return this.#waiting.some((each) => each.replica === replica);
  }

  /** Drops the pending appends of a replica whose group was deleted. */
  removed(replica: Replica): void {
    this.#waiting = this.#waiting.filter((each) => each.replica !== replica);
  }

  /** Completes the appends that have become durable. */
  settle(): void {
    const { durableTicket } = this.#context.log;
    let settled = 0;
    for (const { ticket, replica, task } of this.#waiting) {
      if (ticket > durableTicket) break;
      settled++;
      this.#settle(replica, task);
    }
    if (settled > 0) this.#waiting.splice(0, settled);
  }

  #settle(replica: Replica, task: AppendTask): void {
    if (replica.isInstalling) this.#installing.get(replica)!.push(task);
    else if (task.snapshot === undefined) this.#appended(replica, task);
    else this.#install(replica, task);
  }

  /** The task is durable, so its acknowledgements and votes can now be sent. */
  #appended(replica: Replica, task: AppendTask): void {
    const { self } = this.#context;
    for (const reply of task.replies) if (reply.to !== self) this.#messages.send(replica, reply);
    replica.appended(task, self);
  }

  /** Restores the replica's machine from the snapshot that now precedes its log. */
  #install(replica: Replica, task: AppendTask): void {
    const later: AppendTask[] = [];
    this.#installing.set(replica, later);
    replica.isInstalling = true;
    this.#snapshots.install(replica, task.snapshot!, (error) => {
      if (error !== null) return this.#context.stop(error);
      this.#installing.delete(replica);
      replica.isInstalling = false;
      this.#appended(replica, task);
      for (const next of later) this.#settle(replica, next);
    });
  }
}
