/**
 * Acts on the system group's state: publishes this member's metadata, and reconciles peer links and
 * the configurations of the groups that it leads with the membership.
 */

import type { MemberId } from '../../raft/entry.ts';
import { encodeChange } from '../../raft/wire/change.ts';
import type { Context } from '../context.ts';
import { removedError } from '../errors.ts';
import type { Replica } from '../group/replica.ts';
import { SYSTEM_GROUP } from '../ids.ts';
import type { PeerRecord } from '../peers/handshake.ts';
import { AddressResolver, type Hints } from './address-resolver.ts';
import { hasAssignedVoters, nextAssignedStep } from './assigned-voters.ts';
import { allVote, nextStep, type Step, type Wanted } from './reconcile.ts';
import type { RemovedGroups } from './removed-groups.ts';
import {
  encodeSystemCommand,
  type MemberRecord,
  type SystemCommand,
  type SystemMachine,
} from './system-machine.ts';
import { withUpgradeTags } from './upgrade-tag.ts';

/** The metadata that this member publishes. */
export interface Presence {
  readonly incarnation: number;
  readonly address: string;
  /** Whether `address` replaces the registered address of an existing member. */
  readonly moves: boolean;
  readonly tags: Readonly<Record<string, string>>;
}

/** Ticks between periodic reconciliations. A change triggers one without this delay. */
const RECONCILE_EVERY_TICKS = 4;

export interface ClusterInit {
  readonly system: SystemMachine;
  readonly presence: Presence;
  readonly removedGroups: RemovedGroups;
  /**
   * The member list received when joining, which may be newer than the local copy of the system
   * state.
   */
  readonly membersAtJoin: readonly MemberRecord[];
  /** Alternative member addresses from the startup configuration. */
  readonly hints: Hints;
}

export class Cluster {
  readonly system: SystemMachine;
  readonly #context: Context;
  readonly #presence: Presence;
  readonly #removedGroups: RemovedGroups;
  readonly #addressResolver: AddressResolver;
  #records: ReadonlyMap<MemberId, PeerRecord> = new Map();
  /** Members that may be missing from the local copy of the system group's state. */
  #membersAhead: readonly MemberRecord[];
  #registering = false;
  /** Registration happens once per process, so that it does not undo a later address change. */
  #registered = false;
  #ticksToReconcile = 0;

