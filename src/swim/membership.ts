/**
 * SWIM's membership rules (Das, Gupta, Motivala 2002, section 4.2). States are ordered by
 * incarnation numbers, which only their owner increments.
 *
 * - *alive* overrides any state with a lower incarnation.
 * - *suspect* and *dead* override *alive* with the same or a lower incarnation.
 * - A member refutes *suspect* or *dead* about itself with a higher incarnation.
 * - *dead* sent by the member itself means that it left.
 *
 * Invariant: the local incarnation never decreases, and exceeds that of every accusation.
 */

import { equalBytes } from '../base/compare-bytes.ts';
import type { Address } from './api.ts';
import type { Awareness } from './awareness.ts';
import type { BroadcastQueue } from './broadcast-queue.ts';
import type { Context } from './context.ts';
import { isGone, type MemberRecord, type MemberTable, sameAddress } from './member-table.ts';
import { areVersionsSound, ourVersions } from './protocol-versions.ts';
import { Suspicions } from './suspicions.ts';
import type { AnnouncedAddress } from './wire/ip.ts';
import {
  type AliveMessage,
  type DeadMessage,
  encodeAlive,
  encodeDead,
  encodeSuspect,
  type PushPullNode,
  type SuspectMessage,
  type WireState,
} from './wire/messages.ts';

/** Incarnations are 32 bits on the wire. */
export const incarnationMax = 0xffff_ffff;
/** The minimum interval between corrections sent to a member that announces stale state. */
const correctionIntervalMs = 1_000;

/** Another member's view of a name that is already in use. */
export interface NameClaim extends AnnouncedAddress {
  readonly incarnation: number;
  readonly state: WireState;
}

/** Receives membership changes. */
export interface MembershipListener {
  joined(record: MemberRecord): void;
  updated(record: MemberRecord): void;
  gone(record: MemberRecord): void;
  /** A name that is in use was reported at a different address. */
  conflict(record: MemberRecord, claim: NameClaim): void;
  /** Sends a correction to a member with stale state. */
  correct(to: Address, message: Uint8Array): void;
  /** Announces this member to a member with stale state. */
  introduce(to: Address): void;
}

export class Membership {
  readonly self: MemberRecord;
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #queue: BroadcastQueue;
  readonly #awareness: Awareness;
  readonly #listener: MembershipListener;
  readonly #suspicions: Suspicions;
  #hasLeft = false;
  readonly #correctedMs = new Map<string, number>();

