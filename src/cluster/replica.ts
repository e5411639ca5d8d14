/**
 * One replica of a self-managing cluster. It finds the cluster, and then resumes its member, joins,
 * stays a client, or starts an epoch. After its member is removed, it does so again.
 *
 * It starts an empty cluster only by creating the record or on an operator's request, and restores
 * the backup only if the record is `sealed`: after a clean shutdown or an operator's restore. In
 * every other case it waits.
 */
import { CancelController, type CancelSignal, whenFired } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import type { Identity } from '../engine/log/identity.ts';
import type { Member } from '../member/member.ts';
import { openMemberOn } from '../member/open-member.ts';
import type { Tuning } from '../member/startup-options.ts';
import { configuredEndpoints, listening } from './addresses.ts';
import { applyEveryMs } from './applicants.ts';
import {
  type Claim,
  type ClaimHost,
  claimEpoch,
  claimState,
  foundEmptyCluster,
  prepareBootstrap,
  prepareRestore,
} from './claim.ts';
import type { LocalState, Marker, ReplicaDirectory } from './directory.ts';
import { Finder, type FinderInit } from './finder.ts';
import { type History, type KnownHistory, restoredError } from './history.ts';
import { Manager, type ManagerInit } from './manager.ts';
import type { Verdict } from './messages.ts';
import { messageOf, Notices, notLeftWarning, restoreAdvice, shellWord } from './notices.ts';
import { sleep } from './pacer.ts';
import type { ClusterRecord, RecordRepository } from './record.ts';
import { foreignRecordError, readEveryMs } from './record-keeper.ts';
import { isRunning } from './takeover.ts';

export interface ReplicaInit extends FinderInit {
  readonly tuning: Tuning;
  /** Undefined for a replica that stays a client. */
  readonly directory: ReplicaDirectory | undefined;
  /** What the application has seen, also through the previous owner of a shared directory. */
  readonly history: KnownHistory;
}

/** A running member and its manager. */
export interface ManagedMember {
  readonly member: Member;
  readonly manager: Manager;
}

const noDirectory: LocalState = { marker: {}, identity: undefined, hasData: false };

export class ClusterReplica {
  readonly #init: ReplicaInit;
  readonly #finder: Finder;
  readonly #notices: Notices;
  #isReady = false;
  #recordReadMs = Number.NEGATIVE_INFINITY;
  #hasBootstrapRequest = false;
  /** The Raft cluster that this replica was last in touch with. */
  #clusterId = 0;
  /** The directory's contents at the last attempt to start; reset once its member is running. */
  #unopened = noDirectory;
  #hasReadRecord = false;
  /** A write to the bucket to start a new epoch got no response, and may have taken effect. */
  #isClaimInDoubt = false;

  constructor(init: ReplicaInit) {
    this.#init = init;
    this.#finder = new Finder(init);
    this.#notices = new Notices(init.ports.clock, init.logger, 2_000);
  }

  /**
   * Marks that the application is using the store. From now on, a restore by an operator ends this
   * replica, because it would rewind the state.
   */
  serve(): void {
    const { history, records } = this.#init;
    const clusterId = this.#clusterId;
    history.advance(records?.latest?.clusterId === clusterId ? records.latest : { clusterId });
  }

