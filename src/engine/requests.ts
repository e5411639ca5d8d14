/**
 * Routes application requests to replicas, and tracks those waiting for an index to be applied or
 * for a new leader. Requests that cannot be served locally are rejected immediately.
 */
import { QuorateError } from '../base/errors.ts';
import { NO_MEMBER } from '../raft/entry.ts';
import { callKinds, encodeLeaderCall } from './call-kinds.ts';
import type { SystemMachine } from './cluster/system-machine.ts';
import type { Context } from './context.ts';
import { deletedError } from './errors.ts';
import type { CallMember } from './event.ts';
import type { Replica } from './group/replica.ts';
import type { CallLeader, GroupRequest, Propose, Ticketed } from './group/request.ts';
import type { Transfers } from './group/transfers.ts';
import type { GroupId } from './ids.ts';
import type { CallResult } from './peers/calls.ts';
import type { PendingCalls } from './pending-calls.ts';

export class GroupRequests {
  readonly #context: Context;
  readonly #system: SystemMachine;
  readonly #transfers: Transfers;
  readonly #pendingCalls: PendingCalls;

  constructor(
    context: Context,
    parts: {
      readonly system: SystemMachine;
      readonly transfers: Transfers;
      readonly pendingCalls: PendingCalls;
    },
  ) {
    this.#context = context;
    this.#system = parts.system;
    this.#transfers = parts.transfers;
    this.#pendingCalls = parts.pendingCalls;
  }

  take(request: GroupRequest): void {
    const replica = this.#context.replicas.get(request.group);
    if (request.type === 'cancel') return replica?.cancel(request.ticket);
    const refused = this.#rejection(replica, request);
    if (refused !== undefined) return this.#reject(request, refused);
    switch (request.type) {
      case 'propose':
        return replica!.propose(request);
      case 'read':
        return replica!.read(request);
      case 'await-applied':
        return replica!.awaitApplied(request);
      case 'call-leader':
        return this.#callLeader(replica!, request);
      case 'transfer-leadership':
        return this.#transfers.begin(replica!, request);
    }
  }

  callMember({ ticket, member, payload }: CallMember): void {
    const settle = (result: CallResult): void => this.#context.answer(ticket, result);
    this.#context.call(member, callKinds.member, payload, settle);
  }

  /** The error to reject the request with, or undefined if the replica can handle it. */
  #rejection(replica: Replica | undefined, request: GroupRequest): QuorateError | undefined {
    const { type, group } = request;
    const { log, state } = this.#context;
    if (type === 'propose' && !hasSpaceFor(request, log.space)) {
      return new QuorateError('disk-full', 'the disk is full, so new writes are rejected');
    }
    if (replica === undefined) return this.#unopened(group);
    if (state === 'closing') return new QuorateError('closing', 'this member is closing');
    return type === 'transfer-leadership' ? undefined : replica.diverged;
  }

  #unopened(group: GroupId): QuorateError {
    if (this.#system.isRemovedGroup(group)) return deletedError(group);
    return new QuorateError('unknown-group', `group ${group} is not open on this member`);
  }

  #callLeader({ role, leader }: Replica, request: CallLeader): void {
    const { group, ticket, payload } = request;
    const settle = (result: CallResult): void => this.#context.answer(ticket, result);
    if (role === 'leader') return this.#pendingCalls.passLeaderCall(group, payload, settle);
    if (leader === NO_MEMBER) {
      return this.#reject(request, new QuorateError('no-leader', 'no leader is known'));
    }
    this.#context.call(leader, callKinds.leader, encodeLeaderCall(group, payload), settle);
  }

  #reject({ ticket }: Ticketed, error: QuorateError): void {
    this.#context.answer(ticket, { ok: false, error });
  }
}

/** Once only the disk reserve is left, only commands that free space are accepted. */
function hasSpaceFor({ makesRoom }: Propose, space: 'enough' | 'reserve' | 'full'): boolean {
  return space === 'enough' || (space === 'reserve' && makesRoom === true);
}
