/**
 * Batches replication to followers that nothing waits for. A commit needs only a majority, and each
 * message costs its receiver a wake-up and a sync, which is more than the entries in it cost.
 *
 * A follower opts in while its application does not depend on its local state. If faster followers
 * complete the majority, its appends and heartbeats are merged, and sent after `deferMs`, or up to
 * `deferMsMax` while commits keep coming. Otherwise only updates of the commit index wait. Heartbeats to a
 * follower that is far behind are merged without its consent: the leader sends one for each of its own reads.
 * A follower with a long log to apply is treated as if it had opted in, and never counts as faster.
 *
 * Safety: Raft tolerates delayed and lost messages, and consecutive appends of one term merge into
 * an append that the leader could have sent. Liveness: the timer releases everything. If a faster
 * follower stalls, commits stop, and the timer does so within `deferMs`. The deferred follower
 * then overtakes it, and is no longer deferred.
 */
import type { Core } from '../raft/core.ts';
import { type Entry, type MemberId, payloadBytes } from '../raft/entry.ts';
import type { Append, Heartbeat, Message } from '../raft/message.ts';
import type { Progress } from '../raft/progress.ts';
import { majority } from '../raft/quorum.ts';

export const deferMs = 10;
export const deferMsMax = 30;
/** How often the timer checks that commits keep coming. */
const periodMs = deferMs / 2;
export const farBehindEntries = 1_000;
/** How long a follower's consent lasts, and how long it is ignored after the follower has waited. */
export const consentMs = 250;
/** Larger batches would save little, and take a follower long to apply. */
export const deferredBytesMax = 128 * 1024;

export interface DeferralHost {
  nowMs(): number;
  after(delayMs: number, callback: () => void): void;
  send(message: Message): void;
}

class Follower {
  consentUntilMs = Number.NEGATIVE_INFINITY;
  replaysUntilMs = Number.NEGATIVE_INFINITY;
  waitsUntilMs = Number.NEGATIVE_INFINITY;
  /** Orders the followers that have the same entries: the lowest acknowledged them first. */
  arrival = 0;
  match = 0;
  /** The first held append. `entries` and `commit` include those that followed it. */
  append: Append | undefined;
  entries: Entry[] = [];
  commit = 0;
  bytes = 0;
  heartbeat: Heartbeat | undefined;
}

/** The deferred messages of one group's leader. */
export class DeferredAppends {
  readonly #core: Core;
  readonly #host: DeferralHost;
  readonly #followers = new Map<MemberId, Follower>();
  #arrivals = 0;
  /** The number of the timer's current period, or 0 if it is not running. */
  #period = 0;
  /** The commit index when that period began. */
  #committed = 0;

  constructor(core: Core, host: DeferralHost) {
    this.#core = core;
    this.#host = host;
  }

  /** The member's state may lag. It must repeat this within `consentMs`. */
  consent(member: MemberId): void {
    const follower = this.#follower(member);
    const nowMs = this.#host.nowMs();
    if (follower !== undefined && follower.waitsUntilMs <= nowMs)
      follower.consentUntilMs = nowMs + consentMs;
  }

  /** The member has a long log to apply. It must repeat this within `consentMs`. */
  replaying(member: MemberId): void {
    const follower = this.#follower(member);
    if (follower !== undefined) follower.replaysUntilMs = this.#host.nowMs() + consentMs;
  }

  /** The member is waiting to apply entries, and will probably do so again soon. */
  hurry(member: MemberId): void {
    const follower = this.#follower(member);
    if (follower === undefined) return;
    follower.consentUntilMs = Number.NEGATIVE_INFINITY;
    follower.waitsUntilMs = this.#host.nowMs() + consentMs;
    this.#release(follower);
  }

