/**
 * One replica of a self-managing cluster. It finds the cluster, and then resumes its member, joins,
 * stays a client, or starts an epoch. After its member is removed, it does so again.
 *
 * It starts an empty cluster only by creating the record or on an operator's request, and restores
 * the backup only if the record is `sealed`: after a clean shutdown, a restore or an automatic
 * recovery. start-plan.ts decides, and member-opener.ts opens the member.
 */

import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { isTooOld, lowLevelError } from '../../base/minimum-level.ts';
import type { Tuning } from '../../member/startup-options.ts';
import { sleep } from '../../ports/sleep.ts';
import type { Verdict } from '../messages.ts';
import type { ClusterSettings } from '../options.ts';
import { type ClusterRecord, isRunning, type RecordRepository } from '../record/record.ts';
import { type FollowerInit, RecordFollower } from '../record/record-follower.ts';
import { foreignRecordError } from '../record/record-keeper.ts';
import { AutoRecovery } from '../recovery/auto-recovery.ts';
import { applyEveryMs } from '../roles/applicants.ts';
import { Admission } from '../startup/admission.ts';
import { missingBucketError } from '../startup/bucket-check.ts';
import {
  type ClaimHost,
  foundEmptyCluster,
  prepareBootstrap,
  prepareRestore,
} from '../startup/claim.ts';
import { SealedWatch } from '../startup/sealed-watch.ts';
import {
  divergedError,
  isTransient,
  noCluster,
  noVerdict,
  unrecordedError,
  waitReason,
} from '../startup/start-errors.ts';
import { directoryState, mayHoldVote, nextStart } from '../startup/start-plan.ts';
import { levelState } from '../upgrade/level-check.ts';
import { configuredEndpoints } from './addresses.ts';
import { type LocalState, noDirectory } from './directory.ts';
import { Finder } from './finder.ts';
import { Isolation } from './isolation.ts';
import { type ManagedMember, MemberOpener } from './member-opener.ts';
import { downAdvice, messageOf, Notices, notLeftWarning } from './notices.ts';
import { StepAside } from './step-aside.ts';

export interface ReplicaInit extends FollowerInit {
  readonly tuning: Tuning;
}

export class ClusterReplica {
  readonly aside: StepAside;
  readonly #init: ReplicaInit;
  readonly #finder: Finder;
  readonly #notices: Notices;
  readonly #isolation: Isolation;
  readonly #follower: RecordFollower;
  readonly #sealed: SealedWatch;
  readonly #admission: Admission;
  readonly #opener: MemberOpener;
  readonly #closed = new CancelController();
  #hasBootstrapRequest = false;
  /** The directory's contents at the last attempt to start, if any; reset once its member is running. */
  #unopened: LocalState | undefined;
  /** Whether what the latest attempt waits for is about to happen. */
  #isHurried = false;

