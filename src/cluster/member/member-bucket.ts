/** Ties together what a member does with the bucket: its claim, the record, the backup and the lease. */

import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Archiver } from '../../member/archive/archiver.ts';
import { isRewoundError } from '../../member/archive/local-log.ts';
import type { Ports } from '../../ports/ports.ts';
import { sleep } from '../../ports/sleep.ts';
import { keyIdsOf, sharedKeys } from '../backup/backup-keys.ts';
import { FirstBackup } from '../backup/first-backup.ts';
import { Flusher } from '../backup/flusher.ts';
import { type Grant, renewalsPerLease } from '../lease/lease.ts';
import { LeaseHolder } from '../lease/lease-holder.ts';
import { LeaseShare } from '../lease/lease-share.ts';
import type { CoordinatorRequest } from '../messages.ts';
import type { ClusterSettings } from '../options.ts';
import type { ClusterRecord, RecordRepository } from '../record/record.ts';
import type { Claim } from '../record/record-changes.ts';
import { type KeeperInit, RecordKeeper } from '../record/record-keeper.ts';
import type { ReplicaDirectory } from '../replica/directory.ts';
import { messageOf, Notices, notLeftWarning } from '../replica/notices.ts';
import type { RoleView } from '../roles/role-plan.ts';
import { olderDirectoryError } from '../startup/older-directory.ts';
import { PendingClaim } from '../startup/pending-claim.ts';
import type { MemberControl } from './member-control.ts';

/** How a member came to run. */
export interface MemberOrigin {
  /** Undefined for an existing member that is switching to `cluster`. */
  readonly storeId: string | undefined;
  /** The bucket has no backup of this store at all. */
  readonly lacksBackup?: boolean | undefined;
  /** Set if it must confirm a claim before it serves, with the record that the claim was made on. */
  readonly claimed?: { readonly claim: Claim; readonly before: ClusterRecord } | undefined;
}

export interface MemberBucketInit
  extends MemberOrigin,
    Pick<KeeperInit, 'isBlocked' | 'clockOffsetMs'> {
  readonly ports: Ports;
  readonly member: MemberControl;
  readonly settings: ClusterSettings;
  readonly directory: ReplicaDirectory;
  readonly records: RecordRepository;
  readonly mustStay: boolean;
  /** The key of the backup when this replica started: empty for none, undefined if unknown. */
  readonly backupKey: string | undefined;
  /** Earlier runs have ended before a snapshot was uploaded, so this one does that before it is ready. */
  readonly owesSnapshot: boolean;
  isLeaving(): boolean;
  mayTakeOver(): boolean;
  /** Asks for the next {@link MemberBucket.step} soon. */
  wake(): void;
  longestSessionMs(): Promise<number>;
  requestGrant(sessionTtlMs: number): Promise<Grant | undefined>;
  onRecord(record: ClusterRecord): void;
}

interface Backup {
  readonly id: string;
  readonly keys: readonly string[];
  readonly archiver: Archiver;
  isRunning: boolean;
}

const retryMs = 100;
/** The lease covers a longer TTL only once a session uses it, so that a typo cannot delay a recovery. */
const advanceTtlMsMax = 60_000;
/** Longer than a usual rolling deploy's step. */
const noLeaseMsMax = 30_000;
const notRecovering =
  "`cluster.recover: 'auto'` is not in effect yet: every member must have that option. A dead member counts until `cluster.forgetAfterMs` has passed";
const unconfirmed = 'the store has not been started in the bucket yet';

export class MemberBucket {
  readonly keeper: RecordKeeper;
  readonly firstBackup: FirstBackup;
  readonly lease: LeaseHolder;
  readonly share: LeaseShare;
  readonly flusher: Flusher;
  readonly #init: MemberBucketInit;
  readonly #noLease: Notices;
  readonly #claim: PendingClaim | undefined;
  /** Undefined until they are derived. */
  keyIds: readonly string[] | undefined;
  #backup: Backup | undefined;
  /** The key that a coordinator last uploaded with: empty for none, undefined if unknown. */
  #latestKey: string | undefined;