  /** Returns whether it will send the message. If not, the caller must. */
  take(message: Message): boolean {
    const follower = this.#followers.get(message.to);
    if (follower === undefined) return false;
    const isMergeable = message.type === 'append' || message.type === 'heartbeat';
    const mayLag =
      Math.max(follower.consentUntilMs, follower.replaysUntilMs) > this.#host.nowMs() ||
      (message.type === 'heartbeat' && this.#isFarBehind(message.to));
    if (!isMergeable || !mayLag) {
      this.#release(follower);
      return false;
    }
    if (message.type === 'append') this.#merge(follower, message);
    else follower.heartbeat = message;
    if (!this.#mayHold(message.to, follower)) this.#release(follower);
    else if (this.#period === 0) this.#startPeriod();
    return true;
  }

  /** Call it after Raft has handled a message. */
  received({ type, from }: Message): void {
    if (type === 'read-index') return this.hurry(from);
    const follower = this.#follower(from);
    if (follower === undefined) return;
    const { match } = this.#core.progressOf(from)!;
    if (match !== follower.match) follower.arrival = ++this.#arrivals;
    follower.match = match;
    if (!this.#mayHold(from, follower)) this.#release(follower);
  }

  #follower(member: MemberId): Follower | undefined {
    if (this.#core.role !== 'leader' || this.#core.progressOf(member) === undefined) return;
    let follower = this.#followers.get(member);
    if (follower === undefined) {
      this.#forgetRemoved();
      follower = new Follower();
      this.#followers.set(member, follower);
    }
    return follower;
  }

  #forgetRemoved(): void {
    for (const [member, follower] of this.#followers) {
      if (this.#core.progressOf(member) !== undefined) continue;
      this.#release(follower);
      this.#followers.delete(member);
    }
  }

  #merge(follower: Follower, next: Append): void {
    const { append, entries } = follower;
    const bytes = payloadBytes(next.entries);
    const continues =
      append?.term === next.term && append.previousIndex + entries.length === next.previousIndex;
    const fits = entries.length === 0 || follower.bytes + bytes <= deferredBytesMax;
    if (append !== undefined && !(continues && fits)) this.#release(follower);
    follower.append ??= next;
    for (const entry of next.entries) follower.entries.push(entry);
    follower.commit = next.commit;
    follower.bytes += bytes;
  }

  #mayHold(member: MemberId, follower: Follower): boolean {
    const core = this.#core;
    const progress = core.progressOf(member);
    const isSteady =
      core.role === 'leader' &&
      core.transferTarget !== member &&
      core.pendingChangeIndex <= core.log.applied &&
      core.configuration.votersOutgoing.length === 0;
    if (!isSteady || progress === undefined || follower.bytes > deferredBytesMax) return false;
    if (progress.state !== 'replicate')
      return (
        follower.append === undefined &&
        this.#isFarBehind(member) &&
        this.#isSpare(progress, follower)
      );
    const onlyCommits = follower.entries.length === 0 && follower.heartbeat === undefined;
    return onlyCommits || this.#isSpare(progress, follower);
  }

  #isFarBehind(member: MemberId): boolean {
    const core = this.#core;
    const progress = core.progressOf(member);
    return progress !== undefined && core.log.committed - progress.next > farBehindEntries;
  }

  /** Whether the leader and the voters that respond faster than this member form a majority. */
  #isSpare(own: Progress, { arrival }: Follower): boolean {
    const core = this.#core;
    const { voters } = core.configuration;
    if (!voters.includes(own.member)) return true;
    let ahead = 0;
    for (const voter of voters) {
      const other = core.progressOf(voter)!;
      const known = this.#followers.get(voter);
      if (known !== undefined && known.replaysUntilMs > this.#host.nowMs()) continue;
      const isFirst =
        other.match === own.match ? (known?.arrival ?? arrival) < arrival : other.match > own.match;
      const counts = other.state === 'replicate' && !other.suspect;
      if (voter === core.id || (isFirst && counts && other.roundConfirmed >= own.roundConfirmed))
        ahead++;
    }
    return ahead >= majority(voters.length);
  }

  #startPeriod(): void {
    this.#period++;
    this.#committed = this.#core.log.committed;
    this.#host.after(periodMs, this.#endPeriod);
  }

  readonly #endPeriod = (): void => {
    const { log, role } = this.#core;
    const isCommitting = role === 'leader' && log.committed > this.#committed;
    if (this.#period * periodMs < (isCommitting ? deferMsMax : deferMs)) return this.#startPeriod();
    this.#period = 0;
    for (const follower of this.#followers.values()) this.#release(follower);
  };

  #release(follower: Follower): void {
    const { append, entries, commit, heartbeat } = follower;
    if (append !== undefined) {
      const { type, from, to, term, previousIndex, previousTerm } = append;
      follower.append = undefined;
      follower.entries = [];
      follower.bytes = 0;
      this.#host.send({ type, from, to, term, previousIndex, previousTerm, entries, commit });
    }
    follower.heartbeat = undefined;
    if (heartbeat !== undefined) this.#host.send(heartbeat);
  }
}
