/**
 * Serf's member states, on top of SWIM's. A member broadcasts a leave *intent* with a Lamport time,
 * so that its departure counts as a leave and not a failure. Intents may arrive early, late,
 * duplicated or reordered, by gossip or push/pull. Each member record therefore stores the time of
 * the last applied intent, and older ones are ignored.
 *
 * Invariants: a member's `statusTime` never decreases; `failed` and `left` members have `goneMs`.
 */
import type { Address, Member, MemberChange, MemberStatus } from './api.ts';
import type { BroadcastQueue } from './broadcast-queue.ts';
import type { Context } from './context.ts';
import type { LamportClock } from './lamport-clock.ts';
import { isGone, type MemberRecord } from './member-table.ts';
import { readVersions } from './protocol-versions.ts';
import { decodeTags } from './wire/decode-serf.ts';
import { encodeUser } from './wire/messages.ts';
import { encodeJoin, encodeLeave, type LeaveIntent, type SerfState } from './wire/serf-messages.ts';
import { WireError } from './wire/wire-error.ts';

/**
 * How far ahead of our clock a join intent is dated. Every push/pull adds one to the time of a
 * leave, so some members hold a later time for our last leave than the one we joined through. A
 * Serf agent that does would ignore the join and list us as leaving forever (serf #359).
 */
const joinLead = 64;

/** Serf's state for one member. It outlives the SWIM record. */
interface SerfMember {
  /** The last known SWIM record, which holds the address and tags. */
  record: MemberRecord;
  status: MemberStatus;
  statusTime: number;
  /** When it left or failed. */
  goneMs: number;
  leavingSinceMs: number;
  /** Whether to remove the member as soon as it is gone. */
  prune: boolean;
  /** Whether the member left but has since announced a new join. SWIM will soon report it alive. */
  returning: boolean;
  /** Whether we forced it to leave after it had failed. */
  forced: boolean;
  /** The cached public view, valid until the member changes. */
  snapshot: Member | undefined;
}

/** A join or leave announcement (an intent) for a member that is not known yet. */
interface EarlyIntent {
  readonly lamportTime: number;
  readonly heardMs: number;
}

export class SerfMembers {
  readonly #context: Context;
  readonly #clock: LamportClock;
  readonly #queue: BroadcastQueue;
  readonly #self: string;
  readonly #forgotten: (name: string) => void;
  readonly #members = new Map<string, SerfMember>();
  readonly #earlyIntents = new Map<string, EarlyIntent>();
  /** Set when we start leaving, after which leave intents about us are not refuted. */
  leaving = false;

  constructor(parts: {
    context: Context;
    clock: LamportClock;
    queue: BroadcastQueue;
    self: string;
    /** Called for each member that is removed. */
    forgotten: (name: string) => void;
  }) {
    this.#context = parts.context;
    this.#clock = parts.clock;
    this.#queue = parts.queue;
    this.#self = parts.self;
    this.#forgotten = parts.forgotten;
  }

  get(name: string): Member | undefined {
    const member = this.#members.get(name);
    return member === undefined ? undefined : snapshotOf(member);
  }

