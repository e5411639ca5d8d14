/**
 * The system group's state machine: the authoritative list of members and groups.
 *
 * Group configurations follow it (see `reconcile.ts`). Commands are rare, so they are JSON, which
 * is readable in a dump. Member and group ids are allocated here and never reused.
 */

import { QuorateError } from '../../base/errors.ts';
import { type Features, noFeatures } from '../../base/features.ts';
import { parseJson, stringifyJson } from '../../base/json.ts';
import { withoutAdditions } from '../../base/prototypes.ts';
import type { MemberId } from '../../raft/entry.ts';
import { featureMissing } from '../group/feature-names.ts';
import type { CommandContext, Machine, MachineRestore, Outcome } from '../group/machine.ts';
import type { GroupId } from '../ids.ts';
import { type CommandNews, type GroupCommands, withNews } from './command-names.ts';
import {
  checkRevision,
  checkUnpaired,
  type Roles,
  type RolesCommand,
  rolesWithout,
} from './roles.ts';

/** A member's entry in the system state. */
export interface MemberRecord {
  readonly id: MemberId;
  readonly name: string;
  /** The incarnation of its directory; undefined until it first starts. */
  readonly incarnation: number | undefined;
  /** Where other members reach it: host:port. */
  readonly address: string;
  /** Application metadata, such as the address that its clients connect to. */
  readonly tags: Readonly<Record<string, string>>;
  /** Set for a member that stays a learner until it is promoted, even once it has caught up. */
  readonly awaitsPromotion?: true;
}

/** A group's entry in the system state. */
export interface GroupRecord {
  readonly id: GroupId;
  readonly name: string;
  /** The group's initial voters: its configuration at log index 1, before any command. */
  readonly voters: readonly MemberId[];
  /**
   * Identifies the restore that created the group. The initial voters have the restored state in
   * their own snapshot or log. A voter that has neither must not start the group empty.
   */
  readonly restored?: string;
  /** Absent until a member has opened it with a typed machine. */
  readonly commands?: GroupCommands;
}

export type SystemCommand =
  | RolesCommand
  | {
      readonly type: 'add-member';
      readonly name: string;
      readonly incarnation: number;
      readonly address: string;
      readonly tags: Readonly<Record<string, string>>;
      /** The features that the joining member supports. */
      readonly features?: readonly string[];
    }
  | {
      readonly type: 'update-member';
      readonly id: MemberId;
      readonly incarnation?: number;
      readonly address?: string;
      readonly tags?: Readonly<Record<string, string>>;
    }
  | {
      readonly type: 'remove-member';
      readonly id: MemberId;
      /**
       * Rejects the removal unless exactly this many members were removed before, which detects a
       * concurrent removal.
       */
      readonly removedBefore?: number;
    }
  /** Sets or clears whether a member that joins from this address must wait for promotion. */
  | { readonly type: 'announce-learner'; readonly address: string }
  | { readonly type: 'retract-learner'; readonly address: string }
  | { readonly type: 'promote-member'; readonly id: MemberId }
  | { readonly type: 'add-group'; readonly name: string; readonly voters: readonly MemberId[] }
  | ({ readonly type: 'restore-group' } & Required<Omit<GroupRecord, 'id' | 'commands'>>)
  | {
      readonly type: 'offer-commands';
      readonly id: MemberId;
      readonly news: readonly CommandNews[];
    }
  | { readonly type: 'remove-group'; readonly id: GroupId }
  /**
   * Removes all other members. `groups` are those that this one has data for. See lost-majority.ts.
   */
  | { readonly type: 'stand-alone'; readonly id: MemberId; readonly groups: readonly GroupId[] };