  /**
   * Resolves once this replica runs a member. Until then it is a client, or waits.
   * @throws QuorateError `cluster-restored`, `wrong-cluster`, or what keeps it from ever starting
   */
  async nextMember(): Promise<ManagedMember> {
    const { ports, stop, logger } = this.#init;
    const finder = this.#finder;
    for (;;) {
      let waitMs = applyEveryMs;
      try {
        const managed = await this.#attempt();
        if (managed !== undefined) return managed;
        if (finder.isConnected && !this.#isReady) waitMs /= 10;
      } catch (error) {
        if (stop.aborted) throw stop.reason;
        if (this.#isFatal(error)) throw error;
        if (finder.isConnected && !isTransient(error)) {
          logger.error(
            { err: error },
            'this replica could not become a member, and stays a client',
          );
          finder.rest();
        } else this.#wait(messageOf(error));
      }
      await sleep(ports.clock, waitMs, [stop]);
      if (stop.aborted) throw stop.reason;
    }
  }

  /** Closes the connection as a client, which a member that has caught up no longer needs. */
  releaseConnection(): Promise<void> {
    return this.#finder.releaseConnection();
  }

  /** Call it after the member has closed. */
  async close(): Promise<void> {
    const { directory, logger, options } = this.#init;
    if (this.#mayHoldVote)
      logger.warn({}, notLeftWarning('it was still starting', options.dataDir));
    await this.#finder.close();
    await directory?.close();
  }

  /** Whether the directory holds a member that is not running but may still be a voter. */
  get #mayHoldVote(): boolean {
    const { identity, marker } = this.#unopened;
    const { records } = this.#init;
    if (identity === undefined || records === undefined) return false;
    if (this.#isClaimInDoubt || !this.#hasReadRecord) return true;
    const { latest } = records;
    return latest === undefined ? marker.claimsAfter !== 0 : isRunning(latest, identity.clusterId);
  }

  #isFatal(error: unknown): boolean {
    if (!(error instanceof QuorateError)) return true;
    if (error.code === 'cluster-restored' || error.code === 'wrong-cluster') return true;
    const mayPass = this.#finder.isConnected || error.code.startsWith('bucket-');
    return !isTransient(error) && !(this.#hasServed && mayPass);
  }

  async #attempt(): Promise<ManagedMember | undefined> {
    const { directory, records, settings, options, stop } = this.#init;
    const local = (await directory?.read()) ?? noDirectory;
    this.#unopened = local;
    if (stop.aborted) throw stop.reason;
    if (records !== undefined) return this.#attemptWithBucket(records, local);
    if (local.identity !== undefined) return this.#resume(local.identity, {});
    // Act on `quorate bootstrap` only in the second attempt that sees its request file. Each
    // attempt searches DNS, so an existing cluster that was slow to respond gets a second chance.
    const wasRequested = this.#hasBootstrapRequest;
    this.#hasBootstrapRequest = (await directory?.isBootstrapRequested()) === true;
    const verdict = await this.#apply(undefined);
    if (typeof verdict !== 'string') return this.#follow(verdict, undefined);
    if (this.#isAdopting(local)) return this.#openConfigured();
    if (await this.#finder.reachesMember()) return this.#wait(noVerdict(verdict));
    if (wasRequested && this.#hasBootstrapRequest && !this.#hasServed && !local.hasData)
      return this.#bootstrapOnRequest();
    const advice =
      local.hasData || this.#hasServed || directory === undefined
        ? 'Start the replicas that stopped last, on their volumes'
        : `For the first start only, run this beside one replica: quorate bootstrap --data ${shellWord(options.dataDir)}`;
    return this.#wait(`no cluster responds at ${settings.dns!.host} (${verdict}). ${advice}`);
  }

  async #attemptWithBucket(
    records: RecordRepository,
    local: LocalState,
  ): Promise<ManagedMember | undefined> {
    const { directory, logger, stop } = this.#init;
    const { identity, marker } = local;
    const { location } = records.access.opened;
    let record: ClusterRecord | undefined;
    try {
      record = await this.#readRecord(records);
    } catch (err) {
      // Raft alone keeps an existing member safe, so it needs no bucket to restart.
      const mayResume = identity !== undefined && marker.claimsAfter === undefined;
      if (stop.aborted || !mayResume || !isTransient(err)) throw err;
      // Only the record can tell whether another cluster than the one seen so far was restored.
      if (!this.#continuesWith({ clusterId: identity.clusterId })) throw err;
      logger.warn({ err }, "starting without the cluster's record, which cannot be read");
      return this.#resume(identity, marker);
    }
    if (identity !== undefined && marker.claimsAfter !== undefined) {
      const { clusterId } = identity;
      const { claimsAfter, archive } = marker;
      const claim = { storeId: marker.storeId!, clusterId, claimsAfter, archive };
      if (claimState(record, claim) !== 'lost') return this.#claim(identity, marker, claim, record);
      this.#isClaimInDoubt = false;
      // This replica lost the race to bootstrap. Delete its empty cluster, which would otherwise
      // claim the bucket if the record went missing.
      if (claimsAfter === 0) await directory!.discard(record!.storeId);
      else if (record !== undefined && record.storeId !== claim.storeId)
        throw foreignRecordError(location);
    } else if (identity !== undefined) {
      const isOwnCluster = record?.clusterId === identity.clusterId;
      if (record === undefined || isRunning(record, identity.clusterId))
        return this.#resume(identity, marker);
      if (!isOwnCluster && record.storeId !== marker.storeId) throw foreignRecordError(location);
    }
    if (record === undefined) return this.#bootstrap(records, local);
    if (record.state === 'sealed') {
      await this.#finder.dropConnection();
      if (directory === undefined)
        return this.#wait('the cluster has stopped; waiting for a replica to start it');
      await prepareRestore(this.#claimHost, record, { name: this.#finder.names[0], local });
      return this.#attempt();
    }
    const verdict = await this.#apply(record.clusterId);
    if (typeof verdict !== 'string') return this.#follow(verdict, record.storeId);
    return this.#wait(
      `the cluster of epoch ${record.epoch} was not sealed, and does not respond (${verdict}). ${restoreAdvice(location)}`,
    );
  }

  async #readRecord(records: RecordRepository): Promise<ClusterRecord | undefined> {
    const { ports, stop, directory, logger } = this.#init;
    const { connection, isConnected } = this.#finder;
    const nowMs = ports.clock.monotonicMs();
    const read = async (): Promise<ClusterRecord | undefined> => {
      this.#recordReadMs = nowMs;
      const record = await records.read(stop);
      this.#hasReadRecord = true;
      if (directory !== undefined) await records.access.probe(stop);
      return record;
    };
    // A replica that knows the cluster must not depend on the bucket to reach it.
    const knowsCluster =
      connection !== undefined || (this.#hasServed && records.latest !== undefined);
    const inBackground = knowsCluster && (isConnected || !records.access.isHealthy);
    if (inBackground && nowMs - this.#recordReadMs >= (isConnected ? readEveryMs : applyEveryMs))
      read().catch((err: unknown) => logger.debug({ err }, "could not read the cluster's record"));
    const record = inBackground ? records.latest : await read();
    if (record === undefined || this.#continuesWith(record)) return record;
    throw restoredError(`the store in ${records.access.opened.location}`);
  }

  get #hasServed(): boolean {
    return this.#init.history.current !== undefined;
  }

  /** Whether the application may go on with this data. If so, it counts as seen from now on. */
  #continuesWith(next: History): boolean {
    return !this.#hasServed || this.#init.history.advance(next);
  }

  async #bootstrap(
    records: RecordRepository,
    local: LocalState,
  ): Promise<ManagedMember | undefined> {
    const { location } = records.access.opened;
    if (this.#isAdopting(local)) return this.#openConfigured();
    // The bucket names no cluster. Before creating one, ask to join any that is running: its entry in
    // the bucket may have been deleted, or it may be about to start using this bucket.
    const verdict = await this.#apply(undefined);
    if (typeof verdict !== 'string') return this.#follow(verdict, undefined);
    if (this.#init.directory === undefined || this.#hasServed)
      return this.#wait(
        `the bucket ${location} has no cluster; waiting for a replica to start one`,
      );
    if (await this.#finder.reachesMember()) return this.#wait(noVerdict(verdict));
    if (local.marker.storeId !== undefined && local.marker.claimsAfter !== 0) {
      const text = `the data directory was part of a store that the bucket ${location} has no record of: check the bucket and its prefix, or delete the directory to start an empty store`;
      throw new QuorateError('wrong-cluster', text);
    }
    await prepareBootstrap(this.#claimHost, this.#finder.names[0]);
    return this.#attempt();
  }

  async #bootstrapOnRequest(): Promise<ManagedMember | undefined> {
    const { ports, directory, logger } = this.#init;
    await this.#finder.dropConnection();
    await directory!.discard(undefined);
    await foundEmptyCluster(ports, this.#finder.names[0]);
    await directory!.mark({});
    logger.info({}, 'started a new cluster, as requested');
    return this.#attempt();
  }

  /** Whether `peers` or `join` name a cluster that may not have switched to `cluster` yet. */
  #isAdopting({ hasData }: LocalState): boolean {
    const { options, directory } = this.#init;
    const isConfigured = configuredEndpoints(options).length > 0;
    return isConfigured && directory !== undefined && !hasData && !this.#hasServed;
  }

  /**
   * Resolves to the coordinator's verdict, or to the reason why there is none.
   * @param recorded the cluster that the bucket names, if any
   */
  async #apply(recorded: number | undefined): Promise<Verdict | string> {
    const known = (this.#init.history.current ?? this.#finder.connection)?.clusterId ?? 0;
    const verdict = await this.#finder.apply(recorded ?? known);
    if (this.#init.stop.aborted) throw this.#init.stop.reason;
    if (!(verdict instanceof QuorateError)) return verdict;
    const isMisconfigured = ['wrong-secret', 'version-mismatch'].includes(verdict.code);
    if (isMisconfigured && !this.#hasServed) throw verdict;
    return verdict.message;
  }

  /** Joins if the coordinator has admitted this replica, and otherwise works as a client. */
  async #follow(verdict: Verdict, storeId: string | undefined): Promise<ManagedMember | undefined> {
    const { directory, settings, onConnection } = this.#init;
    const { admittedAs: name, pending, clusterId } = verdict;
    this.#clusterId = clusterId;
    await directory?.clearBootstrapRequest();
    this.#isReady ||= settings.isClient
      ? verdict.lacksBackup !== true
      : name === undefined && pending === undefined;
    onConnection?.(this.#finder.connection, this.#isReady);
    if (name === undefined) {
      if (!this.#isReady && !this.#hasServed)
        return this.#wait(`this replica is not ready: ${pending}`);
      this.#notices.reset();
      return undefined;
    }
    const joining = new CancelController();
    this.#finder.holdReservation(name, joining);
    try {
      // Deleting the old files is safe: the cluster has a leader, so it has every committed write.
      await directory!.discard(storeId);
      await directory!.mark({ storeId });
      const member = await this.#open(name, clusterId, joining);
      return this.#manage(member, { storeId, hasClaimed: false });
    } finally {
      joining.fire(undefined);
    }
  }

  async #resume(identity: Identity, { storeId, lacksBackup }: Marker): Promise<ManagedMember> {
    if (!this.#continuesWith({ clusterId: identity.clusterId })) throw restoredError();
    await this.#init.directory!.clearBootstrapRequest();
    await this.#finder.resolve();
    const member = await this.#open(identity.name, identity.clusterId);
    return this.#manage(member, { storeId, lacksBackup, hasClaimed: false });
  }

  async #openConfigured(): Promise<ManagedMember> {
    await this.#finder.dropConnection();
    await this.#init.directory!.discard(undefined);
    await this.#init.directory!.mark({});
    const member = await this.#open(this.#finder.names[0], undefined);
    return this.#manage(member, { storeId: undefined, hasClaimed: false });
  }

  /**
   * Opens the member, and only then starts the new epoch in the bucket's record, so that a failure
   * to listen leaves the record unchanged.
   */
  async #claim(
    { name, clusterId }: Identity,
    { lacksBackup }: Marker,
    claim: Claim,
    before: ClusterRecord | undefined,
  ): Promise<ManagedMember | undefined> {
    const { storeId } = claim;
    await this.#finder.dropConnection();
    const member = await this.#open(name, clusterId);
    try {
      const own = { id: member.id, name, address: member.advertise };
      this.#isClaimInDoubt = true;
      const hasWon = await claimEpoch(this.#claimHost, claim, [own]);
      this.#isClaimInDoubt = false;
      if (hasWon) {
        await this.#init.directory!.mark({ storeId, lacksBackup });
        const record = this.#init.records!.latest!;
        if (!this.#continuesWith(record)) throw restoredError();
        member.logger.info({ epoch: record.epoch }, 'started an epoch of the store');
        const claimed = before?.state === 'sealed' ? before : undefined;
        return this.#manage(member, { storeId, lacksBackup, hasClaimed: true, claimed });
      }
    } catch (error) {
      await member.close();
      throw error;
    }
    await member.close();
    return this.#attempt();
  }

  /**
   * @param clusterId undefined to bootstrap or join as `peers` and `join` say
   * @param joining ends an attempt to join
   */
  async #open(
    name: string,
    clusterId: number | undefined,
    joining?: CancelSignal,
  ): Promise<Member> {
    const { ports, options, settings, access, tuning, stop, logger } = this.#init;
    const { cluster: _, ...plain } = options;
    const finder = this.#finder;
    const opening = new AbortController();
    const unlisten = whenFired([stop, joining], () => opening.abort());
    // To join, use the coordinator's list: the record may list dead hosts, each costing a timeout.
    const endpoints = () => (joining?.aborted === false ? finder.reported : finder.endpoints);
    const addresses = () => endpoints().flatMap((each) => (each.name === name ? [] : each.address));
    const where = listening(options, settings, ports.streams, finder.endpoints);
    try {
      const member = await openMemberOn(
        ports,
        { ...plain, ...access, ...where, name, logger, signal: opening.signal },
        { ...tuning, isManaged: true, ...(clusterId && { seeds: { clusterId, addresses } }) },
      );
      await member.joined.catch(async (error: unknown) => {
        await member.closed;
        throw error;
      });
      if (!opening.signal.aborted) return member;
      throw await member.closed;
    } catch (cause) {
      if (!opening.signal.aborted) throw cause;
      const text = 'the cluster did not let this replica join in time';
      throw new QuorateError('timeout', text, { cause });
    } finally {
      unlisten();
    }
  }

  #manage(
    member: Member,
    origin: Pick<ManagerInit, 'storeId' | 'lacksBackup' | 'hasClaimed' | 'claimed'>,
  ): ManagedMember {
    const { ports, settings, records, onConnection } = this.#init;
    const directory = this.#init.directory!;
    const mustStay = onConnection === undefined;
    const manager = new Manager({
      ports,
      member,
      settings,
      directory,
      records,
      mustStay,
      onRecord: (record) => this.#continuesWith(record),
      ...origin,
    });
    this.#notices.reset();
    this.#unopened = noDirectory;
    this.#clusterId = member.engine.clusterId;
    // Keep the client connection's addresses current: the application uses it until the member
    // catches up.
    member.onMembership(() =>
      this.#finder.connection?.use(
        member.engine.cluster.members.filter(({ id }) => id !== member.id),
      ),
    );
    const stopped = new CancelController();
    manager.onStop(() => stopped.fire(undefined));
    void this.#keepResolving(stopped);
    member.addCleanup(async () => {
      if (member.wasRemoved) await directory.mark({ storeId: manager.storeId, isObsolete: true });
    });
    return { member, manager };
  }

  /** Members find each other through DNS after all their addresses have changed. */
  async #keepResolving(stopped: CancelSignal): Promise<void> {
    while (this.#init.settings.dns !== undefined && !stopped.aborted) {
      await this.#finder.resolve();
      await sleep(this.#init.ports.clock, 2 * applyEveryMs, [stopped]);
    }
  }

  #wait(reason: string): undefined {
    this.#notices.waiting(reason);
    return undefined;
  }

  get #claimHost(): ClaimHost {
    const { ports, directory, records, settings, stop } = this.#init;
    return { ports, directory: directory!, records: records!, keys: settings.keys, stop };
  }
}

function noVerdict(reason: string): string {
  return `a cluster exists, but has no quorum (${reason}). Start its other members, on their volumes`;
}

/** Errors that another attempt can get past. */
function isTransient(error: unknown): boolean {
  if (!(error instanceof QuorateError)) return false;
  const isRace = ['name-taken', 'removed-member'].includes(error.code);
  return isRace || (error.retryable && !/^(disk|directory|address)-/.test(error.code));
}
