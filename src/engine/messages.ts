/**
 * Routes Raft messages between local and remote replicas.
 *
 * An append that carries only the commit index is called a note. Sending each separately would cost
 * a write here and a turn on the follower for every unbatched entry. So a note is piggybacked on
 * the next message to that member, and is sent alone only after the engine's second reminder. A
 * later append for the group supersedes it, which is the usual case under load. If the follower is
 * waiting for an entry that it forwarded, the note is sent in the next turn: responses usually
 * trigger new proposals, so one write carries both.
 */
import { renewed } from '../base/churn-map.ts';
import { QuorateError } from '../base/errors.ts';
import type { MemberId } from '../raft/entry.ts';
import type { Append, Message } from '../raft/message.ts';
import type { Failover } from './cluster/failover.ts';
import { StandIn } from './cluster/stand-in.ts';
import type { Context } from './context.ts';
import { isBeginning } from './group/origin.ts';
import type { Replica } from './group/replica.ts';
import type { LostLogs } from './guards/lost-logs.ts';
import type { GroupId } from './ids.ts';
import type { Peers } from './peers/peers.ts';
import type { SnapshotWork } from './snapshots/snapshot-work.ts';

/** Persists the system group's initial state, which no file holds yet, before it is relied on. */
export type KeepBeginning = (state: Uint8Array, then: (error: QuorateError | null) => void) => void;

export class Messages {
  readonly notes = new CommitNotes();
  readonly standIn: StandIn;
  readonly #context: Context;
  readonly #snapshots: SnapshotWork;
  readonly #lost: LostLogs;
  readonly #failover: Failover;
  readonly #keepBeginning: KeepBeginning;
  /** Whether the system group's initial state is being written. */
  #keepsBeginning = false;
  /** Whether the timer that releases held commit-index updates is running. */
  #isReminded = false;

  constructor(
    context: Context,
    parts: {
      readonly snapshots: SnapshotWork;
      readonly lost: LostLogs;
      readonly failover: Failover;
      readonly keepBeginning: KeepBeginning;
    },
  ) {
    this.#context = context;
    this.standIn = new StandIn(context);
    this.#snapshots = parts.snapshots;
    this.#lost = parts.lost;
    this.#failover = parts.failover;
    this.#keepBeginning = parts.keepBeginning;
  }

  /**
   * Sends a message to another member. Undeliverable messages are dropped, and Raft resends them.
   */
  send(replica: Replica, message: Message): void {
    const { id: group } = replica;
    const { to: member } = message;
    this.#context.observer?.sent(group, message);
    if (this.standIn.replaces(member)) return this.standIn.take(replica, message);
    if (message.type === 'append') {
      if (message.entries.length === 0) return this.notes.add(group, message);
      this.notes.superseded(group, message);
    }
    if (message.type !== 'snapshot') return this.#context.peers.send(member, group, message);
    if (this.#snapshots.send(group, message)) return;
    this.#context.peers.send(member, group, message);
    // A group's initial snapshot is sent like an append: it may be lost, and nothing reports its
    // delivery. So tell Raft that it was sent, which makes it probe the member next; its response
    // shows whether the snapshot arrived.
    replica.inform({ type: 'report-snapshot', member, failed: false });
  }

  /** Handles a message from another member. */
  message(_from: MemberId, group: GroupId, message: Message): void {
    const brings = message.type === 'snapshot' && isBeginning(message.snapshot);
    if (!brings || message.snapshot.data.length === 0) return this.receive(group, message);
    // The leader resends the initial state if the response is slow. One write at a time is enough.
    if (this.#keepsBeginning) return;
    this.#keepsBeginning = true;
    this.#keepBeginning(message.snapshot.data, (error) => {
      this.#keepsBeginning = false;
      if (error !== null) return this.#context.stop(error);
      this.receive(group, message);
    });
  }