/** The replicated list of members and groups. */
export interface SystemState {
  readonly clusterId: number;
  readonly members: readonly MemberRecord[];
  /** The ids of removed members, which are never reused. */
  readonly removed: readonly MemberId[];
  /** Members that join from these addresses stay learners until they are promoted. */
  readonly learnerAddresses?: readonly string[];
  /** Absent unless the cluster has managed its own membership. */
  readonly roles?: Roles;
  readonly groups: readonly GroupRecord[];
  readonly nextMemberId: MemberId;
  readonly nextGroupId: GroupId;
}

export const membersMax = 64;
export const groupsMax = 40_000;

export class SystemMachine implements Machine {
  #state: SystemState;
  readonly #changed: () => void;
  readonly #former = new Map<MemberId, MemberRecord>();
  /** Indexes of the state's groups, of which there may be tens of thousands. */
  #groupsByName = new Map<string, GroupRecord>();
  #groupIds = new Set<GroupId>();

  /** @param changed called after each change of the state */
  constructor(initial: SystemState, changed: () => void) {
    this.#state = initial;
    this.#changed = changed;
    this.#indexGroups();
  }

  get state(): SystemState {
    return this.#state;
  }

  member(id: MemberId): MemberRecord | undefined {
    return this.#state.members.find((member) => member.id === id);
  }

  /** The last record of a removed member. Held in memory only. */
  formerMember(id: MemberId): MemberRecord | undefined {
    return this.#former.get(id);
  }

  get roles(): Roles | undefined {
    return Object.hasOwn(this.#state, 'roles') ? this.#state.roles : undefined;
  }

  groupNamed(name: string): GroupRecord | undefined {
    return this.#groupsByName.get(name);
  }

  /** Whether a group with this id existed and was removed. */
  isRemovedGroup(id: GroupId): boolean {
    return id !== 0 && id < this.#state.nextGroupId && !this.#groupIds.has(id);
  }

  /** How many groups were ever removed. */
  get removedGroupCount(): number {
    // Group ids start at 1.
    return this.#state.nextGroupId - 1 - this.#state.groups.length;
  }

  apply(bytes: Uint8Array, { features = noFeatures }: CommandContext): Outcome {
    try {
      const command = decodeSystemCommand(bytes);
      if (command.type === 'add-member') checkFeatures(command, features);
      const value = withoutAdditions(() => this.#take(command));
      this.#changed();
      return { ok: true, value };
    } catch (error) {
      if (error instanceof QuorateError) return { ok: false, error };
      throw error;
    }
  }

  #take(command: SystemCommand): unknown {
    switch (command.type) {
      case 'add-member':
        return this.#addMember(command);
      case 'update-member':
        return this.#updateMember(command);
      case 'remove-member':
        return this.#removeMember(command);
      case 'announce-learner':
        return this.#announceLearner(command.address);
      case 'retract-learner':
        return this.#setLearnerAddresses(this.#addressesWithout(command.address));
      case 'promote-member':
        return this.#promoteMember(command.id);
      case 'add-group':
        return this.#addGroup({ name: command.name, voters: this.roles?.voters ?? command.voters });
      case 'restore-group':
        return this.#restoreGroup(command);
      case 'remove-group':
        return this.#removeGroup(command.id);
      case 'offer-commands':
        return this.#offerCommands(command);
      case 'stand-alone':
        return this.#standAlone(command);
      case 'assign-voters':
        return this.#assignVoters(command);
      case 'remove-standby':
        checkRevision(this.roles, command);
        return this.#removeMember({ type: 'remove-member', id: command.id });
    }
  }

  #assignVoters(command: RolesCommand & { type: 'assign-voters' }): void {
    checkRevision(this.roles, command);
    const { type: _, after, evicted, ...assigned } = command;
    for (const id of assigned.voters ?? []) this.#known(id);
    this.#state = { ...this.#state, roles: { ...assigned, revision: after + 1 } };
    if (evicted !== undefined && this.member(evicted) !== undefined)
      this.#removeMember({ type: 'remove-member', id: evicted });
  }

