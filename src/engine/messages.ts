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
import { QuorateError } from '../base/errors.ts';
import type { MemberId } from '../raft/entry.ts';
import type { Append, Message } from '../raft/message.ts';
import type { Context } from './context.ts';
import { isBeginning } from './group/origin.ts';
import type { Replica } from './group/replica.ts';
import type { LostLogs } from './guards/lost-logs.ts';
import type { GroupId } from './ids.ts';
import type { Peers } from './peers/peers.ts';
import type { SnapshotWork } from './snapshots/snapshot-work.ts';

/** Keeps the system group's first state, which is in no file, before anything rests on it. */
export type KeepBeginning = (state: Uint8Array, then: (error: QuorateError | null) => void) => void;

export class Messages {
  readonly notes = new CommitNotes();
  readonly #context: Context;
  readonly #snapshots: SnapshotWork;
  readonly #lost: LostLogs;
  readonly #keepBeginning: KeepBeginning;
  /** How the system group began is being written. */
  #keepsBeginning = false;
  /** Whether a reminder is under way. */
  #isReminded = false;

  constructor(
    context: Context,
    parts: {
      readonly snapshots: SnapshotWork;
      readonly lost: LostLogs;
      readonly keepBeginning: KeepBeginning;
    },
  ) {
    this.#context = context;
    this.#snapshots = parts.snapshots;
    this.#lost = parts.lost;
    this.#keepBeginning = parts.keepBeginning;
  }

  /** To another member; what cannot be delivered is lost, and Raft sends it again. */
  send(replica: Replica, message: Message): void {
    const { id: group } = replica;
    const { to: member } = message;
    this.#context.observer?.sent(group, message);
    if (message.type === 'append') {
      if (message.entries.length === 0) return this.notes.add(group, message);
      this.notes.superseded(group, message);
    }
    if (message.type !== 'snapshot') return this.#context.peers.send(member, group, message);
    if (this.#snapshots.send(group, message)) return;
    this.#context.peers.send(member, group, message);
    // How a group begins travels like an append: it may be lost, and nobody hears of its end. So the
    // member is probed behind it, and its answer tells whether it has it.
    replica.inform({ type: 'report-snapshot', member, failed: false });
  }

  /** From another member. */
  message(_from: MemberId, group: GroupId, message: Message): void {
    const brings = message.type === 'snapshot' && isBeginning(message.snapshot);
    if (!brings || message.snapshot.data.length === 0) return this.receive(group, message);
    // It is sent again where the answer takes long: one at a time is enough.
    if (this.#keepsBeginning) return;
    this.#keepsBeginning = true;
    this.#keepBeginning(message.snapshot.data, (error) => {
      this.#keepsBeginning = false;
      if (error !== null) return this.#context.stop(error);
      this.receive(group, message);
    });
  }

  /** Hands a message to the group's replica. */
  receive(group: GroupId, message: Message): void {
    const { replicas, observer } = this.#context;
    const replica = replicas.get(group);
    // A group that is not open yet: Raft sends again, for as long as it takes.
    if (replica === undefined || replica.isHeld) return;
    observer?.received(group, message);
    const refused = replica.step(message);
    if (!(refused instanceof QuorateError)) return;
    if (refused.code === 'log-damaged') return this.#lost.found(replica, refused);
    const { from, type } = message;
    this.#context.say('debug', { from, group, type, err: refused }, 'rejected a Raft message');
  }

  /** Notes that wait for company shall not wait for long. */
  remind(): void {
    if (!this.notes.isHolding || this.#isReminded) return;
    this.#isReminded = true;
    this.#context.emit({ type: 'remind', afterMs: noteDelayMs });
  }

  /** Some have waited for long enough; those that came since the last reminder have not. */
  reminded(): void {
    this.#isReminded = false;
    this.notes.release();
    if (this.notes.isDue) this.#context.emit({ type: 'turn' });
    this.remind();
  }
}

/** A note waits for company as long as this at least, and twice as long at most. */
const noteDelayMs = 1;

interface Note {
  readonly group: GroupId;
  readonly message: Append;
}

interface HeldNote {
  readonly message: Append;
  /** It, or one that it replaces, was there at the last reminder. */
  hasWaited: boolean;
}

/** Where notes go: the member's links. */
type Links = Pick<Peers, 'send' | 'isSpokenTo'>;

export class CommitNotes {
  /**
   * Holds notes back for one turn, because an append will soon carry their commit index. Followers then
   * apply while they write that append, instead of before they send their own part of it.
   */
  expectsAppend = false;
  /** They wait for company. */
  readonly #held = new Map<MemberId, Map<GroupId, HeldNote>>();
  /** They leave with the next turn. */
  #due: Note[] = [];
  /** Members that wait for an entry, by group: the last of those that they have passed on. */
  readonly #awaited = new Map<MemberId, Map<GroupId, number>>();

  /** Whether a turn shall follow, for their sake. */
  get isDue(): boolean {
    return this.#due.length > 0;
  }

  /** Whether some wait for company. */
  get isHolding(): boolean {
    return this.#held.size > 0;
  }

  /** A member has passed on proposals, up to this entry, and waits for them to be applied. */
  await(member: MemberId, group: GroupId, index: number): void {
    of(this.#awaited, member).set(group, index);
  }

  /** Takes a note; the group's earlier one says less, and is forgotten. */
  add(group: GroupId, message: Append): void {
    const { to, commit } = message;
    const awaited = this.#awaited.get(to);
    const index = awaited?.get(group);
    if (index === undefined) {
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

  /** Entries leave for a member, and the commit index with them. */
  superseded(group: GroupId, { to }: Append): void {
    if (this.#held.size > 0) this.#forget(to, group);
  }

  /** Sends those that were due before this turn. */
  sendDue(links: Links): void {
    const due = this.#due;
    if (due.length === 0) return;
    this.#due = [];
    for (const { group, message } of due) links.send(message.to, group, message);
  }

  /** Sends those that have found company. */
  join(links: Links): void {
    const { expectsAppend } = this;
    this.expectsAppend = false;
    if (this.#held.size === 0 || expectsAppend) return;
    for (const [member, notes] of this.#held) {
      if (!links.isSpokenTo(member)) continue;
      this.#held.delete(member);
      for (const [group, { message }] of notes) links.send(member, group, message);
    }
  }

  /** Those that were there the last time have waited for long enough. */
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