  /** Delivers a message to the group's replica. */
  receive(group: GroupId, message: Message): void {
    const { replicas, observer } = this.#context;
    const replica = replicas.get(group);
    // Drop messages for a group that is not open yet. Raft keeps resending them.
    if (replica === undefined || replica.isHeld || this.standIn.replaces(message.from)) return;
    observer?.received(group, message);
    if (message.type === 'pre-vote' && this.#failover.takes(replica, message)) return;
    const refused = replica.step(message);
    if (!(refused instanceof QuorateError)) return;
    if (refused.code === 'log-damaged') return this.#lost.found(replica, refused);
    const { from, type } = message;
    this.#context.logLine('debug', { from, group, type, err: refused }, 'rejected a Raft message');
  }

  /** Schedules a reminder, a timer that bounds how long commit-index updates are held back. */
  remind(): void {
    if (!this.notes.isHolding || this.#isReminded) return;
    this.#isReminded = true;
    this.#context.after(noteDelayMs, () => this.#reminded());
  }

  /**
   * Sends the commit-index updates (notes) that have been held since before the previous reminder.
   */
  #reminded(): void {
    this.#isReminded = false;
    this.notes.release();
    if (this.notes.isDue) this.#context.emit({ type: 'turn' });
    this.remind();
  }
}

/** A commit-index update (note) waits to be piggybacked for one to two of these intervals. */
const noteDelayMs = 1;

interface Note {
  readonly group: GroupId;
  readonly message: Append;
}

interface HeldNote {
  readonly message: Append;
  /**
   * Whether this update, or one that it replaced, was already held when the release timer last
   * fired.
   */
  hasWaited: boolean;
}

/** The part of the peer links that commit-index updates are sent through. */
type Links = Pick<Peers, 'send' | 'isSpokenTo'>;

export class CommitNotes {
  /** Commit-index updates (notes) waiting to be piggybacked on another message. */
  #held = new Map<MemberId, Map<GroupId, HeldNote>>();
  /** Commit-index updates to send in the next turn. */
  #due: Note[] = [];
  /** For each member and group, the index of the last forwarded entry that it is waiting for. */
  readonly #awaited = new Map<MemberId, Map<GroupId, number>>();

  /** Whether commit-index updates are due to be sent, which requires another turn. */
  get isDue(): boolean {
    return this.#due.length > 0;
  }

  /** Whether any commit-index updates are waiting to be piggybacked on another message. */
  get isHolding(): boolean {
    return this.#held.size > 0;
  }

  /** Records that a member forwarded proposals up to `index` and is waiting to apply them. */
  await(member: MemberId, group: GroupId, index: number): void {
    of(this.#awaited, member).set(group, index);
  }

  /** Queues a commit-index update, replacing an older held one for the same member and group. */
  add(group: GroupId, message: Append): void {
    const { to, commit } = message;
    const awaited = this.#awaited.get(to);
    const index = awaited?.get(group);
    if (index === undefined) {
      this.#held = renewed(this.#held);
      const notes = of(this.#held, to);
      notes.set(group, { message, hasWaited: notes.get(group)?.hasWaited ?? false });
      return;
    }
    this.#forget(to, group);
    this.#due.push({ group, message });
    if (index > commit) return;
    awaited!.delete(group);
    if (awaited!.size === 0) this.#awaited.delete(to);
  }

  /** Drops the held commit-index update, because an append with entries carries the index too. */
  superseded(group: GroupId, { to }: Append): void {
    if (this.#held.size > 0) this.#forget(to, group);
  }

  /** Sends the commit-index updates that became due before this turn. */
  sendDue(links: Links): void {
    const due = this.#due;
    if (due.length === 0) return;
    this.#due = [];
    for (const { group, message } of due) links.send(message.to, group, message);
  }

  /** Piggybacks held commit-index updates on the messages that their members get in this turn. */
  join(links: Links): void {
    if (this.#held.size === 0) return;
    for (const [member, notes] of this.#held) {
      if (!links.isSpokenTo(member)) continue;
      this.#held.delete(member);
      for (const [group, { message }] of notes) links.send(member, group, message);
    }
  }

  /**
   * Marks commit-index updates as due if they were already held at the previous call: no message
   * came to piggyback them on, so they are sent alone.
   */
  release(): void {
    for (const [member, notes] of this.#held) {
      for (const [group, note] of notes) {
        if (note.hasWaited) {
          notes.delete(group);
          this.#due.push({ group, message: note.message });
        }
        note.hasWaited = true;
      }
      if (notes.size === 0) this.#held.delete(member);
    }
  }

  #forget(member: MemberId, group: GroupId): void {
    const notes = this.#held.get(member);
    if (notes?.delete(group) && notes.size === 0) this.#held.delete(member);
  }
}

function of<T>(all: Map<MemberId, Map<GroupId, T>>, member: MemberId): Map<GroupId, T> {
  const known = all.get(member);
  if (known !== undefined) return known;
  const made = new Map<GroupId, T>();
  all.set(member, made);
  return made;
}
