/**
 * Operator RPCs from non-members: listing and changing members, and calls that the application
 * handles, such as store requests.
 *
 *     0 · a cluster request, as JSON → the response, as JSON
 *     1 · payload → the application's response
 *     2 · a request about roles, as JSON → the manager's response
 */

import { QuorateError } from '../../base/errors.ts';
import { releases } from '../../base/features.ts';
import { parseJson } from '../../base/json.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import { version } from '../../base/version.ts';
import type { Engine } from '../../engine/engine.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { isMajority } from '../../raft/quorum.ts';
import type { GroupInfo } from '../groups/member-groups.ts';
import { finalizeRelease } from './finalize-release.ts';
import type { Learners } from './learners.ts';
import type { DiskFault, ManagedStatus, MemberManager } from './manager.ts';
import type { MemberInfo } from './member-info.ts';
import { type ProbeHost, probeMember } from './probe.ts';

/** A request about the cluster itself. */
export type ClusterRequest =
  /** With `faults`, the responding member also asks the other members for their problems. */
  | { readonly type: 'status'; readonly faults?: boolean; readonly roles?: boolean }
  | { readonly type: 'announce-learner'; readonly address: string }
  /** Fails on a member that is older than `release`. */
  | { readonly type: 'finalize-up-to'; readonly release: string }
  | { readonly type: 'promote'; readonly member: MemberId }
  | { readonly type: 'remove'; readonly member: MemberId; readonly force?: boolean };

/** The cluster's status, as seen by the responding member. */
export interface ClusterStatus {
  readonly clusterId: number;
  /** The responding member and its release. */
  readonly asked: MemberId;
  readonly version: string;
  readonly members: readonly (MemberInfo & {
    readonly reachable: boolean;
    readonly faults?: readonly string[];
  })[];
  readonly groups: readonly GroupInfo[];
  /** Why the responding member cannot accept writes. */
  readonly problems: readonly string[];
  /** Set if the responding member's configured peers belong to another cluster. */
  readonly split?: string | undefined;
  /**
   * Set if the request had `roles`, and the cluster manages its own membership and has a leader.
   */
  readonly managed?: ManagedStatus | undefined;
  readonly backupProblem?: string | undefined;
  readonly diskFault?: DiskFault | undefined;
}

/** Handles application-level requests from non-members. */
export type OperatorAnswer = (payload: Uint8Array) => Promise<Uint8Array>;

/** The first byte of a request. */
export const operatorRequestKinds = { cluster: 0, application: 1, roles: 2 } as const;

/** What the handlers need from the member. */
interface OperatorHost extends ProbeHost {
  readonly id: MemberId;
  readonly learners: Learners;
  readonly isClosing: boolean;
  readonly manager: MemberManager | undefined;
  members(): readonly MemberInfo[];
  groups(): readonly GroupInfo[];
  removeForOperator(id: MemberId, force: boolean): Promise<void>;
}

const FAULTS_MS_MAX = 500;

export class OperatorCalls {
  /** The handler for application-level requests, if one is registered. */
  application: OperatorAnswer | undefined;
  /** Whether the member has, or is about to get, a manager that assigns its role automatically. */
  isManaged = false;
  readonly #member: OperatorHost;
  readonly #mayChange: boolean;

  /** @param mayChange whether non-members may remove and promote members */
  constructor(member: OperatorHost, mayChange: boolean) {
    this.#member = member;
    this.#mayChange = mayChange;
  }

  /**
   * @throws QuorateError `unknown-command` without a store, `malformed-message`, `access-denied`,
   * or the error of a membership change
   */
  async answer(payload: Uint8Array): Promise<Uint8Array> {
    const rest = payload.subarray(1);
    if (payload[0] === operatorRequestKinds.cluster) return this.#handleCluster(decoded(rest));
    if (payload[0] === operatorRequestKinds.roles) return this.#handleRoles(rest);
    if (payload[0] !== operatorRequestKinds.application) {
      throw new QuorateError('malformed-message', 'unknown member request kind');
    }
    if (this.application !== undefined) return this.application(rest);
    const text = 'this member has no key-value store: it was not opened with openStore';
    throw new QuorateError('unknown-command', text);
  }

