/** The key-value service: a facade over one component for each area of the API. */

import { QuorateError } from '../base/errors.ts';
import type { Member } from '../member/member.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { AlarmType, HeaderFields, Kv, KvFigures, PeerFigures } from './api.ts';
import type { AuthService } from './auth-service.ts';
import type { ClusterService } from './cluster-service.ts';
import type { Elections } from './elections.ts';
import type { Housekeeping } from './housekeeping.ts';
import type { Keys } from './keys.ts';
import type { LeaseService } from './lease-service.ts';
import type { LongLivedCallers } from './long-lived-callers.ts';
import type { KvMachine } from './machine.ts';
import type { Maintenance } from './maintenance.ts';
import type { Proposer } from './proposer.ts';
import type { StoreUpkeep } from './space/store-upkeep.ts';
import type { StoreRouter } from './store/store-router.ts';
import type { WatchHub } from './watch/watch-hub.ts';
import { WriteCounts } from './write-counts.ts';

/** The service's components, assembled by `openKv`. */
export interface KvParts {
  readonly member: Member;
  readonly clock: Clock;
  readonly proposer: Proposer;
  readonly machine: KvMachine;
  readonly callers: LongLivedCallers;
  readonly hub: WatchHub;
  readonly housekeeping: Housekeeping;
  readonly upkeep: StoreUpkeep | undefined;
  readonly keys: Keys;
  readonly store: StoreRouter;
  readonly leases: LeaseService;
  readonly elections: Elections;
  readonly auth: AuthService;
  readonly cluster: ClusterService;
  readonly maintenance: Maintenance;
}

/** Election timeouts without a leader after which `requireLeader` watch streams are ended. */
const LEADERLESS_TIMEOUTS = 3;

/** Creates the service: one object with the API methods of all its components. */
export function kvService(parts: KvParts): Kv & { readonly parts: KvParts } {
  const { keys, leases, elections, auth, cluster, maintenance } = parts;
  return Object.assign(new KvService(parts), {
    ...callsOf(keys, [
      'range',
      'rangeStream',
      'keyHistory',
      'put',
      'deleteRange',
      'txn',
      'compact',
      'watch',
    ]),
    ...callsOf(parts.store, ['storeRequest']),
    ...callsOf(leases, [
      'leaseGrant',
      'leaseRevoke',
      'leaseKeepAlive',
      'leaseTimeToLive',
      'leases',
      'leaseKeys',
    ]),
    ...callsOf(elections, [
      'lock',
      'unlock',
      'campaign',
      'proclaim',
      'leader',
      'observe',
      'resign',
    ]),
    ...callsOf(auth, [
      'identify',
      'authEnable',
      'authDisable',
      'authStatus',
      'authenticate',
      'consoleLogin',
      'consoleLogout',
      'consoleCaller',
      'permissionsOf',
      'userAdd',
      'userGet',
      'userList',
      'userDelete',
      'userChangePassword',
      'userGrantRole',
      'userRevokeRole',
      'roleAdd',
      'roleGet',
      'roleList',
      'roleDelete',
      'roleGrantPermission',
      'roleRevokePermission',
    ]),
    ...callsOf(cluster, [
      'memberList',
      'memberAdd',
      'memberRemove',
      'memberUpdate',
      'memberPromote',
    ]),
    ...callsOf(maintenance, [
      'status',
      'alarm',
      'defragment',
      'hash',
      'hashKv',
      'snapshot',
      'moveLeader',
      'downgrade',
    ]),
  });
}

/** Returns the named methods, bound to their component. */
function callsOf<Part extends object, Name extends keyof Part>(
  part: Part,
  names: readonly Name[],
): Pick<Part, Name> {
  const bound = names.map((name) => [name, (part[name] as () => unknown).bind(part)]);
  return Object.fromEntries(bound) as Pick<Part, Name>;
}

class KvService {
  readonly parts: KvParts;
  readonly #stop: (() => void)[] = [];
  #cancelLeaderless: Cancel = () => {};
  readonly #writes = new WriteCounts();

  constructor(init: KvParts) {
    this.parts = init;
    this.#listen(init);
  }

  get clusterId(): bigint {
    return this.parts.cluster.clusterId;
  }

  get memberId(): bigint {
    return this.parts.cluster.memberId;
  }

  get accessControl(): boolean {
    return this.parts.auth.accessControl;
  }

  isAnnounced(address: string): boolean {
    return this.parts.cluster.isAnnounced(address);
  }

  mayAdminister(caller: Parameters<Kv['mayAdminister']>[0]): boolean {
    return this.parts.auth.mayAdminister(caller);
  }

  get isVoter(): boolean {
    return this.parts.cluster.isVoter();
  }

  get isLeader(): boolean {
    return this.parts.proposer.leadership.isLeader;
  }

  get isLearner(): boolean {
    return this.parts.cluster.isLearner;
  }