  constructor(context: Context, init: ClusterInit) {
    this.#context = context;
    this.system = init.system;
    this.#presence = init.presence;
    this.#removedGroups = init.removedGroups;
    this.#membersAhead = init.membersAtJoin;
    this.#addressResolver = new AddressResolver(context, init.hints, ({ members }) =>
      this.mergeMembers(members),
    );
  }

  /** The current members, plus removed ones that are still in a local group's configuration. */
  get participants(): readonly MemberId[] {
    const records = [...this.#peerRecords()];
    return records.filter(([, { removed }]) => !removed).map(([id]) => id);
  }

  get self(): MemberRecord | undefined {
    return this.system.member(this.#context.self);
  }

  tick(): void {
    if (--this.#ticksToReconcile > 0) return;
    this.#ticksToReconcile = RECONCILE_EVERY_TICKS;
    this.#register();
    this.#addressResolver.poll(this.#records);
    const { members } = this.system.state;
    const learners = members.filter(({ awaitsPromotion }) => awaitsPromotion);
    const wanted = { members: idsOf(members), learners: idsOf(learners) };
    for (const replica of this.#context.replicas.values()) this.#reconcile(replica, wanted);
  }

  /** All known members, including those that the local state does not list yet. */
  get members(): readonly MemberRecord[] {
    // A new or returning member is still replaying the log, so its state lacks recent members.
    const { members, nextMemberId } = this.system.state;
    return [...members, ...this.#membersAhead.filter(({ id }) => id >= nextMemberId)];
  }

  /** Merges a peer's member list, which may include members missing from the local state. */
  mergeMembers(members: readonly MemberRecord[]): void {
    const byId = new Map([...this.#membersAhead, ...members].map((member) => [member.id, member]));
    const { nextMemberId } = this.system.state;
    this.#membersAhead = [...byId.values()].filter(({ id }) => id >= nextMemberId);
    this.#updatePeers();
  }

  /** Called when a group's configuration changes. */
  configured(replica: Replica): void {
    this.#context.observer?.configured(replica);
    // Persist the commit index. Otherwise, if all members restarted, they would count votes under
    // the previous configuration, some of whose members may be permanently gone.
    this.#context.log.keepCommit(replica.id);
    this.changed();
  }

  /** The system group's state or a group's configuration has changed. */
  changed(): void {
    // Persist the commit index, so that removed or replaced members stay rejected after a power
    // loss.
    this.#context.log.keepCommit(SYSTEM_GROUP);
    this.update();
    this.#context.emit({ type: 'membership' });
    if (this.#removedGroups.update()) this.#context.emit({ type: 'turn' });
  }

  /** Updates the peer links, and stops this member once it is removed from all of its groups. */
  update(): void {
    this.#ticksToReconcile = 0;
    this.#context.peers.require(this.#context.system.state.features);
    this.#updatePeers();
    if (this.#isOut()) this.#context.stop(removedError(this.#context.self));
  }

  #updatePeers(): void {
    this.#records = this.#peerRecords();
    this.#context.peers.setPeers(this.#records);
  }

  /** The allowed peers: current members, and removed ones that are still in a local group. */
  #peerRecords(): ReadonlyMap<MemberId, PeerRecord> {
    const records = new Map<MemberId, PeerRecord>();
    for (const { id, name, address, incarnation } of this.members) {
      const hint = this.#addressResolver.hint(id, name);
      records.set(id, { name, address, hint, incarnation, removed: false });
    }
    for (const id of this.system.state.removed) {
      const known = this.system.formerMember(id);
      const { name, address, incarnation } = known ?? unknownMember;
      records.set(id, { name, address, incarnation, removed: !this.takesPart(id) });
    }
    return records;
  }

  /** Whether a member is in the configuration of any group that is open on this member. */
  takesPart(member: MemberId): boolean {
    for (const { configuration } of this.#context.replicas.values()) {
      const { voters, votersOutgoing, learners } = configuration;
      if ([voters, votersOutgoing, learners].some((set) => set.includes(member))) return true;
    }
    return false;
  }

  #isOut(): boolean {
    const { self } = this.#context;
    return this.system.state.removed.includes(self) && !this.takesPart(self);
  }

  /** Registers this member's incarnation, address and tags with the cluster. */
  #register(): void {
    const known = this.self;
    if (known === undefined || this.#registering || this.#registered) return;
    const { self: id, system, isManaged } = this.#context;
    // The upgrade tags may be in the part of the log that is still being replayed.
    if (isManaged && system.appliedIndex < system.raft.status().commit) return;
    const { incarnation, moves } = this.#presence;
    const tags = withUpgradeTags(this.#presence.tags, known.tags);
    const isNew = known.incarnation === undefined;
    const address = isNew || moves ? this.#presence.address : known.address;
    const same =
      known.incarnation === incarnation && known.address === address && alike(known.tags, tags);
    this.#registered = same;
    if (same) return;
    this.#registering = true;
    const command: SystemCommand = { type: 'update-member', id, incarnation, address, tags };
    this.#context.propose(encodeSystemCommand(command), (outcome) => {
      this.#registering = false;
      this.#registered ||= outcome.ok;
    });
  }

  #reconcile(replica: Replica, wanted: Wanted): void {
    if (replica.role !== 'leader' || replica.isFrozen) return;
    const step = this.#nextStep(replica, wanted);
    if (step === undefined) return;
    if (step.type === 'transfer') {
      replica.step({ type: 'transfer-leadership', target: step.target });
      return;
    }
    const entries = [{ type: 'configuration' as const, data: encodeChange(step.change) }];
    replica.step({ type: 'propose', entries });
  }

  #nextStep(replica: Replica, wanted: Wanted): Step | undefined {
    const { peers, system, log } = this.#context;
    const { configuration } = replica;
    const bytesAt = (index: number): number => log.group(replica.id)?.bytesAt(index) ?? 0;
    const { roles } = this.system;
    // Wait until the system group has applied its log, or this member could act on outdated voters.
    if (system.appliedIndex < system.raft.core.log.committed) return undefined;
    if (roles?.voters === undefined) {
      if (allVote(configuration, wanted)) return undefined;
      return nextStep(replica.raft.status(), wanted, peers, bytesAt);
    }
    const assignment = { members: wanted.members, voters: roles.voters };
    const isComplete =
      configuration.voters.length + configuration.learners.length === wanted.members.size;
    if (isComplete && hasAssignedVoters(configuration, assignment)) return undefined;
    return nextAssignedStep(replica.raft.status(), assignment, peers, bytesAt);
  }
}

function idsOf(members: readonly MemberRecord[]): ReadonlySet<MemberId> {
  return new Set(members.map(({ id }) => id));
}

const unknownMember = { name: '', address: '', incarnation: undefined };

function alike(a: Readonly<Record<string, string>>, b: Readonly<Record<string, string>>): boolean {
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name]);
}