  #handleRoles(payload: Uint8Array): Promise<Uint8Array> {
    const { manager } = this.#member;
    if (manager !== undefined) return manager.answer(payload);
    throw this.isManaged
      ? new QuorateError('no-leader', 'this member is still starting')
      : new QuorateError('unknown-command', 'this member was opened without `cluster`');
  }

  async #handleCluster(request: ClusterRequest): Promise<Uint8Array> {
    if (request.type === 'status') {
      // Ignore a failure: it means that there is no leader, which `problems` already reports.
      const managed =
        request.roles === true && (await this.#member.manager?.status().catch(() => undefined));
      const { backupProblem, diskFault } = this.#member.manager ?? {};
      const status = {
        ...this.#status(),
        ...(backupProblem && { backupProblem }),
        ...(diskFault && { diskFault }),
        ...(managed && { managed }),
      };
      return encodeJson(request.faults === true ? await this.#withFaults(status) : status);
    }
    if (!this.#mayChange) {
      const text = "change a server's membership through its client URL (--endpoints)";
      throw new QuorateError('access-denied', text);
    }
    const before = this.#status();
    await this.#change(request);
    // A member that has removed itself may have stopped by now.
    return encodeJson(this.#member.isClosing ? before : this.#status());
  }

  async #withFaults(status: ClusterStatus): Promise<ClusterStatus> {
    const members = status.members.map(async (member) => {
      if (member.id === status.asked) return member;
      return {
        ...member,
        faults: (await probeMember(this.#member, member.id, FAULTS_MS_MAX)) ?? [],
      };
    });
    return { ...status, members: await Promise.all(members) };
  }

  async #change(request: Exclude<ClusterRequest, { type: 'status' }>): Promise<void> {
    const { learners } = this.#member;
    switch (request.type) {
      case 'announce-learner':
        return learners.announce(request.address);
      case 'finalize-up-to':
        if (!releases.some((known) => known === request.release))
          throw new QuorateError('malformed-message', `unknown release "${request.release}"`);
        return finalizeRelease(this.#member.engine, this.#member.manager);
      case 'promote':
        return learners.promote(request.member);
      case 'remove':
        return this.#member.removeForOperator(request.member, request.force === true);
      default:
        throw new QuorateError('malformed-message', 'unknown operator request');
    }
  }

  #status(): ClusterStatus {
    const { id, engine } = this.#member;
    const linked = new Set(engine.peers.connected());
    const members = this.#member
      .members()
      .map((info) => ({ ...info, reachable: info.id === id || linked.has(info.id) }));
    const { clusterId } = engine.system.state;
    const groups = this.#member.groups();
    const problems = [...writeProblems(engine), ...engine.faults];
    return { clusterId, asked: id, version, members, groups, problems, split: engine.split };
  }
}

function writeProblems(engine: Engine): string[] {
  const problems = engine.log.space === 'enough' ? [] : ['the disk is full'];
  for (const { id, name } of [
    { id: SYSTEM_GROUP, name: 'system' },
    ...engine.system.state.groups,
  ]) {
    const replica = engine.replica(id);
    if (replica === undefined || replica.diverged !== undefined) continue;
    const { voters } = replica.configuration;
    const hasQuorum = isMajority(voters, (each) => each === engine.self || engine.peers.isUp(each));
    if (replica.leader === NO_MEMBER) problems.push(`group ${name} has no leader`);
    else if (!hasQuorum) problems.push(`group ${name} has no quorum`);
  }
  return problems;
}

function decoded(bytes: Uint8Array): ClusterRequest {
  try {
    return parseJson(new TextDecoder().decode(bytes)) as ClusterRequest;
  } catch (cause) {
    throw new QuorateError('malformed-message', 'malformed operator request', { cause });
  }
}