  /** Idempotent: a retry with the same incarnation, after a lost response, gets the same id. */
  #addMember(command: SystemCommand & { type: 'add-member' }): MemberRecord {
    const { name, incarnation, address, tags } = command;
    const { members, nextMemberId } = this.#state;
    const again = members.find((member) => member.incarnation === incarnation);
    if (again !== undefined) return again;
    if (members.some((member) => member.name === name)) {
      throw new QuorateError('name-taken', `a member named ${name} already exists`);
    }
    if (members.length >= membersMax) {
      throw new QuorateError('over-quota', `a cluster can have at most ${membersMax} members`);
    }
    const known = { id: nextMemberId, name, incarnation, address, tags };
    const announced = this.#state.learnerAddresses?.includes(address) === true;
    const added: MemberRecord = announced ? { ...known, awaitsPromotion: true } : known;
    this.#state = {
      ...this.#state,
      members: [...members, added],
      nextMemberId: nextMemberId + 1,
    };
    if (announced) this.#setLearnerAddresses(this.#addressesWithout(address));
    return added;
  }

  #announceLearner(address: string): void {
    const others = this.#addressesWithout(address);
    if (others.length >= membersMax) {
      throw new QuorateError('over-quota', `at most ${membersMax} learners can be waiting to join`);
    }
    this.#setLearnerAddresses([...others, address]);
  }

  #addressesWithout(address: string): readonly string[] {
    return (this.#state.learnerAddresses ?? []).filter((each) => each !== address);
  }

  #setLearnerAddresses(learnerAddresses: readonly string[]): void {
    this.#state = { ...this.#state, learnerAddresses };
  }

  #promoteMember(id: MemberId): MemberRecord {
    const { awaitsPromotion: _, ...promoted } = this.#known(id);
    const members = this.#state.members.map((member) => (member.id === id ? promoted : member));
    this.#state = { ...this.#state, members };
    return promoted;
  }

  #updateMember(command: SystemCommand & { type: 'update-member' }): MemberRecord {
    const { id, incarnation, address, tags } = command;
    const known = this.#known(id);
    if (incarnation !== undefined && (known.incarnation ?? incarnation) !== incarnation) {
      throw new QuorateError(
        'wrong-incarnation',
        `member ${id} is registered with a different data directory: remove it and add it again`,
      );
    }
    const updated = {
      ...known,
      incarnation: known.incarnation ?? incarnation,
      address: address ?? known.address,
      tags: tags ?? known.tags,
    };
    const members = this.#state.members.map((member) => (member.id === id ? updated : member));
    this.#state = { ...this.#state, members };
    return updated;
  }

  #removeMember(command: SystemCommand & { type: 'remove-member' }): MemberRecord {
    const { id } = command;
    const known = this.#known(id);
    const { members, removed } = this.#state;
    if (members.length === 1) {
      throw new QuorateError('unsafe-change', 'the last member cannot be removed');
    }
    if (Object.hasOwn(command, 'removedBefore') && command.removedBefore !== removed.length) {
      throw new QuorateError('unsafe-change', 'another member was removed at the same time');
    }
    const roles = this.roles && { roles: rolesWithout(this.roles, id) };
    this.#former.set(id, known);
    this.#state = {
      ...this.#state,
      ...roles,
      members: members.filter((member) => member.id !== id),
      removed: [...removed, id],
    };
    return known;
  }

  #standAlone({ id, groups }: SystemCommand & { type: 'stand-alone' }): MemberRecord {
    const self = this.#promoteMember(id);
    const others = this.#state.members.filter((member) => member.id !== id);
    for (const other of others) this.#former.set(other.id, other);
    this.#state = {
      ...this.#state,
      ...(this.roles && { roles: { revision: this.roles.revision + 1 } }),
      members: [self],
      removed: [...this.#state.removed, ...others.map((other) => other.id)],
      // Groups that the survivor has no data for restart empty, with it as the only voter.
      groups: this.#state.groups.map((group) =>
        groups.includes(group.id) ? group : { id: group.id, name: group.name, voters: [id] },
      ),
    };
    this.#indexGroups();
    return self;
  }

  #offerCommands({ id: member, news }: SystemCommand & { type: 'offer-commands' }): void {
    const byGroup = new Map(news.map((each) => [each.group, each]));
    const members = this.#state.members.map(({ id }) => id);
    const groups = this.#state.groups.map((group) => {
      const found = byGroup.get(group.id);
      if (found === undefined) return group;
      const changed = { ...group, commands: withNews(group.commands, found, { member, members }) };
      this.#groupsByName.set(group.name, changed);
      return changed;
    });
    this.#state = { ...this.#state, groups };
  }

  #indexGroups(): void {
    const { groups } = this.#state;
    this.#groupsByName = new Map(groups.map((group) => [group.name, group]));
    this.#groupIds = new Set(groups.map(({ id }) => id));
  }

  #known(id: MemberId): MemberRecord {
    const known = this.member(id);
    if (known !== undefined) return known;
    throw new QuorateError('unknown-member', `member ${id} not found`);
  }

  /** Returns the existing group if the name is taken. */
  #addGroup(group: Omit<GroupRecord, 'id'>): GroupRecord {
    const { groups, nextGroupId } = this.#state;
    const known = this.groupNamed(group.name);
    if (known !== undefined) return known;
    if (groups.length >= groupsMax) {
      throw new QuorateError('over-quota', `a cluster can have at most ${groupsMax} groups`);
    }
    const added = { id: nextGroupId, ...group };
    this.#state = { ...this.#state, groups: groups.concat(added), nextGroupId: nextGroupId + 1 };
    this.#groupsByName.set(added.name, added);
    this.#groupIds.add(added.id);
    return added;
  }

  /** A restore always creates a new group, but a retry of the same restore returns that group. */
  #restoreGroup(command: SystemCommand & { type: 'restore-group' }): GroupRecord {
    const { name, voters, restored } = command;
    checkUnpaired(this.roles, 'restore a group');
    const added = this.#addGroup({ name, voters, restored });
    if (added.restored === restored) return added;
    throw new QuorateError('group-exists', `group ${name} already exists`);
  }

  #removeGroup(id: GroupId): GroupRecord {
    const known = this.#state.groups.find((group) => group.id === id);
    if (known === undefined) throw new QuorateError('unknown-group', `group ${id} does not exist`);
    this.#state = { ...this.#state, groups: this.#state.groups.filter((group) => group.id !== id) };
    this.#groupsByName.delete(known.name);
    this.#groupIds.delete(id);
    return known;
  }

  snapshot(): Iterator<Uint8Array, void> {
    return [new TextEncoder().encode(stringifyJson(this.#state))].values();
  }

  restore(): MachineRestore {
    const decoder = new TextDecoder();
    let text = '';
    return {
      chunk: (bytes) => {
        text += decoder.decode(bytes, { stream: true });
      },
      finish: () => {
        this.#state = parseJson(text + decoder.decode()) as SystemState;
        this.#indexGroups();
        this.#changed();
      },
    };
  }
}

/** @throws QuorateError `version-mismatch` if the joining member lacks an active feature */
function checkFeatures(
  { name, features: known = [] }: SystemCommand & { type: 'add-member' },
  inForce: Features,
): void {
  const missing = [...inForce].find((feature) => !known.includes(feature));
  if (missing !== undefined) throw featureMissing(missing, name);
}

export function encodeSystemCommand(command: SystemCommand): Uint8Array {
  return new TextEncoder().encode(stringifyJson(command));
}

/** Needs no validation: only members write commands, through {@link encodeSystemCommand}. */
function decodeSystemCommand(bytes: Uint8Array): SystemCommand {
  return parseJson(new TextDecoder().decode(bytes)) as SystemCommand;
}
