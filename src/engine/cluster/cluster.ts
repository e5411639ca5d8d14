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
import { allVote, nextStep, type Wanted } from './reconcile.ts';
import type { RemovedGroups } from './removed-groups.ts';
import {
  encodeSystemCommand,
  type MemberRecord,
  type SystemCommand,
  type SystemMachine,
} from './system-machine.ts';

/** How this member presents itself. */
export interface Presence {
  readonly incarnation: number;
  readonly address: string;
  /** Whether a member that has been here before tells another address than the cluster knows. */
  readonly moves: boolean;
  readonly tags: Readonly<Record<string, string>>;
}

/** Ticks between two looks at what may be behind; changes are looked at when they come. */
const LOOK_EVERY_TICKS = 4;

export interface ClusterInit {
  readonly system: SystemMachine;
  readonly presence: Presence;
  readonly removedGroups: RemovedGroups;
  /** The members as this one was told when it joined: its own state may be behind that. */
  readonly membersAtJoin: readonly MemberRecord[];
  /** Where members may be as well: what the application was told at its start. */
  readonly hints: Hints;
}

export class Cluster {
  readonly system: SystemMachine;
  readonly #context: Context;
  readonly #presence: Presence;
  readonly #removedGroups: RemovedGroups;
  readonly #addressResolver: AddressResolver;
  #records: ReadonlyMap<MemberId, PeerRecord> = new Map();
  /** Members that the system group's state may not know here yet. */
  #membersAhead: readonly MemberRecord[];
  #registering = false;
  /** Done once in a life: an address that is set for this member afterwards is meant. */
  #registered = false;
  #ticksToLook = 0;

  constructor(context: Context, init: ClusterInit) {
    this.#context = context;
    this.system = init.system;
    this.#presence = init.presence;
    this.#removedGroups = init.removedGroups;
    this.#membersAhead = init.membersAtJoin;
    this.#addressResolver = new AddressResolver(context, init.hints, ({ members }) =>
      this.heard(members),
    );
  }

  /** The members, and whoever is still part of a group here. */
  get participants(): readonly MemberId[] {
    const records = [...this.#peerRecords()];
    return records.filter(([, { removed }]) => !removed).map(([id]) => id);
  }

  get self(): MemberRecord | undefined {
    return this.system.member(this.#context.self);
  }

  tick(): void {
    if (--this.#ticksToLook > 0) return;
    this.#ticksToLook = LOOK_EVERY_TICKS;
    this.#register();
    this.#addressResolver.look(this.#records);
    const { members } = this.system.state;
    const learners = members.filter(({ awaitsPromotion }) => awaitsPromotion);
    const wanted = { members: idsOf(members), learners: idsOf(learners) };
    for (const replica of this.#context.replicas.values()) this.#reconcile(replica, wanted);
  }

  /** The members, as far as this one has heard: its own state may be behind that. */
  get members(): readonly MemberRecord[] {
    // The state of who was away, or is new, is on its way through the past: it lacks who came since.
    const { members, nextMemberId } = this.system.state;
    return [...members, ...this.#membersAhead.filter(({ id }) => id >= nextMemberId)];
  }

  /** A member says who the members are: of some this one's own state may not know yet. */
  heard(members: readonly MemberRecord[]): void {
    const byId = new Map([...this.#membersAhead, ...members].map((member) => [member.id, member]));
    const { nextMemberId } = this.system.state;
    this.#membersAhead = [...byId.values()].filter(({ id }) => id >= nextMemberId);
    this.#tellPeers();
  }

  /** A group has another configuration. */
  configured(replica: Replica): void {
    this.#context.observer?.configured(replica);
    // Members that all come back without knowing that the change was committed would count the votes
    // of the configuration before, some of whose members may be gone for good.
    this.#context.log.keepCommit(replica.id);
    this.changed();
  }

  /** The system group's state or a group's configuration has changed. */
  changed(): void {
    // Who was removed, or came back with another directory, is turned away after a loss of power too.
    this.#context.log.keepCommit(SYSTEM_GROUP);
    this.look();
    this.#context.emit({ type: 'membership' });
    if (this.#removedGroups.look()) this.#context.emit({ type: 'turn' });
  }

  /** Talks to whom there is, and ends where this member is not part of anything any more. */
  look(): void {
    this.#ticksToLook = 0;
    this.#context.peers.require(this.#context.system.state.features);
    this.#tellPeers();
    if (this.#isOut()) this.#context.stop(removedError(this.#context.self));
  }

  #tellPeers(): void {
    this.#records = this.#peerRecords();
    this.#context.peers.setPeers(this.#records);
  }

  /** Who may talk to us: the members, and whoever still is part of a group here. */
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

  /** Whether a group that this member has counts a member. */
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

  /** Tells the cluster this directory's incarnation, and where we are now. */
  #register(): void {
    const known = this.self;
    if (known === undefined || this.#registering || this.#registered) return;
    const { self: id } = this.#context;
    const { incarnation, tags, moves } = this.#presence;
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
    if (replica.role !== 'leader' || allVote(replica.configuration, wanted)) return;
    const step = nextStep(replica.raft.status(), wanted, this.#context.peers);
    if (step === undefined) return;
    if (step.type === 'transfer') {
      replica.step({ type: 'transfer-leadership', target: step.target });
      return;
    }
    const entries = [{ type: 'configuration' as const, data: encodeChange(step.change) }];
    replica.step({ type: 'propose', entries });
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