  constructor(parts: {
    context: Context;
    table: MemberTable;
    queue: BroadcastQueue;
    awareness: Awareness;
    listener: MembershipListener;
    self: { name: string; address: Address; meta: Uint8Array; incarnation: number };
  }) {
    this.#context = parts.context;
    this.#table = parts.table;
    this.#queue = parts.queue;
    this.#awareness = parts.awareness;
    this.#listener = parts.listener;
    const { name } = parts.self;
    this.#suspicions = new Suspicions({
      context: parts.context,
      table: parts.table,
      awareness: parts.awareness,
      self: name,
      died: (record) => {
        this.dead({ incarnation: record.incarnation, node: record.name, from: name });
      },
      send: (to, message) => parts.listener.correct(to, message),
    });
    this.self = parts.table.add({
      ...parts.self,
      versions: ourVersions,
      state: 'alive',
      stateChangeMs: parts.context.nowMs,
    });
    this.announce();
  }

  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  alive(message: Omit<AliveMessage, 'type'>): void {
    const record = this.#table.get(message.node);
    if (message.node === this.self.name && this.#hasLeft) return;
    if (!areVersionsSound(message.versions)) {
      this.#context.count('alive-bad-versions');
      return;
    }
    if (record === undefined) this.#meet(message);
    else if (!sameAddress(record.address, message.address)) this.#moved(record, message);
    else if (record === this.self) this.#aliveSelf(message);
    else this.#aliveOther(record, message);
  }

  suspect(message: Omit<SuspectMessage, 'type'>): void {
    const record = this.#table.get(message.node);
    if (record === undefined) return;
    if (message.incarnation < record.incarnation) {
      if (record === this.self) this.#remind(message.from);
      return;
    }
    if (record.suspicion !== undefined) {
      if (record.suspicion.confirm(message.from)) {
        this.#context.count('suspicion-confirmed');
        this.#queue.add({ bytes: encodeSuspect(message), subject: record.name });
        this.#suspicions.schedule(record);
      }
      return;
    }
    if (record.state !== 'alive') return;
    if (record === this.self) {
      this.#refute(message.incarnation);
      return;
    }
    this.#queue.add({ bytes: encodeSuspect(message), subject: record.name });
    record.incarnation = message.incarnation;
    this.#table.setState(record, 'suspect', this.#context.nowMs);
    this.#context.count('suspicion-started');
    this.#suspicions.start(record, message.from);
  }

  dead(message: Omit<DeadMessage, 'type'>, finished?: () => void): void {
    const record = this.#table.get(message.node);
    if (record === undefined || message.incarnation < record.incarnation) return;
    if (isGone(record)) {
      // Still record a leave by a member that was declared dead, because that frees its name
      // immediately.
      if (message.from === message.node && record.state === 'dead') {
        record.incarnation = message.incarnation;
        this.#table.setState(record, 'left', this.#context.nowMs);
      }
      return;
    }
    if (record === this.self && !this.#hasLeft) {
      this.#refute(message.incarnation);
      return;
    }
    if (this.#wantsSecondOpinion(record, message)) return;
    this.#suspicions.drop(record);
    const bytes = encodeDead(message);
    this.#queue.add(
      finished === undefined
        ? { bytes, subject: record.name }
        : { bytes, subject: record.name, finished },
    );
    record.incarnation = message.incarnation;
    const left = message.node === message.from;
    this.#table.setState(record, left ? 'left' : 'dead', this.#context.nowMs);
    this.#context.count(left ? 'member-left' : 'member-dead');
    this.#listener.gone(record);
  }

  /**
   * Merges a push/pull. Members that the peer lists as dead become suspects, so they can refute.
   */
  merge(nodes: readonly PushPullNode[]): void {
    for (const node of nodes) {
      if (this.#isFormerSelf(node)) {
        this.#listener.conflict(this.self, node);
        continue;
      }
      const about = { incarnation: node.incarnation, node: node.name };
      if (node.state === 'alive') this.alive({ ...node, node: node.name });
      else if (node.state === 'left') this.dead({ ...about, from: node.name });
      else this.suspect({ ...about, from: this.self.name });
    }
  }

  /**
   * Returns the member list for a push/pull. Dead and departed members are included only while the
   * change is recent: current memberlist forgets them after `gossipToTheDeadMs`, and a later report
   * would make it mark a member that has since returned as gone again.
   */
  nodes(): PushPullNode[] {
    const newsMs = this.#context.settings.gossipToTheDeadMs / 2;
    const told = [...this.#table.all()].filter(
      (record) => !isGone(record) || this.#context.nowMs - record.stateChangeMs <= newsMs,
    );
    return told.map((record) => ({
      name: record.name,
      address: record.address,
      isMapped: record.isMapped ?? false,
      meta: record.meta,
      incarnation: record.incarnation,
      state: record.state,
      versions: record.versions,
    }));
  }

  /** Broadcasts that this member is alive. */
  announce(): void {
    this.#queue.add({ bytes: this.announcement(), subject: this.self.name });
  }

  /** Returns this member's encoded alive message. */
  announcement(): Uint8Array {
    const { name, incarnation, address, meta, versions } = this.self;
    return encodeAlive({ incarnation, node: name, address, meta, versions });
  }

  /** Updates and broadcasts this member's metadata. */
  updateMeta(meta: Uint8Array): void {
    this.self.meta = meta;
    this.self.incarnation = Math.min(incarnationMax, this.self.incarnation + 1);
    this.announce();
    this.#listener.updated(this.self);
  }

  /** Broadcasts this member's leave. Calls `sent` when it reaches the retransmit limit. */
  leave(sent: () => void): void {
    this.#hasLeft = true;
    const { name, incarnation } = this.self;
    this.dead({ incarnation, node: name, from: name }, sent);
  }

  /** Removes dead members whose retention period has expired. */
  reap(): void {
    const { deadRetentionMs } = this.#context.settings;
    for (const record of this.#table.all()) {
      if (record === this.self || !isGone(record)) continue;
      if (this.#context.nowMs - record.stateChangeMs > deadRetentionMs) this.#table.remove(record);
    }
    this.#correctedMs.clear();
  }

  /** Whether this record has our name at an old address, which would keep us from rejoining. */
  #isFormerSelf(node: PushPullNode): boolean {
    if (node.name !== this.self.name || this.#hasLeft) return false;
    return node.state !== 'left' && !sameAddress(node.address, this.self.address);
  }

  #meet(message: Omit<AliveMessage, 'type'>): void {
    if (message.incarnation === 0) {
      this.#context.count('alive-without-incarnation');
      return;
    }
    if (this.#table.size >= this.#context.settings.membersMax) {
      this.#context.count('members-full');
      return;
    }
    const record = this.#table.add({
      name: message.node,
      address: message.address,
      isMapped: message.isMapped ?? false,
      meta: message.meta.slice(),
      versions: message.versions.slice(0, 6),
      incarnation: message.incarnation,
      state: 'alive',
      stateChangeMs: this.#context.nowMs,
    });
    this.#queue.add({ bytes: encodeAlive(message), subject: record.name });
    this.#listener.joined(record);
  }

  /**
   * Handles a known name at a new address: a replacement if the old member is gone, else a
   * conflict.
   */
  #moved(record: MemberRecord, message: Omit<AliveMessage, 'type'>): void {
    const { deadNodeReclaimMs } = this.#context.settings;
    const deadForMs = this.#context.nowMs - record.stateChangeMs;
    const reclaimable =
      record.state === 'left' ||
      (record.state === 'dead' && deadNodeReclaimMs > 0 && deadForMs > deadNodeReclaimMs);
    if (!reclaimable) {
      this.#context.count('name-conflict');
      this.#listener.conflict(record, { ...message, state: 'alive' });
      return;
    }
    // The replacement's incarnation starts over, because it does not know its predecessor's.
    this.#table.setAddress(record, message.address);
    this.#accept(record, message);
  }

  #aliveSelf(message: Omit<AliveMessage, 'type'>): void {
    const { self } = this;
    if (message.incarnation < self.incarnation) return;
    const isOurs =
      message.incarnation === self.incarnation &&
      equalBytes(message.meta, self.meta) &&
      equalBytes(message.versions, self.versions);
    if (isOurs) return;
    // This alive message is from a previous process with our name, so override it.
    this.#refute(message.incarnation);
  }

  #aliveOther(record: MemberRecord, message: Omit<AliveMessage, 'type'>): void {
    if (message.incarnation > record.incarnation) {
      this.#accept(record, message);
      return;
    }
    const isCurrent = message.incarnation === record.incarnation;
    const revealsMapping = message.isMapped === true && !record.isMapped;
    if (isGone(record)) this.#notifyGone(record);
    else if (isCurrent && revealsMapping) {
      // We first heard of it through release 0.7 or older, which passes on only four bytes.
      record.isMapped = true;
      if (record.state === 'alive') {
        this.#queue.add({ bytes: encodeAlive(message), subject: record.name });
      }
    }
  }

  #accept(record: MemberRecord, message: Omit<AliveMessage, 'type'>): void {
    const wasGone = isGone(record);
    const changed = !equalBytes(record.meta, message.meta);
    this.#suspicions.drop(record);
    this.#queue.add({ bytes: encodeAlive(message), subject: record.name });
    record.incarnation = message.incarnation;
    record.isMapped = message.isMapped ?? false;
    if (changed) record.meta = message.meta.slice();
    record.versions = message.versions.slice(0, 6);
    if (record.state !== 'alive') this.#table.setState(record, 'alive', this.#context.nowMs);
    if (wasGone) this.#listener.joined(record);
    else if (changed) this.#listener.updated(record);
  }

  /**
   * Handles an alive message for a member that we know is gone. Either the message is stale, or the
   * member restarted with a low incarnation and does not know that it must refute. Notifying it
   * directly saves waiting for a push/pull with a member that remembers it (memberlist #311).
   */
  #notifyGone(record: MemberRecord): void {
    if (!this.#mayCorrect(record.name)) return;
    const { name, incarnation } = record;
    const from = record.state === 'left' ? name : this.self.name;
    this.#listener.correct(record.address, encodeDead({ incarnation, node: name, from }));
  }

  /** Resends our refutation to an accuser that missed it. */
  #remind(accuser: string): void {
    const record = this.#table.get(accuser);
    if (record === undefined || this.#hasLeft) return;
    if (!this.#context.settings.lifeguard.lastCall || !this.#mayCorrect(accuser)) return;
    this.#listener.introduce(record.address);
  }

  #mayCorrect(name: string): boolean {
    const { nowMs } = this.#context;
    const lastMs = this.#correctedMs.get(name);
    if (lastMs !== undefined && nowMs - lastMs < correctionIntervalMs) return false;
    this.#correctedMs.set(name, nowMs);
    return true;
  }

  #refute(accused: number): void {
    const { self } = this;
    if (accused >= incarnationMax) {
      this.#context.count('incarnation-exhausted');
      return;
    }
    self.incarnation = Math.max(self.incarnation, accused) + 1;
    this.#awareness.adjust(1);
    this.#context.count('refuted');
    this.announce();
  }

  /** Whether to treat another member's claim that a member is dead as only a suspicion for now. */
  #wantsSecondOpinion(record: MemberRecord, message: Omit<DeadMessage, 'type'>): boolean {
    if (!this.#context.settings.lifeguard.secondOpinion) return false;
    // Accept at once a member's own leave, and a death that we declared ourselves.
    if (message.from === message.node || message.from === this.self.name) return false;
    this.suspect(message);
    const { suspicion } = record;
    if (suspicion === undefined) return false;
    suspicion.hasten();
    if (suspicion.endMs <= this.#context.nowMs) return false;
    this.#suspicions.schedule(record);
    return true;
  }
}
