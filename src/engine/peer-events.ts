/** Handles peer link events: calls, connects, disconnects and rejections, which may be fatal. */

import type { QuorateError } from '../base/errors.ts';
import { type MemberId, NO_MEMBER } from '../raft/entry.ts';
import type { Failover } from './cluster/failover.ts';
import type { FeatureSwitch } from './cluster/feature-switch.ts';
import type { SplitWatch } from './cluster/split-watch.ts';
import type { UnknownMembers } from './cluster/unknown-members.ts';
import type { Context } from './context.ts';
import { directoryError, removedError } from './errors.ts';
import { Duplicates } from './guards/duplicates.ts';
import type { GroupId } from './ids.ts';
import type { IncomingCalls } from './incoming-calls.ts';
import type { CallResult, IncomingRequest } from './peers/calls.ts';
import type { LinkId } from './peers/link.ts';
import { LogThrottle } from './peers/log-throttle.ts';
import type { PeerHandler, RejectionOrigin } from './peers/peer-handler.ts';

/** Rejections that follow from members joining and leaving, and from their addresses being reused. */
const churnCodes: ReadonlySet<string> = new Set([
  'unknown-member',
  'removed-member',
  'wrong-member',
  'wrong-cluster',
]);

export class PeerEvents implements PeerHandler {
  readonly #context: Context;
  readonly #calls: IncomingCalls;
  readonly #unknownMembers: UnknownMembers;
  readonly #duplicates: Duplicates;
  readonly #splits: SplitWatch;
  readonly #failover: Failover;
  readonly #features: FeatureSwitch;

  /** Throttles log messages about rejected links. */
  readonly #rejections = new LogThrottle();

  constructor(
    context: Context,
    parts: {
      readonly calls: IncomingCalls;
      readonly unknownMembers: UnknownMembers;
      readonly splits: SplitWatch;
      readonly failover: Failover;
      readonly features: FeatureSwitch;
    },
  ) {
    this.#context = context;
    this.#duplicates = new Duplicates(context);
    this.#calls = parts.calls;
    this.#splits = parts.splits;
    this.#failover = parts.failover;
    this.#features = parts.features;
    this.#unknownMembers = parts.unknownMembers;
  }

  call(call: IncomingRequest, answer: (result: CallResult) => void): void {
    this.#calls.take(call, answer);
  }

  peerUp(peer: MemberId): void {
    this.#rejections.forget(`member ${peer}`);
    this.#context.logLine('info', { peer }, 'connected to a member');
    // The peer may have restarted. An idle leader sends nothing and a learner never campaigns, so
    // it would not learn who leads.
    for (const replica of this.#context.replicas.values()) {
      const isIdle = replica.role === 'leader' && replica.raft.core.progressOf(peer)?.quiet;
      if (isIdle) replica.inform({ type: 'wake' });
    }
  }

  /** Notifies every group that follows or sends to this peer, since messages may have been lost. */
  peerDown(peer: MemberId): void {
    this.#context.logLine('info', { peer }, 'lost the connection to a member');
    for (const replica of this.#context.replicas.values()) {
      replica.inform({ type: 'report-unreachable', member: peer });
      if (replica.leader === peer) replica.inform({ type: 'wake' });
    }
  }

  linkBroke(peer: MemberId, error: QuorateError): void {
    this.#failover.linkBroke(peer, error);
  }

  unknownMember(link: LinkId, refuse: () => void): void {
    this.#unknownMembers.verify(link, refuse);
  }

  dropped(peer: MemberId, groups: ReadonlySet<GroupId>): void {
    for (const group of groups) {
      this.#context.replicas.get(group)?.inform({ type: 'report-unreachable', member: peer });
    }
  }

  refused(peer: MemberId, error: QuorateError, origin: RejectionOrigin): void {
    const { by, proven, address } = origin;
    this.#splits.rejected(error, origin);
    const { self, nowMs } = this.#context;
    const { code } = error;
    // Not a warning: a starting member replays the membership history, so it dials members removed
    // since.
    if (by === 'self' && code === 'removed-member') {
      this.#context.logLine('info', { peer, code }, 'closed a connection to a removed member');
      return;
    }
    const description = peer === NO_MEMBER ? address : `member ${peer}`;
    const isNew = this.#rejections.isNew(description, code, nowMs);
    // Do not warn about transient errors, which occur whenever a member starts.
    const isUsual = error.retryable || (this.#context.isManaged && churnCodes.has(code));
    const level = isNew ? (isUsual ? 'info' : 'warn') : 'debug';
    const fields = { peer, address, code, reason: error.message };
    this.#context.logLine(level, fields, describeFailure(error));
    if (by === 'self' && code === 'version-mismatch' && peer !== NO_MEMBER)
      this.#features.metOlderMember(error);
    if (by === 'self' || !proven) return;
    if (code === 'duplicate-member') this.#duplicates.rejected(error);
    if (error.code === 'removed-member') this.#context.stop(removedError(self));
    // Stop: the cluster knows this member by another directory, which holds its earlier votes.
    if (error.code === 'wrong-incarnation') this.#context.stop(directoryError(self));
  }
}

function describeFailure({ code, message }: QuorateError): string {
  if (code === 'duplicate-member') return message;
  if (code === 'connection-lost' || code === 'timeout') return 'a peer connection timed out';
  return 'a peer connection was rejected';
}
