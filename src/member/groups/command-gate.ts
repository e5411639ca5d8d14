/**
 * Keeps a command that was added without a new version out of the log until every member has it. From
 * its first use on it counts as agreed, so a member that lacks it then is the one that stops. If that
 * would cost the group its quorum, as halfway through a rollback, the command waits again.
 */
import { aborted, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  type CommandNews,
  type CommandSet,
  commandsOf,
  type GroupCommands,
  hasCommand,
  isSameSet,
} from '../../engine/cluster/command-names.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import type { TypedMachine } from '../../machine/typed-machine.ts';
import { whenResolved } from '../../ports/when-resolved.ts';
import { majority } from '../../raft/quorum.ts';
import type { RequestOptions } from '../requests.ts';
import type { GroupHost } from './group.ts';

interface GateHost extends GroupHost {
  readonly id: number;
  readonly commandOffers: { update(): void };
  onMembership(listener: () => void): () => void;
}

interface GatedGroup {
  readonly id: number;
  readonly name: string;
  readonly machine: Pick<TypedMachine, 'definition' | 'activeVersion'>;
  readonly ended: Promise<unknown>;
}

/** A member's disconnection is no change of the membership, but can let a command pass too. */
const pollMs = 250;

export class CommandGate {
  readonly #group: GatedGroup;
  readonly #host: GateHost;
  readonly #own: CommandSet;
  /** The commands that have passed because all members had them, until they are agreed. */
  readonly #used = new Set<string>();

  constructor(group: GatedGroup, host: GateHost) {
    const { version, commands } = group.machine.definition;
    this.#group = group;
    this.#host = host;
    this.#own = { version, names: [...commands.keys()].sort() };
  }

  /** Why the command must not be proposed now; undefined if it may be. */
  refusal(name: string): QuorateError | undefined {
    const { definition, activeVersion } = this.#group.machine;
    const needs = definition.commands.get(name)?.since;
    const found = this.#commands;
    if (found === undefined || needs === undefined) return undefined;
    if (hasCommand(found.agreed, name, needs)) return this.#quorumRefusal(found, name);
    // A later version's commands wait for its activation. A group's first command would activate it.
    if (activeVersion > 0 && needs > found.agreed.version) return undefined;
    // The names of an unused group may be those of a rejected release, which no member runs.
    const isPassive = (id: number): boolean =>
      activeVersion === 0 && this.#host.engine.abstentions.has(id, this.#group.id);
    const lacking = this.#others.filter(
      ({ id }) => !hasCommand(commandsOf(found, id), name, needs) && !isPassive(id),
    );
    if (lacking.length > 0) return this.#unavailable(name, lacking);
    this.#used.add(name);
    this.#host.commandOffers.update();
    return undefined;
  }

  #quorumRefusal({ agreed, offers }: GroupCommands, name: string): QuorateError | undefined {
    // A later version still runs the commands of the active one.
    const stopping = offers
      .filter(({ version, names }) => version === agreed.version && !names.includes(name))
      .map(({ member }) => member);
    if (stopping.length === 0) return undefined;
    const { engine, id: self } = this.#host;
    const voters = engine.replica(this.#group.id)?.configuration.voters ?? [];
    const running = voters.filter((id) => id === self || engine.peers.isUp(id));
    const lacking = this.#others.filter(({ id }) => stopping.includes(id) && running.includes(id));
    const keepsQuorum = running.length - lacking.length >= majority(voters.length);
    return lacking.length === 0 || keepsQuorum ? undefined : this.#unavailable(name, lacking);
  }

  #unavailable(name: string, lacking: readonly { readonly name: string }[]): QuorateError {
    const members = lacking.map((member) => member.name);
    const text = `the command ${name} of group ${this.#group.name} is unavailable until every member has it, and ${members.join(', ')} lacks it: finish the deploy, or roll it back. To add or remove a command, raise the machine's \`version\``;
    return new QuorateError('version-not-active', text, { details: { command: name, members } });
  }

  /**
   * Runs `propose` with the time that is left, as soon as the command may pass.
   * @throws QuorateError `version-not-active` at the timeout, `aborted`
   */
  whenAdmitted(
    name: string,
    { signal, timeoutMs = this.#host.defaultTimeoutMs }: RequestOptions,
    propose: (leftMs: number) => Promise<unknown>,
  ): Promise<unknown> {
    const host = this.#host;
    const deadlineMs = host.nowMs() + timeoutMs;
    return new Promise((resolve, reject) => {
      let cancelPoll = (): void => {};
      const stops = [() => cancelPoll()];
      const end = (settle: () => void): void => {
        for (const stop of stops) stop();
        settle();
      };
      const check = (): void => {
        cancelPoll();
        const leftMs = deadlineMs - host.nowMs();
        const refusal = this.refusal(name);
        if (refusal === undefined) end(() => resolve((async () => propose(Math.max(1, leftMs)))()));
        else if (leftMs <= 0) end(() => reject(refusal));
        else cancelPoll = host.after(Math.min(pollMs, leftMs), check);
      };
      if (signal?.aborted === true) return reject(aborted(signal, false));
      stops.push(
        host.onMembership(check),
        whenResolved(this.#group.ended, check),
        whenFired([signal], () => end(() => reject(aborted(signal!, false)))),
      );
      check();
    });
  }

  /** What this member has to report, if anything. */
  get news(): CommandNews | undefined {
    const { id: group } = this.#group;
    const own = this.#own;
    const { engine, id: self } = this.#host;
    if (engine.replica(group) === undefined || engine.system.member(self) === undefined)
      return undefined;
    const found = this.#commands;
    if (found === undefined) return { group, own };
    const agreed = this.#nextAgreed(found);
    if (!isSameSet(agreed, found.agreed)) return { group, own, agreed };
    return isSameSet(commandsOf(found, self), own) ? undefined : { group, own };
  }

  #nextAgreed(found: GroupCommands): CommandSet {
    const { agreed } = found;
    const own = this.#own;
    const isActive = own.version === this.#group.machine.activeVersion;
    if (isActive && own.version > agreed.version) return own;
    for (const name of this.#used) if (agreed.names.includes(name)) this.#used.delete(name);
    if (this.#used.size === 0 && found.offers.length === 0) return agreed;
    // A command that no member has any more would be a new one if it came back.
    const sets = [own, ...this.#others.map(({ id }) => commandsOf(found, id))];
    const isKept = (name: string): boolean =>
      sets.some(({ version, names }) => version !== agreed.version || names.includes(name));
    return { ...agreed, names: [...agreed.names.filter(isKept), ...this.#used].sort() };
  }

  /** Undefined if there are none, or if the group has ended and rejects all commands anyway. */
  get #commands(): GroupCommands | undefined {
    if (this.#host.isClosing) return undefined;
    const record = this.#host.engine.system.groupNamed(this.#group.name);
    return record?.id === this.#group.id ? record.commands : undefined;
  }

  /** Leaves out disconnected members that don't vote, such as those that a deploy has killed. */
  get #others() {
    const { engine, id: self } = this.#host;
    const { learners } = engine.replica(SYSTEM_GROUP)!.configuration;
    const isGone = (id: number): boolean => learners.includes(id) && !engine.peers.isUp(id);
    return engine.system.state.members.filter(({ id }) => id !== self && !isGone(id));
  }
}