  all(): Member[] {
    return [...this.#members.values()].map(snapshotOf);
  }

  count(status: MemberStatus): number {
    let count = 0;
    for (const member of this.#members.values()) if (member.status === status) count++;
    return count;
  }

  /** SWIM found a member alive. */
  joined(record: MemberRecord): void {
    const known = this.#members.get(record.name);
    if (known !== undefined) {
      known.record = record;
      known.status = 'alive';
      known.prune = false;
      known.returning = false;
      known.forced = false;
      this.#emit('join', known);
      return;
    }
    const early = this.#earlyIntents.get(record.name);
    this.#earlyIntents.delete(record.name);
    const member: SerfMember = {
      record,
      // An early leave is usually that of a previous run. If not, SWIM's leave message follows.
      status: 'alive',
      statusTime: early?.lamportTime ?? 0,
      goneMs: 0,
      leavingSinceMs: this.#context.nowMs,
      prune: false,
      returning: false,
      forced: false,
      snapshot: undefined,
    };
    this.#members.set(record.name, member);
    this.#emit('join', member);
  }

  /** A member's tags or address changed. */
  updated(record: MemberRecord): void {
    const member = this.#members.get(record.name);
    if (member === undefined) return;
    member.record = record;
    this.#emit('update', member);
  }

  /** Called when SWIM declares a member dead or the member announces its leave. */
  gone(record: MemberRecord): void {
    const member = this.#members.get(record.name);
    if (member === undefined || member.status === 'left' || member.status === 'failed') return;
    // SWIM's leave message also counts, because the leave intent may have been lost.
    const left = member.status === 'leaving' || record.state === 'left';
    member.status = left ? 'left' : 'failed';
    member.goneMs = this.#context.nowMs;
    this.#emit(left ? 'leave' : 'failed', member);
    if (left && member.prune) this.#erase(member);
  }

  /** Applies a leave intent. Returns true if it is new and should be rebroadcast. */
  leaveIntent(intent: Omit<LeaveIntent, 'type'>): boolean {
    this.#clock.witness(intent.lamportTime);
    const member = this.#members.get(intent.node);
    if (member === undefined) return this.#keepEarly(intent.node, intent.lamportTime);
    if (intent.node === this.#self && !this.leaving) {
      // Refute a forced leave, or a leave from a previous run. Do so even if its time equals that
      // of our last join, because members that saw the leave first will ignore that join.
      if (intent.lamportTime < member.statusTime) return false;
      this.#context.count('leave-refuted');
      this.announceJoin();
      return false;
    }
    if (intent.lamportTime <= member.statusTime) return false;
    member.statusTime = intent.lamportTime;
    member.returning = false;
    if (member.status === 'alive') {
      member.status = 'leaving';
      member.leavingSinceMs = this.#context.nowMs;
      member.snapshot = undefined;
      member.prune = intent.prune;
    } else if (member.status === 'failed') {
      member.status = 'left';
      this.#emit('leave', member);
    }
    if (intent.prune) {
      // A member that is still leaving is pruned once it is gone.
      if (member.status === 'left') {
        this.#erase(member);
        // The leave intent is still being gossiped. Remember it, so that we do not rebroadcast it.
        this.#keepEarly(intent.node, intent.lamportTime);
      } else member.prune = true;
    }
    return true;
  }

  /** Applies a join intent. Returns true if it is new and should be rebroadcast. */
  joinIntent(node: string, lamportTime: number): boolean {
    this.#clock.witness(lamportTime);
    const member = this.#members.get(node);
    if (member === undefined) return this.#keepEarly(node, lamportTime);
    if (lamportTime <= member.statusTime) return false;
    member.statusTime = lamportTime;
    if (member.status === 'leaving') this.#stay(member);
    else if (member.status === 'left') member.returning = true;
    return true;
  }

  /** Broadcasts a join intent that is newer than any known intent about this member. */
  announceJoin(): void {
    this.#clock.witness(this.#clock.time + joinLead);
    const lamportTime = this.#clock.tick();
    this.joinIntent(this.#self, lamportTime);
    this.#gossip(encodeJoin({ lamportTime, node: this.#self }));
  }

  /** Broadcasts a leave intent. Calls `sent` when it reaches the retransmit limit. */
  announceLeave(node: string, options: { prune: boolean; sent: () => void }): void {
    const member = this.#members.get(node);
    if (member?.status === 'failed') member.forced = true;
    const lamportTime = this.#clock.tick();
    const intent = { lamportTime, node, prune: options.prune };
    this.leaveIntent(intent);
    this.#queue.add({ bytes: encodeUser(encodeLeave(intent)), finished: options.sent });
  }

  /** Returns the membership fields of our push/pull. */
  fillState(): Pick<SerfState, 'statusTimes' | 'leftMembers'> {
    const statusTimes = new Map<string, number>();
    const leftMembers: string[] = [];
    for (const [name, member] of this.#members) {
      statusTimes.set(name, member.statusTime);
      // Omit members that are rejoining: a peer that saw the join would take this for a newer
      // leave.
      if (member.status === 'left' && !member.returning) leftMembers.push(name);
    }
    return { statusTimes, leftMembers };
  }

  /** Merges a push/pull. Leaves are applied first, or the joins would supersede them. */
  mergeState(state: SerfState): void {
    const left = new Set(state.leftMembers);
    for (const node of left) {
      const heeded = state.statusTimes.get(node) ?? 0;
      const lamportTime = Math.min(heeded + 1, Number.MAX_SAFE_INTEGER);
      this.leaveIntent({ node, lamportTime, prune: false });
    }
    for (const [node, lamportTime] of state.statusTimes) {
      if (left.has(node) || !this.joinIntent(node, lamportTime)) continue;
      // We never announced this time, so it may be that of a leave that the peer has applied.
      if (node === this.#self && !this.leaving) this.announceJoin();
      // We had missed this join, so the peer ignored our older leave.
      if (this.#members.get(node)?.forced) this.announceLeave(node, { prune: false, sent() {} });
    }
  }

  /**
   * Picks a random failed member to reconnect to, with a probability that grows with their number.
   */
  pickFailed(): Address | undefined {
    const failed = [...this.#members.values()].filter(({ status }) => status === 'failed');
    if (failed.length === 0) return undefined;
    const alive = Math.max(1, this.count('alive'));
    if (this.#context.random.fraction() > failed.length / alive) return undefined;
    return failed[this.#context.random.below(failed.length)]!.record.address;
  }

  /** Removes members whose retention period has expired. */
  reap(): void {
    const { nowMs, settings } = this.#context;
    for (const member of this.#members.values()) {
      const goneForMs = nowMs - member.goneMs;
      if (member.status === 'failed' && goneForMs > settings.reconnectTimeoutMs) {
        this.#erase(member);
      } else if (member.status === 'left' && goneForMs > settings.tombstoneTimeoutMs) {
        this.#erase(member);
      } else if (member.status === 'leaving') this.#unstick(member);
    }
    for (const [name, intent] of this.#earlyIntents) {
      if (nowMs - intent.heardMs > settings.recentIntentTimeoutMs) this.#earlyIntents.delete(name);
    }
  }

  /**
   * Resets a member that is still alive long after any leave would have completed. A live member
   * refutes a forced leave, but the refutation can be lost or have an older Lamport time. Serf then
   * shows it as leaving forever (serf #359).
   */
  #unstick(member: SerfMember): void {
    if (member.record.name === this.#self || isGone(member.record)) return;
    const { broadcastTimeoutMs, leavePropagateDelayMs } = this.#context.settings;
    const leaveMaxMs = 3 * (broadcastTimeoutMs + leavePropagateDelayMs);
    if (this.#context.nowMs - member.leavingSinceMs <= leaveMaxMs) return;
    this.#context.count('leaving-unstuck');
    this.#stay(member);
  }

  #stay(member: SerfMember): void {
    member.status = 'alive';
    member.prune = false;
    member.snapshot = undefined;
  }

  #erase(member: SerfMember): void {
    const { name } = member.record;
    this.#members.delete(name);
    this.#forgotten(name);
    this.#emit('reap', member);
  }

  #keepEarly(node: string, lamportTime: number): boolean {
    const known = this.#earlyIntents.get(node);
    if (known !== undefined && lamportTime <= known.lamportTime) return false;
    if (known === undefined && this.#earlyIntents.size >= this.#context.settings.recentIntentsMax) {
      // The buffer is full, so drop this intent. An evicted one would count as new when it came
      // back, and two members could rebroadcast it to each other forever.
      this.#context.count('intents-full');
      return false;
    }
    this.#earlyIntents.set(node, { lamportTime, heardMs: this.#context.nowMs });
    return true;
  }

  #gossip(message: Uint8Array): void {
    this.#queue.add({ bytes: encodeUser(message) });
  }

  #emit(change: MemberChange, member: SerfMember): void {
    member.snapshot = undefined;
    this.#context.emit({ type: 'member', change, member: snapshotOf(member) });
  }
}

function snapshotOf(member: SerfMember): Member {
  const { record, status } = member;
  // Rebuild the cached view if SWIM has raised the incarnation, which it does without notifying us.
  if (member.snapshot?.incarnation !== record.incarnation) {
    member.snapshot = {
      name: record.name,
      address: record.address,
      tags: tagsOf(record.meta),
      status,
      versions: readVersions(record.versions),
      incarnation: record.incarnation,
    };
  }
  return member.snapshot;
}

/** Decodes a member's tags. Malformed tags count as none. */
function tagsOf(meta: Uint8Array): ReadonlyMap<string, string> {
  try {
    return decodeTags(meta);
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    return new Map();
  }
}