  constructor(init: MemberBucketInit) {
    const { ports, member, settings, claimed, lacksBackup = false, mustStay } = init;
    const { leaseMs } = settings;
    const sessionTtlMs = Math.min(settings.sessionTtlMs, advanceTtlMsMax);
    this.#init = init;
    this.#latestKey = init.backupKey;
    this.firstBackup = new FirstBackup({
      ...init,
      // A store usually serves as soon as it has confirmed, because a crash before that would strand it.
      hasClaimed: (claimed !== undefined && mustStay) || init.owesSnapshot,
      archiver: () => this.archiver,
      markBackedUp: () => this.#markBackedUp(),
    });
    const keeper = new RecordKeeper({
      ...init,
      lacksBackup: () => lacksBackup && this.firstBackup.isDue,
      isBackedUp: () => this.archiver?.isRestorable === true && member.own.isCaughtUp,
    });
    this.keeper = keeper;
    this.lease = new LeaseHolder({ ...init, keeper, leaseMs, sessionTtlMs });
    const { clock } = ports;
    this.#noLease = new Notices(clock, member.logger, noLeaseMsMax);
    this.share = new LeaseShare({ member, clock, sessionTtlMs, request: init.requestGrant });
    this.flusher = new Flusher(ports, member, () => this.#backup?.archiver);
    const onWon = (record: ClusterRecord) => this.#won(record);
    this.#claim = claimed && new PendingClaim({ ...claimed, member, keeper, lacksBackup, onWon });
    if (claimed === undefined) keeper.start();
    keyIdsOf(init.records.access, member.clusterId, settings.keys).then(
      (ids) => {
        this.keyIds = ids;
        init.wake();
      },
      (cause: unknown) =>
        member.stop(
          new QuorateError('member-failed', 'could not derive the encryption keys', { cause }),
        ),
    );
    whenFired([member.stopped], () => this.#backup?.archiver.stop());
  }

  /** Whether the record names this member's cluster, as far as its own claim is concerned. */
  get isConfirmed(): boolean {
    return (this.#claim?.state ?? 'won') === 'won';
  }

  /** Whether the member has yet to confirm its claim on a sealed backup. */
  get claimsBackup(): boolean {
    return !this.isConfirmed && this.#init.claimed!.before.state === 'sealed';
  }

  /** How long another replica has waited for the claim. */
  get awaitedMs(): number {
    const nowMs = this.#init.member.nowMs();
    return nowMs - (this.#claim?.awaitedSinceMs ?? nowMs);
  }

  /** Undefined unless this member uploads the backup. */
  get archiver(): Archiver | undefined {
    return this.#backup?.isRunning ? this.#backup.archiver : undefined;
  }

  /** Empty without encryption. Undefined unless this member uploads the backup. */
  get uploadKeyId(): string | undefined {
    if (!this.#backup?.isRunning) return undefined;
    const [key] = this.#backup.keys;
    return key === undefined ? '' : this.keyIds?.[this.#init.settings.keys.indexOf(key)];
  }

  /** Adopts the coordinator's {@link uploadKeyId}. */
  followKey(id: string | undefined): void {
    if (id === undefined || this.keyIds === undefined) return;
    const key = id === '' ? '' : this.#init.settings.keys[this.keyIds.indexOf(id)];
    if (key === this.#latestKey) return;
    this.#latestKey = key;
    this.#init.wake();
  }

  /** The longest pause between steps that renews the lease in time. */
  get stepMsMax(): number {
    const { member, settings } = this.#init;
    const isLeased = member.system.roles?.isLeased === true;
    return isLeased ? settings.leaseMs / (2 * renewalsPerLease) : Number.POSITIVE_INFINITY;
  }

  /** Why the member must not serve now; undefined if it may. */
  obstacle(sessionTtlMs?: number): string | undefined {
    if (!this.isConfirmed) return unconfirmed;
    // Until then, it may not know that it needs the lease.
    if (!this.#init.member.own.hasCaughtUp) return 'this member has not caught up';
    return this.share.obstacle(sessionTtlMs);
  }

  /** @param view undefined unless this member is the coordinator */
  step(view: RoleView | undefined): void {
    if (view !== undefined) this.#coordinate(view);
    const { settings, records, member } = this.#init;
    if (isRewoundError(this.archiver?.failure))
      return member.stop(olderDirectoryError(records.access.opened));
    const id =
      this.keeper.record?.archive ?? (this.#backsUpEarly ? this.#claim!.archive : undefined);
    const shared = this.#sharedKeys(view);
    if (view !== undefined && shared !== undefined) this.#latestKey = shared[0] ?? '';
    // A member that has just joined changes nothing until it has reported its keys.
    const keys = shared ?? this.#backup?.keys;
    if (id !== this.#backup?.id || keys?.[0] !== this.#backup?.keys[0]) {
      this.#backup?.archiver.stop();
      this.#backup = undefined;
      if (id === undefined || keys === undefined) return;
      const { retentionMs, backupEveryMs: intervalMs } = settings;
      const archive = records.access.archive(id, keys);
      const former = () =>
        (this.keeper.record?.formerArchives ?? []).map((each) =>
          records.access.archive(each.id, settings.keys),
        );
      const archiver = member.archiver({ archive, retentionMs, intervalMs, former });
      this.#backup = { id, keys, archiver, isRunning: false };
    }
    const backup = this.#backup;
    const runs = view !== undefined && (shared !== undefined || backup?.isRunning === true);
    if (backup === undefined || backup.isRunning === runs) return;
    backup.isRunning = runs;
    if (runs) backup.archiver.start();
    else backup.archiver.stop();
  }

  #coordinate(view: RoleView): void {
    const { member, settings } = this.#init;
    const { record, members } = view;
    this.lease.step(view);
    // The record can be relayed, but the backup cannot.
    const heir = members.find(({ id }) => id === this.keeper.betterPlaced);
    if (heir?.isVoter && heir.state === 'ready') member.handLeadershipTo(heir.id);
    if (settings.recovers && record !== undefined && record.lease === undefined)
      this.#noLease.waiting(notRecovering);
    else this.#noLease.reset();
  }

  /** Only the coordinator knows the members' keys. Another member continues with the key that it chose. */
  #sharedKeys(view: RoleView | undefined): readonly string[] | undefined {
    const { settings } = this.#init;
    const found = this.#latestKey;
    const { keys } = settings;
    if (this.keyIds === undefined) return undefined;
    if (view !== undefined) return sharedKeys({ keys, ids: this.keyIds, found }, view);
    if (found === '') return [];
    return found ? [found, ...keys] : keys;
  }

  /** Uploads the first backup if that need not wait for the claim. Returns why it is not done yet. */
  async backUpEarly(): Promise<string | undefined> {
    return this.isConfirmed || this.#backsUpEarly ? this.firstBackup.complete() : undefined;
  }

  /** Confirms the member's claim, if it has one. @throws why that is not done yet */
  async confirm(view: RoleView | undefined): Promise<void> {
    if (this.isConfirmed) return;
    if (view === undefined || this.#init.isLeaving()) throw new Error(unconfirmed);
    await this.#claim!.confirm(view, this.lease);
    this.share.wake();
    this.#init.wake();
  }

  /** What another replica's request must wait for, if anything. */
  delayFor(request: CoordinatorRequest): { reason: string; barsEntry: boolean } | undefined {
    if (!this.isConfirmed) {
      if (request.type === 'ask') this.#claim!.awaitedSinceMs ??= this.#init.member.nowMs();
      return { reason: unconfirmed, barsEntry: true };
    }
    const { firstBackup } = this;
    if (!firstBackup.isDue) return undefined;
    if (this.#init.mustStay) firstBackup.uploadFor(request);
    return { reason: 'the first backup is not complete', barsEntry: firstBackup.barsEntry };
  }

  /** Gives up an unconfirmed claim. Resolves to whether the member has a cluster to leave. */
  async settleClaim(deadlineMs: number, dataDir: string): Promise<boolean> {
    const { ports, member, claimed } = this.#init;
    let obstacle = 'it was still starting';
    while (!this.isConfirmed && !member.stopped.aborted) {
      try {
        await this.#claim!.withdraw();
        if (claimed!.before.state === 'sealed' || this.isConfirmed) return this.isConfirmed;
        break;
      } catch (error) {
        obstacle = `it was still starting (${messageOf(error)})`;
        if (member.nowMs() >= deadlineMs) break;
        await sleep(ports.clock, retryMs, [member.stopped]);
      }
    }
    if (!this.isConfirmed) member.logger.warn({}, notLeftWarning(obstacle, dataDir));
    return this.isConfirmed;
  }

  get #backsUpEarly(): boolean {
    return !this.isConfirmed && this.#claim!.archive !== this.#init.claimed!.before.archive;
  }

  async #won(record: ClusterRecord): Promise<void> {
    const { member, directory, records, onRecord } = this.#init;
    await directory.mark({ storeId: record.storeId, lacksBackup: this.firstBackup.barsEntry });
    onRecord(record);
    this.keeper.start();
    member.logger.info({ epoch: record.epoch }, 'started an epoch of the store');
    if (record.epoch > 1) return;
    const text = `founded a new, empty store, because the bucket ${records.access.opened.location} had none`;
    member.logger.warn({}, text);
  }

  async #markBackedUp(): Promise<void> {
    const { member, directory, isLeaving } = this.#init;
    const storeId = this.keeper.record?.storeId ?? this.keeper.storeId;
    // Claiming, leaving and stopping write the directory's state file too, which must not be undone.
    if (this.isConfirmed && !isLeaving() && !member.stopped.aborted)
      await directory.mark({ storeId });
  }
}
