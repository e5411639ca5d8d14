/**
 * Replaces a member that lost its disk and restarts with the same name. It has forgotten its votes
 * and acknowledgements, so it must never reuse its id. A majority that excludes it first removes
 * the old id. It then joins normally and votes once it has caught up.
 */
import { QuorateError } from '../../base/errors.ts';
import { emptyBytes, type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { isMajority } from '../../raft/quorum.ts';
import { callKinds } from '../call-kinds.ts';
import type { Context } from '../context.ts';
import { asCoded, noLeaderError } from '../errors.ts';
import { SYSTEM_GROUP } from '../ids.ts';
import { certifies, isLoopback, parseAddress } from '../peers/address.ts';
import type { CallResult, IncomingRequest } from '../peers/calls.ts';
import { decodeBootstrapStatus, encodeBootstrapStatus } from './bootstrap-status.ts';
import type { Presence } from './cluster.ts';
import { decodeJoin, type JoinCall } from './join-call.ts';
import {
  encodeSystemCommand,
  type MemberRecord,
  type SystemMachine,
  type SystemState,
} from './system-machine.ts';
import { WaitingNotice } from './waiting-notice.ts';

export interface LostDisksInit {
  readonly system: SystemMachine;
  readonly presence: Presence;
  /** The cluster's initial state, if this is one of the initial members. */
  readonly beginning: SystemState | undefined;
  /** Whether only an operator can add and remove members. */
  readonly isOperated: boolean;
  /**
   * Whether a process may join from this address. If not, no member is removed to make room for it.
   */
  readonly admits: (address: string) => boolean;
  readonly hasSecret: boolean;
}

/**
 * How long a process that wants to replace a member is assumed to be running after it was last
 * seen.
 */
const SEEN_MS_MAX = 60_000;

export class LostDisks {
  readonly #context: Context;
  readonly #init: LostDisksInit;
  /** For each member, when a process with its name but a different directory was last seen. */
  readonly #seenMs = new Map<MemberId, number>();
  /** The last member removed for replacement, which may not have rejoined yet. */
  #replaced: { readonly name: string; readonly untilMs: number } | undefined;
  #notice: WaitingNotice | undefined;

  constructor(context: Context, init: LostDisksInit) {
    this.#context = context;
    this.#init = init;
  }

  /** Handles a status request from a process with an empty directory. */
  status(payload: Uint8Array): Uint8Array {
    const { system, beginning, presence } = this.#init;
    const caller = decodeBootstrapStatus(payload);
    const old = this.#formerIncarnation(caller);
    if (old !== undefined) this.#note(old);
    const members = system.state.members.map(({ id, name, incarnation }) => {
      return { id, name, incarnation };
    });
    const { name = '' } = system.member(this.#context.self) ?? {};
    const cluster = beginning === undefined ? { members } : { members, beginning };
    return encodeBootstrapStatus({ name, incarnation: presence.incarnation, cluster });
  }

  /**
   * Handles a request to replace the member with the caller's name. Succeeds once the caller can
   * join, and until then fails with an error that gives the reason.
   * @throws QuorateError
   */
  replace(request: IncomingRequest, answer: (result: CallResult) => void): void {
    if (this.#init.isOperated) {
      const text =
        'this cluster does not replace members automatically: an operator must remove the member and add it again';
      throw new QuorateError('name-taken', text);
    }
    const call = decodeJoin(request.payload);
    if (request.from === NO_MEMBER && !this.#init.admits(call.address)) {
      throw new QuorateError(
        'unknown-member',
        `no member with the address ${call.address} has been added: add it to the cluster before starting it`,
      );
    }
    const old = this.#formerIncarnation(call);
    const { leader, role } = this.#context.system;
    if (old !== undefined) {
      // Authenticate only a direct request. One forwarded by a member was checked by that member.
      if (request.from === NO_MEMBER) this.#checkProof(request, old);
      this.#note(old);
    }
    const lost = this.#lostMajority();
    if (lost !== undefined) throw new QuorateError('no-leader', lost);
    if (role !== 'leader') return this.#passOn(request, leader, answer);
    const { nowMs, settings } = this.#context;
    this.#context.catchUp((outcome) => {
      if (!outcome.ok) return answer({ ok: false, error: asCoded(outcome.error) });
      this.#removeFormer(call, answer);
    }, nowMs + settings.callMsMax);
  }

  /** Forwards to the leader, which has the latest state and serializes replacements. */
  #passOn(
    { from, payload }: IncomingRequest,
    leader: MemberId,
    answer: (result: CallResult) => void,
  ): void {
    if (leader === NO_MEMBER || from !== NO_MEMBER) throw noLeaderError(SYSTEM_GROUP, leader);
    this.#context.call(leader, callKinds.replace, payload.slice(), answer);
  }

  #removeFormer(call: JoinCall, answer: (result: CallResult) => void): void {
    const notYet = (why: string): void =>
      answer({ ok: false, error: new QuorateError('unsafe-change', why) });
    const old = this.#formerIncarnation(call);
    if (old === undefined) {
      const [leaving] = this.#leaving();
      if (leaving !== undefined) return notYet(`member ${leaving} is still being removed`);
      return answer({ ok: true, value: emptyBytes });
    }
    const { nowMs, settings, peers } = this.#context;
    const { id, name } = old;
    const silentMs = peers.silentMs(id);
    const { replaceAfterMs } = settings;
    if (silentMs < replaceAfterMs) {
      const seconds = Math.round(silentMs / 1000);
      return notYet(
        `${name} was last seen ${seconds} s ago: it can be replaced only after ${replaceAfterMs} ms offline`,
      );
    }
    const other = this.#changeInFlight(name);
    if (other !== undefined) return notYet(`the replacement of member ${other} must finish first`);
    this.#replaced = { name, untilMs: nowMs + SEEN_MS_MAX };
    this.#context.logLine(
      'warn',
      { id, name },
      'a member lost its data directory; removing its old id',
    );
    const command = encodeSystemCommand({ type: 'remove-member', id });
    this.#context.propose(command, (outcome) => {
      if (outcome.ok) notYet(`member ${id} is still being removed`);
      else answer({ ok: false, error: asCoded(outcome.error) });
    });
  }

  /** The member that has the caller's name but a different incarnation. */
  #formerIncarnation(call: Pick<JoinCall, 'name' | 'incarnation'>): MemberRecord | undefined {
    const { members } = this.#init.system.state;
    return members.find(({ name, incarnation }) => {
      return name === call.name && incarnation !== call.incarnation;
    });
  }

  /** Removed members that are still in a group's configuration. */
  #leaving(): readonly MemberId[] {
    const { system } = this.#init;
    return [...this.#context.replicas.values()].flatMap(({ configuration }) => {
      const { voters, votersOutgoing, learners } = configuration;
      return [...voters, ...votersOutgoing, ...learners].filter((id) => !system.member(id));
    });
  }

  /**
   * The member that must finish rejoining first. Replacing one at a time ensures that a majority
   * always has all the data.
   */
  #changeInFlight(name: string): string | undefined {
    const { members } = this.#init.system.state;
    const { peers } = this.#context;
    const replicas = [...this.#context.replicas.values()];
    const votes = (id: MemberId): boolean =>
      replicas.every(({ configuration }) => configuration.voters.includes(id));
    const joiner = members.find((each) => {
      const isOnItsWay = !each.awaitsPromotion && peers.isUp(each.id) && !votes(each.id);
      return each.name !== name && isOnItsWay;
    });
    const { name: last, untilMs } = this.#replaced ?? { name, untilMs: 0 };
    const isBack = last === name || members.some((each) => each.name === last);
    if (!isBack && this.#context.nowMs < untilMs) return last;
    return joiner?.name;
  }

  /** @throws QuorateError `wrong-secret`, `wrong-member` */
  #checkProof({ certifiedNames }: IncomingRequest, old: MemberRecord): void {
    const { hasSecret, presence } = this.#init;
    if (hasSecret) return;
    if (certifiedNames === undefined) {
      if (isLoopback(parseAddress(presence.address).host)) return;
      const text =
        'a member that lost its data directory needs the join secret or a certificate to rejoin';
      throw new QuorateError('wrong-secret', text);
    }
    if (certifies(certifiedNames, old)) return;
    throw new QuorateError(
      'wrong-member',
      `the certificate matches neither ${old.name} nor its host`,
    );
  }

  #note({ id }: MemberRecord): void {
    const { nowMs } = this.#context;
    this.#seenMs.set(id, nowMs);
    const lost = this.#lostMajority();
    if (lost === undefined) {
      this.#notice = undefined;
      return;
    }
    const isFirst = this.#notice === undefined;
    this.#notice ??= new WaitingNotice(nowMs);
    if (isFirst || this.#notice.isDue(nowMs)) this.#context.logLine('error', {}, lost);
  }

  /** Recovery instructions, if so many disks are lost that the cluster has no quorum. */
  #lostMajority(): string | undefined {
    const { voters } = this.#context.system.configuration;
    const lost = voters.filter((id) => this.#isLost(id));
    if (isMajority(voters, (id) => !lost.includes(id))) return undefined;
    const names = lost.map((id) => this.#init.system.member(id)?.name ?? id).join(' and ');
    const self = this.#init.system.member(this.#context.self)?.name;
    return (
      `${names} lost their data directories, so the cluster has no quorum and cannot commit ` +
      `writes. It will not bootstrap again. To continue with the data on ${self}, stop it, ` +
      'run "quorate recover --data DIR --yes" on its directory, and restart it'
    );
  }

  /**
   * Whether another process claims a member's name and the member itself is unresponsive. A
   * duplicate started by mistake must not displace a running member.
   */
  #isLost(id: MemberId): boolean {
    const { nowMs, peers, settings } = this.#context;
    const seenMs = this.#seenMs.get(id) ?? Number.NEGATIVE_INFINITY;
    return nowMs - seenMs < SEEN_MS_MAX && peers.silentMs(id) >= settings.replaceAfterMs;
  }
}
