/**
 * Operator RPCs from non-members: listing and changing members, and calls that the application
 * handles, such as store requests.
 *
 *     0 · a cluster request, as JSON → the response, as JSON
 *     1 · payload → the application's response
 */
import { QuorateError } from '../../base/errors.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import { version } from '../../base/version.ts';
import type { Engine } from '../../engine/engine.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import { type MemberId, NOBODY } from '../../raft/entry.ts';
import type { GroupInfo } from '../groups/member-groups.ts';
import type { Learners } from './learners.ts';
import type { MemberInfo } from './member-info.ts';

/** A question about the cluster itself. */
export type ClusterQuestion =
  | { readonly type: 'status' }
  | { readonly type: 'announce-learner'; readonly address: string }
  | { readonly type: 'promote'; readonly member: MemberId }
  | { readonly type: 'remove'; readonly member: MemberId };

/** How the cluster is, as the member sees it that was asked. */
export interface ClusterStatus {
  readonly clusterId: number;
  /** Who was asked, and which release that runs. */
  readonly asked: MemberId;
  readonly version: string;
  readonly members: readonly (MemberInfo & { readonly reachable: boolean })[];
  readonly groups: readonly GroupInfo[];
  /** Why the responding member cannot accept writes. Absent in responses of earlier releases. */
  readonly problems?: readonly string[];
}

/** Answers an application's own questions from outside. */
export type OperatorAnswer = (payload: Uint8Array) => Promise<Uint8Array>;

/** The first byte of a question. */
export const operatorQuestions = { cluster: 0, application: 1 } as const;

/** What the answers need of their member. */
interface Asked {
  readonly id: MemberId;
  readonly engine: Engine;
  readonly learners: Learners;
  members(): readonly MemberInfo[];
  groups(): readonly GroupInfo[];
  removeMember(id: MemberId): Promise<void>;
}

export class OperatorCalls {
  /** Set by whoever answers for the application. */
  application: OperatorAnswer | undefined;
  readonly #member: Asked;
  readonly #mayChange: boolean;

  /** @param mayChange whether members are removed and promoted from outside */
  constructor(member: Asked, mayChange: boolean) {
    this.#member = member;
    this.#mayChange = mayChange;
  }

  /** @throws QuorateError `unknown-command` without a store, `malformed-message`, `access-denied`, and what a change fails with */
  async answer(payload: Uint8Array): Promise<Uint8Array> {
    const rest = payload.subarray(1);
    if (payload[0] === operatorQuestions.cluster) return this.#answerCluster(decoded(rest));
    if (payload[0] !== operatorQuestions.application) {
      throw new QuorateError('malformed-message', 'unknown member request kind');
    }
    if (this.application !== undefined) return this.application(rest);
    const text = 'this member has no key-value store: it was not opened with openStore';
    throw new QuorateError('unknown-command', text);
  }

  async #answerCluster(question: ClusterQuestion): Promise<Uint8Array> {
    if (question.type !== 'status') {
      if (!this.#mayChange) {
        const text = "change a server's membership through its client URL (--endpoints)";
        throw new QuorateError('access-denied', text);
      }
      await this.#change(question);
    }
    return encodeJson(this.#status());
  }

  async #change(question: Exclude<ClusterQuestion, { type: 'status' }>): Promise<void> {
    const { learners } = this.#member;
    switch (question.type) {
      case 'announce-learner':
        return learners.announce(question.address);
      case 'promote':
        return learners.promote(question.member);
      case 'remove':
        return this.#member.removeMember(question.member);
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
    return { clusterId, asked: id, version, members, groups, problems: writeProblems(engine) };
  }
}

function writeProblems(engine: Engine): string[] {
  const problems = engine.log.space === 'enough' ? [] : ['the disk is full'];
  for (const { id, name } of [
    { id: SYSTEM_GROUP, name: 'system' },
    ...engine.system.state.groups,
  ]) {
    const replica = engine.replica(id);
    if (replica === undefined) continue;
    const { voters } = replica.configuration;
    const connected = voters.filter((voter) => voter === engine.self || engine.peers.isUp(voter));
    if (replica.diverged !== undefined) problems.push(`group ${name} is quarantined`);
    else if (replica.leader === NOBODY) problems.push(`group ${name} has no leader`);
    else if (2 * connected.length <= voters.length) problems.push(`group ${name} has no quorum`);
  }
  return problems;
}

function decoded(bytes: Uint8Array): ClusterQuestion {
  try {
    return JSON.parse(new TextDecoder().decode(bytes)) as ClusterQuestion;
  } catch (cause) {
    throw new QuorateError('malformed-message', 'malformed operator request', { cause });
  }
}