  constructor(init: ReplicaInit) {
    this.#init = init;
    this.aside = new StepAside(init);
    this.#finder = new Finder(init, () => ({
      isFit: this.#admission.isProven && this.aside.mayJoin,
      abandons: this.aside.abandons,
    }));
    this.#isolation = new Isolation(init.ports.clock);
    this.#notices = new Notices(init.ports.clock, init.logger, 2_000);
    this.#admission = new Admission(init, this.#finder);
    this.#follower = new RecordFollower(init, this.#finder);
    this.#sealed = new SealedWatch(init);
    this.#opener = new MemberOpener({
      ...init,
      finder: this.#finder,
      follower: this.#follower,
      admission: this.#admission,
      aside: this.aside,
    });
    init.life.onOpen(() => {
      this.#admission.waive();
      this.#opener.pinHistory();
    });
    const { ports, logger, access, records, directory, settings } = init;
    if (records === undefined || directory === undefined) return;
    directory.onSetAside = (path) =>
      logger.warn({ path }, `moved the replaced member, which may have lost writes, to ${path}`);
    void new AutoRecovery({
      ...{ ports: { ...ports, logger }, logger, access, records, stop: this.#closed },
      keys: settings.keys,
      recovers: settings.recovers,
      checkDisk: () => this.aside.checkDisk(),
      hasQuorum: () =>
        init.stop.aborted || (this.#opener.running?.hasQuorum ?? this.#finder.isConnected),
    }).run();
  }

  get settings(): ClusterSettings {
    return this.#init.settings;
  }

  /**
   * Resolves once this replica runs a member. Until then it is a client, or waits.
   * @throws QuorateError `cluster-restored`, `wrong-cluster`, or what keeps it from ever starting
   */
  async nextMember(): Promise<ManagedMember> {
    const { ports, stop, life } = this.#init;
    // The previous member may have failed, and left its vote in the directory.
    this.#unopened = undefined;
    for (;;) {
      let waitMs = applyEveryMs;
      this.#isHurried = false;
      try {
        const managed = await this.#attempt();
        if (managed !== undefined) {
          this.#notices.reset();
          this.#unopened = noDirectory;
          return managed;
        }
        const isStartPending = this.#finder.isConnected && !life.phase.isOpen;
        if (this.#isHurried || isStartPending) waitMs /= 10;
      } catch (error) {
        if (stop.aborted) throw stop.reason;
        if (this.#isFatal(error)) throw error;
        this.#noteFailure(error);
      }
      await sleep(ports.clock, waitMs, [stop]);
      if (stop.aborted) throw stop.reason;
    }
  }

  /** Makes up for the checks of a member that has resumed while no other one responded. */
  async checkResumed({ member, manager }: ManagedMember): Promise<void> {
    const { records, directory } = this.#init;
    if (records === undefined) return;
    await this.#admission.checkData(member);
    if (member.members().length === 1) this.#admission.noteMove(false);
    else if (records.access.isHealthy)
      await this.#admission.checkMember(records.latest, member.name, manager.member.peers);
    if (!this.#admission.hasMoved) await directory!.writeBucket(records.access.opened.location);
  }

  /** Closes the connection as a client, which a member that has caught up no longer needs. */
  releaseConnection(): Promise<void> {
    return this.#finder.releaseConnection();
  }

  /** Call it after the member has closed. */
  async close(): Promise<void> {
    const { directory, logger, options, life } = this.#init;
    life.send('close');
    this.#closed.fire(undefined);
    const { failure } = this.aside;
    if (failure !== undefined || (await this.#mayHoldVote())) {
      const obstacle = failure?.error.message ?? 'it was still starting';
      logger.warn({}, notLeftWarning(obstacle, options.dataDir));
    }
    await this.#finder.close();
    if (directory !== undefined) await this.aside.patiently(directory.close());
  }

  /** A replica that closes early has yet to read its directory. One that it cannot read may be needed. */
  async #mayHoldVote(): Promise<boolean> {
    const { directory, records, logger } = this.#init;
    if (directory === undefined || records === undefined) return false;
    const unreadable = (err: unknown): undefined =>
      void logger.debug({ err }, 'could not read the data directory');
    const local = this.#unopened ?? (await this.aside.read().catch(unreadable));
    const read = { hasRead: this.#follower.hasRead, record: records.latest };
    return local === undefined || mayHoldVote(local, read);
  }

  #isFatal(error: unknown): boolean {
    if (!(error instanceof QuorateError)) return true;
    if (error.code === 'cluster-restored' || error.code === 'wrong-cluster') return true;
    if (this.#follower.hasServed && this.aside.covers(error)) return false;
    const mayPass = this.#finder.isConnected || error.code.startsWith('bucket-') || isTooOld(error);
    return !isTransient(error) && !(this.#follower.hasServed && mayPass);
  }

  #noteFailure(error: unknown): void {
    if (!this.#finder.isConnected || isTransient(error)) return this.#wait(messageOf(error));
    const text = 'this replica could not become a member, and stays a client';
    this.#init.logger.error({ err: error }, text);
    if (this.aside.covers(error)) this.aside.begin(messageOf(error));
    else this.#finder.rest();
  }

  /** Resolves to undefined if the replica has no member yet. */
  async #attempt(): Promise<ManagedMember | undefined> {
    const { directory, records, stop } = this.#init;
    const local = directory === undefined ? noDirectory : await this.aside.read();
    if (local === undefined) return this.#attemptWithoutDisk();
    this.#unopened = local;
    if (stop.aborted) throw stop.reason;
    return records ? this.#attemptWithBucket(records, local) : this.#attemptWithDns(local);
  }

  async #attemptWithDns(local: LocalState): Promise<ManagedMember | undefined> {
    const { directory, settings, options } = this.#init;
    if (local.identity && local.marker.claimsAfter !== undefined) throw missingBucketError();
    if (local.identity && local.marker.storeId !== undefined) {
      await this.#admission.checkRollback(local.identity.clusterId);
      await directory!.mark({});
    }
    if (local.identity !== undefined) return this.#opener.resume(local.identity, {});
    // Act on `quorate bootstrap` only in the second attempt that sees its request file. Each
    // attempt searches DNS, so an existing cluster that was slow to respond gets a second chance.
    const wasRequested = this.#hasBootstrapRequest;
    this.#hasBootstrapRequest = (await directory?.isBootstrapRequested()) === true;
    const verdict = await this.#apply(undefined);
    if (typeof verdict !== 'string') return this.#follow(verdict, undefined);
    if (this.#isAdopting(local)) return this.#opener.openConfigured();
    if (await this.#finder.reachesMember()) return this.#wait(noVerdict(verdict));
    const mayBeFirst = !local.hasData && !this.#follower.hasServed && directory !== undefined;
    if (mayBeFirst && wasRequested && this.#hasBootstrapRequest) return this.#bootstrapOnRequest();
    return this.#wait(noCluster(settings.dns!.host, verdict, mayBeFirst && options.dataDir));
  }

  /** Works as a client while the directory hangs, or holds a member that has failed. */
  async #attemptWithoutDisk(): Promise<undefined> {
    const { records, life, stop, onConnection } = this.#init;
    const { failure } = this.aside;
    let verdict: Verdict | undefined;
    let record: ClusterRecord | undefined;
    try {
      record = records && (await this.#follower.read(records));
      const clusterId = failure?.former?.clusterId ?? record?.clusterId;
      // A later cluster reuses the ids of members, so it must not be asked to remove one.
      const hasEnded = record !== undefined && !isRunning(record, clusterId!);
      if (hasEnded) await this.#finder.dropConnection();
      else {
        if (records !== undefined) await this.#admission.check(record);
        const answer = await this.#apply(clusterId);
        if (typeof answer !== 'string') verdict = answer;
      }
    } finally {
      await this.aside.review(verdict, record);
    }
    if (verdict === undefined || !this.#follower.hasServed)
      return this.#wait(failure?.error.message ?? 'the disk of this replica does not respond');
    this.#opener.use(verdict.clusterId, record);
    onConnection?.(this.#finder.connection);
    if (!stop.aborted) life.send('client-ready');
    return undefined;
  }

  async #attemptWithBucket(
    records: RecordRepository,
    local: LocalState,
  ): Promise<ManagedMember | undefined> {
    const { logger, stop, options } = this.#init;
    const { location } = records.access.opened;
    const directory = directoryState(this.#init.directory && local);
    let record: ClusterRecord | undefined;
    try {
      record = await this.#follower.read(records);
    } catch (err) {
      // Raft alone keeps an existing member safe, so it needs no bucket to restart.
      if (stop.aborted || directory.kind !== 'member' || !isTransient(err)) throw err;
      // Only the record can tell whether another cluster than the one seen so far was restored.
      if (!this.#follower.continuesWith({ clusterId: directory.identity.clusterId })) throw err;
      logger.warn({ err }, "starting without the cluster's record, which cannot be read");
      return this.#opener.resume(directory.identity, local.marker);
    }
    if (record?.state === 'sealed') await this.#finder.dropConnection();
    const action = nextStart({
      directory,
      record,
      ...(await this.#sealed.look(record, directory)),
    });
    switch (action.type) {
      case 'resume':
        this.#admission.noteMove(
          ((await this.#init.directory!.readBucket()) ?? location) !== location,
        );
        await this.#admission.checkMember(record, action.identity.name);
        return this.#opener.resume(action.identity, local.marker);
      case 'claim': {
        await this.#admission.checkKeys(record);
        const claimed = await this.#opener.claim(action, local.marker, record);
        return claimed === 'lost' ? this.#attempt() : claimed;
      }
      case 'discard':
        await this.#init.directory!.discard(record!.storeId);
        return this.#attempt();
      case 'restore':
        await prepareRestore(this.#claimHost, action.record, {
          name: this.#finder.names[0],
          local,
        });
        return this.#attempt();
      case 'bootstrap':
        return this.#bootstrap(records, local);
      case 'wait':
        this.#isHurried = action.on === 'claim';
        return this.#wait(waitReason(action.on, record?.startHoldMs));
      case 'fail':
        throw action.because === 'foreign'
          ? foreignRecordError(location)
          : divergedError(options.dataDir, location);
      case 'apply':
        return this.#applyToRecorded(records, action.record);
    }
  }

  async #applyToRecorded(
    records: RecordRepository,
    record: ClusterRecord,
  ): Promise<ManagedMember | undefined> {
    const { clusterId, epoch, lease } = record;
    await this.#admission.check(record);
    const verdict = await this.#apply(clusterId);
    if (typeof verdict !== 'string') return this.#follow(verdict, record);
    const leaseMs = this.settings.recovers ? lease?.durationMs : undefined;
    const advice = downAdvice(records.access.opened, leaseMs);
    return this.#wait(
      this.#isolation.explain(record, verdict) ??
        `the cluster of epoch ${epoch} was not sealed, and does not respond (${verdict}). ${advice}`,
    );
  }

  async #bootstrap(
    records: RecordRepository,
    local: LocalState,
  ): Promise<ManagedMember | undefined> {
    const { location } = records.access.opened;
    if (this.#isAdopting(local)) return this.#opener.openConfigured();
    // The bucket names no cluster. Before creating one, ask to join any that is running: its entry in
    // the bucket may have been deleted, or it may be about to start using this bucket.
    await this.#admission.check(undefined);
    const verdict = await this.#apply(undefined);
    if (typeof verdict !== 'string') return this.#follow(verdict, undefined);
    if (this.#init.directory === undefined || this.#follower.hasServed)
      return this.#wait(
        `the bucket ${location} has no cluster; waiting for a replica to start one`,
      );
    if (await this.#finder.reachesMember()) return this.#wait(noVerdict(verdict));
    if (local.marker.storeId !== undefined && local.marker.claimsAfter !== 0)
      throw unrecordedError(location);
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
    return isConfigured && directory !== undefined && !hasData && !this.#follower.hasServed;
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
    if (!this.#follower.hasServed) await this.#admission.checkAccess(verdict);
    return verdict.message;
  }

  /** Joins if the coordinator has admitted this replica, and otherwise works as a client. */
  async #follow(
    verdict: Verdict,
    record: ClusterRecord | undefined,
  ): Promise<ManagedMember | undefined> {
    if (!this.#admission.isProven) return this.#wait('no member has checked the bucket yet');
    if (!this.#follower.hasServed) this.#admission.checkVerdict(verdict);
    const level = levelState(verdict);
    if (level === 'held') throw lowLevelError();
    if (level === 'rising') return this.#wait(lowLevelError().message);
    const { directory, settings, onConnection, life, stop } = this.#init;
    const { admittedAs: name, pending, clusterId } = verdict;
    this.#opener.use(clusterId, record);
    if (directory !== undefined) await this.aside.patiently(directory.clearBootstrapRequest());
    const isReady = settings.isClient
      ? verdict.lacksBackup !== true
      : name === undefined && pending === undefined;
    onConnection?.(this.#finder.connection);
    if (name === undefined) await this.aside.check(verdict, record);
    // A deploy to disks that cannot write must not remove every member.
    const needsDisk = this.#follower.hasServed ? name !== undefined : isReady;
    if (needsDisk && !(await this.aside.probe())) return undefined;
    if (isReady && onConnection !== undefined && !stop.aborted) life.send('client-ready');
    if (name !== undefined) return this.#opener.join({ name, clusterId }, record);
    if (!isReady && !this.#follower.hasServed)
      return this.#wait(`this replica is not ready: ${pending}`);
    this.#notices.reset();
    return undefined;
  }

  #wait(reason: string): undefined {
    this.#notices.waiting(reason);
    return undefined;
  }

  get #claimHost(): ClaimHost {
    const { ports, directory, records, settings, stop } = this.#init;
    const { kind } = this.#admission;
    return { ports, directory: directory!, records: records!, keys: settings.keys, stop, kind };
  }
}
