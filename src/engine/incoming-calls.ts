/** Handles RPCs from other members: forwarded proposals, leader calls and join requests. */
import { QuorateError } from '../base/errors.ts';
import { encodeJson } from '../base/json-bytes.ts';
import { emptyBytes, NO_MEMBER } from '../raft/entry.ts';
import { callKinds, decodeForward, decodeGroupCall, decodeLeaderCall } from './call-kinds.ts';
import type { ClientCalls } from './client-calls.ts';
import type { Cluster } from './cluster/cluster.ts';
import type { FeatureSwitch } from './cluster/feature-switch.ts';
import { decodeJoin } from './cluster/join-call.ts';
import type { LostDisks } from './cluster/lost-disks.ts';
import {
  encodeSystemCommand,
  type MemberRecord,
  type SystemCommand,
  type SystemMachine,
} from './cluster/system-machine.ts';
import type { Context } from './context.ts';
import { asCoded, noLeaderError } from './errors.ts';
import type { Abstentions } from './guards/abstentions.ts';
import type { HashChecks } from './guards/hash-checks.ts';
import { encodeTerm } from './guards/lost-logs.ts';
import type { Messages } from './messages.ts';
import type { CallResult, IncomingRequest } from './peers/calls.ts';
import type { PendingCalls } from './pending-calls.ts';
import type { SnapshotWork } from './snapshots/snapshot-work.ts';

type RespondToCall = (result: CallResult) => void;

/** The components that handle incoming calls. */
export interface CallHandlers {
  readonly system: SystemMachine;
  readonly cluster: Cluster;
  readonly snapshots: SnapshotWork;
  readonly hashes: HashChecks;
  readonly abstentions: Abstentions;
  readonly messages: Messages;
  readonly pendingCalls: PendingCalls;
  readonly clients: ClientCalls;
  /** Whether a process may join from this address. */
  readonly admits: (address: string) => boolean;
  readonly features: FeatureSwitch;
  readonly lostDisks: LostDisks;
  readonly faults: () => readonly string[];
}

export class IncomingCalls {
  readonly #context: Context;
  readonly #parts: CallHandlers;

  constructor(context: Context, parts: CallHandlers) {
    this.#context = context;
    this.#parts = parts;
  }

  take(call: IncomingRequest, answer: RespondToCall): void {
    try {
      if (call.from === NO_MEMBER) this.#handleNonMemberCall(call, answer);
      else this.#takeOfMember(call, answer);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      answer({ ok: false, error });
    }
  }

  /** Handles a call from a non-member. */
  #handleNonMemberCall(request: IncomingRequest, answer: RespondToCall): void {
    const { kind, payload } = request;
    const { pendingCalls, clients, lostDisks } = this.#parts;
    if (kind === callKinds.join) return this.#join(payload, answer);
    if (kind === callKinds.standing) {
      return answer({ ok: true, value: lostDisks.status(payload) });
    }
    if (kind === callKinds.replace) return lostDisks.replace(request, answer);
    if (kind === callKinds.clientBackup)
      return pendingCalls.passBackupCall(payload.slice(), answer);
    if (kind === callKinds.clientOperator)
      return pendingCalls.passOperatorCall(payload.slice(), answer);
    if (clients.take(kind, payload, answer)) return;
    throw new QuorateError('unknown-member', 'only cluster members may make this request');
  }

  #takeOfMember(call: IncomingRequest, answer: RespondToCall): void {
    const { kind, payload, from } = call;
    const { hashes, snapshots, messages, pendingCalls, lostDisks } = this.#parts;
    switch (kind) {
      case callKinds.replace:
        return lostDisks.replace(call, answer);
      case callKinds.forward:
        return this.#append(call, answer);
      case callKinds.leader: {
        const request = decodeLeaderCall(payload);
        return pendingCalls.passLeaderCall(request.group, request.payload, answer);
      }
      case callKinds.member:
        return pendingCalls.passMemberCall(payload.slice(), answer);
      case callKinds.clientOperator:
        return pendingCalls.passOperatorCall(payload.slice(), answer);
      case callKinds.hash:
        return hashes.report(from, payload, answer);
      case callKinds.abstain:
        this.#parts.abstentions.received(from, payload);
        return answer({ ok: true, value: emptyBytes });
      case callKinds.term:
        return answer({ ok: true, value: encodeTerm(this.#termOf(decodeGroupCall(payload))) });
      case callKinds.join:
        return this.#join(payload, answer);
      case callKinds.faults:
        return answer({ ok: true, value: encodeJson(this.#parts.faults()) });
      case callKinds.members:
        return answer({ ok: true, value: this.#joined(from) });
    }
    if (snapshots.called(call, answer, (group, message) => messages.receive(group, message)))
      return;
    throw new QuorateError('malformed-message', `unknown peer request kind ${kind}`);
  }

  /** Appends forwarded proposals. The follower then waits until it has applied them. */
  #append({ from, payload }: IncomingRequest, answer: RespondToCall): void {
    const { group, requiredTerm, entries } = decodeForward(payload);
    const replica = this.#context.replicas.get(group);
    if (replica === undefined) throw noLeaderError(group, NO_MEMBER);
    this.#parts.features.precede(replica);
    const placed = replica.appendFor(entries, requiredTerm);
    if (placed instanceof QuorateError) throw placed;
    this.#parts.messages.notes.await(from, group, placed.index + entries.length - 1);
    answer({ ok: true, value: emptyBytes });
  }

  #termOf(group: number): number {
    const replica = this.#context.replicas.get(group);
    if (replica !== undefined) return replica.raft.core.term;
    throw new QuorateError('unknown-group', `group ${group} is not open on this member`);
  }

  /** Handles a join request. Any member can propose it to the system group. */
  #join(payload: Uint8Array, answer: RespondToCall): void {
    const call = decodeJoin(payload);
    const { system, admits } = this.#parts;
    // Skip the address check for a process that was already admitted and retries after a lost
    // response.
    const isMember = system.state.members.some((each) => each.incarnation === call.incarnation);
    if (!isMember && !admits(call.address)) {
      throw new QuorateError(
        'unknown-member',
        `no member with the address ${call.address} has been added: add it to the cluster before starting it`,
      );
    }
    const command: SystemCommand = { type: 'add-member', ...call };
    this.#context.propose(encodeSystemCommand(command), (outcome) => {
      if (!outcome.ok) return answer({ ok: false, error: asCoded(outcome.error) });
      answer({ ok: true, value: this.#joined((outcome.value as MemberRecord).id) });
    });
  }

  /** Encodes the cluster id and member list for the member with this id. */
  #joined(id: number): Uint8Array {
    const { members } = this.#parts.cluster;
    return encodeJson({ clusterId: this.#context.clusterId, id, members });
  }
}
