/** The groups that are open on a member, with the stores of those that keep their state on disk. */
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { GroupRecord } from '../../engine/cluster/system-machine.ts';
import type { Engine } from '../../engine/engine.ts';
import { deletedError } from '../../engine/errors.ts';
import type { Machine } from '../../engine/group/machine.ts';
import { passiveMachine } from '../../engine/group/passive-machine.ts';
import { type AnyDefinition, MachineDefinition } from '../../machine/definition.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Ports } from '../../ports/ports.ts';
import type { BackupOptions, BackupTaking } from '../backup/backups.ts';
import type { RequestOptions } from '../requests.ts';
import { Group } from './group.ts';
import { GroupStores } from './group-stores.ts';
import { replayChecked } from './replay-check.ts';
import { type MachineOf, TypedGroup, type TypedGroupHost } from './typed-group.ts';

/** The local view of a group. */
export interface GroupInfo {
  readonly id: number;
  readonly name: string;
  /** Whether it is open on this member. */
  readonly open: boolean;
  /** The leader's id, or 0 if unknown. */
  readonly leader: number;
}

/** The cluster's groups, as far as this member knows. */
export function groupInfos(engine: Engine): GroupInfo[] {
  return engine.system.state.groups.map(({ id, name }) => {
    const replica = engine.replica(id);
    return { id, name, open: replica?.isPassive === false, leader: replica?.leader ?? 0 };
  });
}

/** Registers a machine with the engine and resolves with the group's id. */
export type EnterGroup = (name: string, machine: Machine) => Promise<number>;

/** The maximum length of a group's name. */
const nameBytesMax = 256;

export class MemberGroups {
  readonly #host: TypedGroupHost;
  readonly #logger: Logger;
  readonly #isLegacy: () => boolean;
  readonly #stores: GroupStores;
  readonly #groups = new Map<number, Group>();
  /** Store removals in progress, by group id. */
  readonly #removing = new Map<number, Promise<void>>();

  /** How many groups the cluster had deleted when {@link sweep} last ran. */
  #removedSeen = 0;

  constructor(
    host: TypedGroupHost,
    ports: Pick<Ports, 'stores' | 'disk'>,
    logger: Logger,
    isLegacy = (): boolean => false,
  ) {
    this.#host = host;
    this.#isLegacy = isLegacy;
    this.#logger = logger;
    const isAlone = (): boolean => host.engine.system.state.members.length < 2;
    this.#stores = new GroupStores(ports.stores, ports.disk, { isAlone, logger });
  }

  /** Deletes the local stores of groups that the cluster has deleted since the previous call. */
  sweep({ system }: Engine): void {
    if (this.#removedSeen === system.removedGroupCount) return;
    this.#removedSeen = system.removedGroupCount;
    const known = (name: string): boolean => system.groupNamed(name) !== undefined;
    this.#stores
      .sweep(known, (group) => system.isRemovedGroup(group))
      .catch((err: unknown) => this.#logger.warn({ err }, 'removing stores of old groups failed'));
  }

  get(id: number): Group | undefined {
    return this.#groups.get(id);
  }

  get hasTyped(): boolean {
    return [...this.#groups.values()].some((group) => group instanceof TypedGroup);
  }

  /** @throws as {@link replayChecked} */
  async checked(options: RequestOptions): Promise<void> {
    const typed = [...this.#groups.values()].filter((group) => group instanceof TypedGroup);
    const unlessDeleted = (error: unknown): void => {
      if (!hasCode(error, 'group-deleted')) throw error;
    };
    await Promise.all(
      typed.map((group) => replayChecked(group, this.#host, options).catch(unlessDeleted)),
    );
  }

  /** Backs up a group that has a passive replica here. */
  passiveTaking({ id, name }: GroupRecord, options: BackupOptions): BackupTaking {
    const group = new Group({ id, name, machine: passiveMachine, host: this.#host });
    const taking = group.taking(options);
    // The handle only waits for the log, so it need not hear of the member's end.
    group.deleted(deletedError(id));
    return taking;
  }

  async open(name: string, stated: AnyDefinition | Machine, enter: EnterGroup): Promise<Group> {
    checkGroupName(name);
    checkMachine(stated);
    const typed = stated instanceof MachineDefinition;
    const group = typed
      ? await this.#openTyped(name, stated, enter)
      : new Group({ id: await enter(name, stated), name, machine: stated, host: this.#host });
    this.#groups.set(group.id, group);
    return group;
  }

  /** Called once the group is deleted and the engine no longer uses its store. */
  deleted(id: number): void {
    const group = this.#groups.get(id);
    if (group === undefined) return;
    this.#groups.delete(id);
    group.deleted(new QuorateError('group-deleted', `${group.name} was deleted`));
    const removed = this.#stores
      .removeOpen(group.name)
      .catch((err: unknown) =>
        this.#logger.warn({ group: group.name, err }, 'removing the store of a group failed'),
      )
      .finally(() => this.#removing.delete(id));
    this.#removing.set(id, removed);
  }

  /** Resolves once a deleted group's local data has been removed. */
  async gone(id: number): Promise<void> {
    await this.#groups.get(id)?.ended;
    await this.#removing.get(id);
  }

  async closeAll(): Promise<void> {
    await Promise.all(this.#removing.values());
    await this.#stores.closeAll();
  }

  async #openTyped(name: string, definition: AnyDefinition, enter: EnterGroup): Promise<Group> {
    const host = this.#host;
    const options = { name, logger: this.#logger, isLegacy: this.#isLegacy };
    if (!definition.onDisk) {
      const machine = definition.create(options) as MachineOf<AnyDefinition>;
      return new TypedGroup({ id: await enter(name, machine), name, machine, host });
    }
    for (let isFresh = false; ; isFresh = true) {
      const store = await this.#stores.open(name);
      try {
        const machine = definition.create({ ...options, store }) as MachineOf<AnyDefinition>;
        return new TypedGroup({ id: await enter(name, machine), name, machine, host });
      } catch (error) {
        const isLeftover = error instanceof QuorateError && error.code === 'group-deleted';
        if (isFresh || !isLeftover) {
          await this.#stores.close(name);
          throw error;
        }
        // The store belongs to a group of the same name, deleted while this member was offline.
        await this.#stores.removeOpen(name);
      }
    }
  }
}

/**
 * An invalid machine would otherwise fail inside the engine and stop the member.
 * @throws QuorateError `invalid-config`
 */
export function checkMachine(stated: unknown): void {
  const { apply, snapshot, restore } = Object(stated) as Partial<Machine>;
  const isMachine = [apply, snapshot, restore].every((each) => typeof each === 'function');
  if (isMachine || stated instanceof MachineDefinition) return;
  throw wrongValue("a group's machine", stated, 'the result of `machine()`, or a `Machine`');
}

/** @throws QuorateError `invalid-name` */
export function checkGroupName(name: string): void {
  const bytes = new TextEncoder().encode(name).length;
  if (bytes >= 1 && bytes <= nameBytesMax && name.isWellFormed() && !/\p{Cc}/u.test(name)) return;
  const text = `a group name must be 1 to ${nameBytesMax} bytes of UTF-8, without control characters`;
  throw new QuorateError('invalid-name', text, { details: { bytes } });
}