  get leaderId(): bigint {
    return this.parts.cluster.idOf(this.parts.proposer.leadership.leader);
  }

  header(): HeaderFields {
    const { clusterId, memberId } = this;
    const { term } = this.parts.proposer.leadership;
    return { clusterId, memberId, raftTerm: term, revision: this.parts.machine.model.revision };
  }

  onLeadership(listener: Parameters<Kv['onLeadership']>[0]): () => void {
    const { proposer, cluster } = this.parts;
    return proposer.group.onLeadership(({ isLeader, leader, term }) => {
      listener({ isLeader, leaderId: cluster.idOf(leader), term });
    });
  }

  async health(options: Parameters<Kv['health']>[0] = {}): ReturnType<Kv['health']> {
    const { machine, proposer, cluster } = this.parts;
    const { excludeAlarms: excluded = false } = options;
    if (excluded !== true) {
      // A quarantine (a diverged replica) is not an alarm, so it cannot be excluded by name.
      // Liveness checks exclude everything, because a restart would not help.
      if (cluster.quarantines.length > 0) return 'corrupt';
      const counts = (alarm: AlarmType): boolean => excluded === false || !excluded.includes(alarm);
      const raised = machine.model.alarms.find(({ alarm }) => counts(alarm));
      if (raised !== undefined) return raised.alarm;
    }
    if (options.serializable === true) return 'healthy';
    if (proposer.leadership.leader === 0) return 'no-leader';
    try {
      await proposer.readIndex();
      return 'healthy';
    } catch (error) {
      if (error instanceof QuorateError) return 'read-failed';
      throw error;
    }
  }

  get figures(): KvFigures {
    const { machine, hub, leases, proposer, cluster, housekeeping } = this.parts;
    const { model } = machine;
    const { fileBytes, usedBytes } = model.size();
    const { leader, isLeader } = proposer.leadership;
    const { commit, applied } = proposer.group.status();
    return {
      currentRevision: model.revision,
      compactRevision: model.compactRevision,
      keys: model.keyCount,
      puts: this.#writes.puts,
      deletions: this.#writes.deletions,
      dbSizeBytes: Math.max(fileBytes, usedBytes),
      dbSizeInUseBytes: usedBytes,
      dbSizeQuotaBytes: housekeeping.quotaBytes,
      leases: leases.count,
      leasesGranted: leases.figures.granted,
      leasesRevoked: leases.figures.revoked,
      leasesExpired: leases.figures.expired,
      watchStreams: hub.streamCount,
      watches: hub.watchCount,
      slowWatches: hub.behindCount,
      eventsSent: hub.figures.eventsSent,
      // Events are never queued for a slow client; they are read from history when it resumes.
      pendingEvents: 0,
      proposalsPending: proposer.figures.pending,
      proposalsApplied: applied,
      proposalsCommitted: commit,
      proposalsFailed: proposer.figures.failed,
      leaderChanges: proposer.figures.leaderChanges,
      hasLeader: leader !== 0,
      isLeader,
      isLearner: cluster.isLearner,
    };
  }

  peers(): readonly PeerFigures[] {
    const { member, cluster } = this.parts;
    return member.engine.peers.status().map((status) => ({
      id: cluster.idOf(status.peer),
      connected: status.connected,
      receivedBytes: status.bytesIn,
      sentBytes: status.bytesOut,
      roundTripMs: status.roundTripMs,
    }));
  }

  setClientUrls(urls: readonly string[]): Promise<void> {
    return this.parts.cluster.setClientUrls(urls);
  }

  async close(): Promise<void> {
    const { auth, leases, cluster, housekeeping, hub, proposer } = this.parts;
    const handingOver = this.parts.store.beforeClosing();
    if (handingOver !== undefined) await handingOver;
    for (const stop of this.#stop.splice(0)) stop();
    this.#cancelLeaderless();
    this.parts.store.close();
    hub.close();
    leases.close();
    auth.close();
    cluster.close();
    housekeeping.close();
    this.parts.upkeep?.close();
    proposer.close();
  }

  #listen({ machine, callers, hub, proposer, clock }: KvParts): void {
    const rulesChanged = (): void => {
      callers.rulesChanged();
      hub.rulesChanged();
    };
    this.#stop.push(
      machine.onApplied((applied) => {
        const { command, revision, events } = applied;
        this.#writes.add(applied);
        if (events.length > 0) hub.applied(revision, events);
        else if (command.type === 'store') hub.reached(revision);
        else if (command.type === 'auth') rulesChanged();
      }),
      machine.onReplaced(() => {
        hub.replaced();
        rulesChanged();
      }),
      proposer.group.onLeadership(({ leader }) => {
        this.#cancelLeaderless();
        if (leader !== 0) return hub.led();
        const delayMs = LEADERLESS_TIMEOUTS * proposer.electionTimeoutMs;
        this.#cancelLeaderless = clock.after(delayMs, () => hub.leaderless());
      }),
    );
  }
}
