/**
 * What a replica proves before it first uses the cluster. One that would stall the backup or split the
 * store never becomes ready, so the platform stops its deploy while the old replicas still serve.
 */

import type { QuorateError } from '../../base/errors.ts';
import type { SegmentHead } from '../../member/archive/segment.ts';
import type { Member } from '../../member/member.ts';
import { checkKeys } from '../backup/backup-keys.ts';
import type { Verdict } from '../messages.ts';
import type { ClusterRecord, Endpoint } from '../record/record.ts';
import type { Finder, FinderInit } from '../replica/finder.ts';
import { checkRollback, checkSameBucket, missingBucketError } from './bucket-check.ts';
import { checkKind, type Kind } from './kind-check.ts';
import { stopIfOlder } from './older-directory.ts';
import { isTransient } from './start-errors.ts';
import { checkTls, wasDropped } from './tls-check.ts';

export class Admission {
  /** The key that the backup was written with: empty for none, and undefined if that is unknown. */
  backupKey: string | undefined;
  readonly #init: FinderInit;
  readonly #finder: Finder;
  #isProven: boolean;
  #hasMoved = false;
  #areKeysChecked = false;
  #isOverdue = false;
  /** The end of the backup when the keys were checked. */
  #head: SegmentHead | undefined;

  constructor(init: FinderInit, finder: Finder) {
    this.#init = init;
    this.#finder = finder;
    this.#isProven = init.records === undefined;
  }

  get isProven(): boolean {
    return this.#isProven;
  }

  /** The member has resumed with another bucket location, which no other member has confirmed. */
  get hasMoved(): boolean {
    return this.#hasMoved;
  }

  noteMove(hasMoved: boolean): void {
    this.#hasMoved = hasMoved;
  }

  /** A replica that has served needs no proof, even if nobody was there to check it. */
  waive(): void {
    this.#isProven = true;
  }

  /** @throws QuorateError `wrong-secret`, or the bucket's error */
  async checkKeys(record: ClusterRecord | undefined): Promise<void> {
    const { records, settings, stop } = this.#init;
    if (this.#areKeysChecked || record === undefined || settings.isClient) return;
    const onHead = (head: SegmentHead): void => {
      this.#head = head;
    };
    const found = await checkKeys(records!.access, record, { keys: settings.keys, stop, onHead });
    this.backupKey = found?.key;
    this.#isOverdue = found?.isOverdue === true;
    this.#areKeysChecked = true;
  }

  /** Call it once the member has caught up. @throws QuorateError `wrong-cluster` if the backup has more */
  async checkData(member: Member): Promise<void> {
    if (this.#head !== undefined) await stopIfOlder(member, this.#init.records!.access, this.#head);
  }

  /** Whether the backup's snapshot was overdue when the keys were checked. True at most once. */
  takeOverdue(): boolean {
    const isOverdue = this.#isOverdue;
    this.#isOverdue = false;
    return isOverdue;
  }

  get kind(): Kind {
    return this.#init.onConnection === undefined ? 'machines' : 'store';
  }

  /** @throws QuorateError `wrong-cluster` for a cluster of the other kind, or as {@link checkNoBucket} */
  checkVerdict(verdict: Verdict): void {
    checkKind(this.kind, verdict.kind);
    this.checkNoBucket(verdict);
  }

  /**
   * Checks a replica that may join without a bucket. As the coordinator, it would end the backup.
   * @throws QuorateError `invalid-config` unless a deploy is still adding the bucket
   */
  checkNoBucket({ status }: Verdict): void {
    const { records, settings } = this.#init;
    if (records === undefined && !settings.isClient && status?.backupAgeMs !== undefined)
      throw missingBucketError();
  }

  /** Like {@link checkNoBucket}, for a directory's member that has used one. */
  async checkRollback(clusterId: number): Promise<void> {
    const { ports, logger, access, stop } = this.#init;
    await this.#finder.resolve();
    const { endpoints } = this.#finder;
    await checkRollback({ ports: { ...ports, logger }, access, stop, endpoints }, clusterId);
  }

  /** @throws QuorateError `wrong-secret`, `version-mismatch` or `tls-failed` if that is why `failure` occurred */
  async checkAccess(failure: QuorateError): Promise<void> {
    const { ports, logger, access } = this.#init;
    const { connection, endpoints } = this.#finder;
    if (failure.code === 'wrong-secret' || failure.code === 'version-mismatch') throw failure;
    if (failure.code !== 'tls-failed' && !(access.tls && wasDropped(failure.cause))) return;
    if (await this.#finder.reachesMember()) return;
    await checkTls({ ports: { ...ports, logger }, access }, connection!.clusterId, endpoints);
  }

  /** Like {@link check}, for a directory's member. Raft alone keeps that safe, so it needs no bucket. */
  async checkMember(
    record: ClusterRecord | undefined,
    name: string,
    peers: readonly Endpoint[] = [],
  ): Promise<void> {
    const { logger, stop } = this.#init;
    await this.check(record, name, peers).catch((err: unknown) => {
      if (stop.aborted || !isTransient(err)) throw err;
      logger.warn({ err }, 'starting without having checked the bucket and the encryption keys');
    });
  }

  /**
   * Checks the keys, and the bucket if a member responds.
   * @param own the name of this replica's member, which must not be the one to respond
   * @throws QuorateError `wrong-cluster`, `wrong-secret`, or the bucket's error
   */
  async check(
    record: ClusterRecord | undefined,
    own?: string,
    peers: readonly Endpoint[] = [],
  ): Promise<void> {
    const { ports, logger, access, records, settings, stop } = this.#init;
    const finder = this.#finder;
    if (this.#isProven && !this.#hasMoved) return;
    await finder.resolve();
    const endpoints =
      peers.length > 0 ? peers : finder.endpoints.filter(({ name }) => name !== own);
    const check = {
      ports: { ...ports, logger },
      access,
      records: records!,
      record,
      endpoints,
      isRunning: finder.isConnected || peers.length > 0,
      mayOnlyRead: settings.isClient,
      stop,
    };
    const [isSame] = await Promise.all([checkSameBucket(check), this.checkKeys(record)]);
    this.#isProven ||= isSame;
    if (isSame) this.#hasMoved = false;
  }
}
