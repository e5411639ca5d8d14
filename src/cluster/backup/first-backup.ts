/**
 * The first backup of an epoch (cluster generation). No replica is ready before it is complete,
 * because a restore needs a backup to keep fencing tokens growing.
 */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import type { Archiver } from '../../member/archive/archiver.ts';
import type { Ports } from '../../ports/ports.ts';
import { NO_MEMBER } from '../../raft/entry.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { CoordinatorRequest } from '../messages.ts';
import type { ClusterSettings } from '../options.ts';
import { withTimeout } from '../pacer.ts';
import { messageOf } from '../replica/notices.ts';

export interface FirstBackupInit {
  readonly ports: Ports;
  readonly member: MemberControl;
  readonly settings: ClusterSettings;
  readonly hasClaimed: boolean;
  readonly lacksBackup?: boolean | undefined;
  /** Undefined unless this member uploads the backup. */
  archiver(): Archiver | undefined;
  /** Records in the directory that the store has a backup. */
  markBackedUp(): Promise<void>;
}

export class FirstBackup {
  readonly #init: FirstBackupInit;
  /**
   * `missing` while the store has no backup at all. `due` while it has none since the cluster last
   * claimed the bucket, which begins an epoch, or while its snapshot is overdue.
   */
  #state: 'missing' | 'due' | 'complete';
  #isUploadingForOthers = false;
  /** The upload that `complete` waits for. It outlives a call, because it may take longer. */
  #upload: Promise<void> | undefined;

  constructor(init: FirstBackupInit) {
    this.#init = init;
    this.#state = init.lacksBackup ? 'missing' : init.hasClaimed ? 'due' : 'complete';
  }

  get isDue(): boolean {
    return this.#state !== 'complete';
  }

  /**
   * Whether other replicas must not join yet. One of them could become the coordinator, and would
   * not know that it has to wait for the first backup.
   */
  get barsEntry(): boolean {
    return this.#state === 'missing';
  }

  /** Uploads the backup, and returns why that is not done yet, if so. */
  async complete(): Promise<string | undefined> {
    if (!this.isDue) return undefined;
    const { member, lacksBackup, markBackedUp } = this.#init;
    const { leader } = member;
    // If another member has become the coordinator, it uploads the backup instead.
    if (leader === NO_MEMBER || leader === member.id) {
      const obstacle = await this.#awaitUpload();
      if (obstacle !== undefined) return obstacle;
    }
    if (lacksBackup) await markBackedUp();
    this.#state = 'complete';
    return undefined;
  }

  /**
   * Uploads the first backup when another replica is waiting for it. Normally `ready()` uploads it,
   * but an `openMember` application may call that late or never. A replica that asks to join has
   * not opened its groups yet, so an upload for it lets it in but leaves the backup due.
   */
  uploadFor({ type }: CoordinatorRequest): void {
    const isWaiting = type === 'ask' || (type === 'apply' && this.barsEntry);
    if (!isWaiting || this.#isUploadingForOthers) return;
    this.#isUploadingForOthers = true;
    void (type === 'ask' ? this.complete() : this.#flush())
      .catch((err: unknown) => this.#init.member.logger.debug({ err }, 'the first backup failed'))
      .finally(() => {
        this.#isUploadingForOthers = false;
      });
  }

  /** Waits a limited time for the upload, and returns why it is not done yet, if so. */
  async #awaitUpload(): Promise<string | undefined> {
    const { ports, settings, member } = this.#init;
    const archiver = this.#init.archiver();
    if (archiver === undefined) return 'the first backup has not started';
    this.#upload ??= this.#flush().catch((error: unknown) => {
      this.#upload = undefined;
      throw error;
    });
    const upload = this.#upload;
    const wait = (signal: CancelSignal) =>
      new Promise<void>((resolve, reject) => {
        upload.then(resolve, reject);
        whenFired([signal], () => reject(archiver.failure ?? new Error('it is still uploading')));
      });
    try {
      await withTimeout(
        ports.clock,
        { timeoutMs: settings.failAfterMs, parent: member.stopped },
        wait,
      );
      return undefined;
    } catch (error) {
      return `the first backup is not complete (${messageOf(error)})`;
    }
  }

  async #flush(): Promise<void> {
    const archiver = this.#init.archiver();
    if (archiver === undefined) return;
    await archiver.flush(this.#init.member.stopped);
    await archiver.catchUp();
    if (this.#state === 'missing') this.#state = 'due';
  }
}
