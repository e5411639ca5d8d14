/**
 * Ends a cluster without loss, so that it can start again from the bucket. The order matters:
 * 1. The only voter stops appending, and applies what it has. Nothing more can be acknowledged.
 * 2. It uploads the tail, and marks its directory, so that a restart must claim a new epoch.
 * 3. It stops serving, reads included.
 * 4. It seals the record. From then on, another replica may restore the backup.
 */

import { assert } from '../../base/assert.ts';
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { windowedReleases } from '../../base/features.ts';
import type { Ports } from '../../ports/ports.ts';
import { sleep } from '../../ports/sleep.ts';
import type { MemberControl } from '../member/member-control.ts';
import { withTimeout } from '../pacer.ts';
import type { ClusterRecord, RecordChange, RecordRepository, Seal } from '../record/record.ts';
import { sealed } from '../record/record-changes.ts';
import { fieldsOf, marksOf } from '../record/upgrade-marks.ts';
import type { ReplicaDirectory } from '../replica/directory.ts';
import { messageOf } from '../replica/notices.ts';
import { type ExpiryInit, expireBackups } from './expiry.ts';

export interface SealInit extends ExpiryInit {
  readonly ports: Ports;
  readonly member: MemberControl;
  readonly dataDir: string;
  readonly records: RecordRepository;
  readonly record: ClusterRecord;
  readonly directory: ReplicaDirectory;
  readonly deadlineMs: number;
  /** Whether the application uses the member directly. */
  readonly mustStay?: boolean;
  /** Whether the store will still lack its first backup, because `upload` uploads nothing. */
  readonly lacksBackup: boolean;
}

const retryMs = 100;
/**
 * The first attempt's timeout, which doubles on each retry. The bucket's default timeout could use
 * up all the time that is left for the shutdown.
 */
const firstAttemptMs = 3_000;

/**
 * Finishes the backup and marks the directory (steps 1 and 2 above). The record is sealed in the
 * member's cleanup, after it has stopped. Never rejects.
 * @param upload completes the backup, and resolves to what the record should say about it
 */
export async function prepareSeal(
  init: SealInit,
  upload: (signal: CancelSignal) => Promise<Seal | undefined>,
): Promise<void> {
  const { ports, member, directory, record, deadlineMs, lacksBackup } = init;
  const limits = { timeoutMs: deadlineMs - member.nowMs(), parent: member.stopped };
  try {
    const backup = await withTimeout(ports.clock, limits, async (signal) => {
      while (!member.freezeWrites()) {
        await sleep(ports.clock, 1, [signal]);
        if (signal.aborted) throw signal.reason;
      }
      return upload(signal);
    });
    const { storeId, epoch, archive } = record;
    await directory.markSealed({ storeId, claimsAfter: epoch, archive, lacksBackup });
    let isSealed = false;
    const done = (): void => {
      isSealed = backup !== undefined;
    };
    member.afterStop(() => seal(init, backup).then(done, (error) => reportUnsealed(init, error)));
    member.afterStop(async () => (isSealed ? expireBackups(init) : undefined), { isLast: true });
  } catch (error) {
    reportUnsealed(init, error);
  }
}

async function seal(init: SealInit, backup: Seal | undefined): Promise<void> {
  const { ports, member, records, record: own, deadlineMs } = init;
  assert(member.stopped.aborted, 'the record is sealed while its member may still serve');
  // An older store fails while its claim is provisional, and its clients must be able to read the
  // record. An older `openMember()` confirms its claim before it opens any group.
  const ended = windowedReleases
    .filter((release) => member.knows(release))
    .map((release) => ({ release, barsOlder: init.mustStay }));
  const marked = (found: ClusterRecord): ClusterRecord => {
    const others = marksOf(found).filter((mark) =>
      ended.every(({ release }) => release !== mark.release),
    );
    return { ...found, isUpgraded: true, ...fieldsOf([...ended, ...others]) };
  };
  const change: RecordChange = (found) => sealed(found && marked(found), own, backup);
  const timeoutMs = deadlineMs - member.nowMs();
  const record = await withTimeout(ports.clock, { timeoutMs }, async (signal) => {
    for (let attemptMs = firstAttemptMs; ; attemptMs *= 2) {
      try {
        const limits = { timeoutMs: attemptMs, parent: signal };
        return await withTimeout(ports.clock, limits, (attempt) => records.update(change, attempt));
      } catch (error) {
        await sleep(ports.clock, retryMs, [signal]);
        if (signal.aborted) throw error;
      }
    }
  });
  // A later epoch also counts as success: our write may have succeeded without a response, and the
  // next replica may already have restarted the store from the backup.
  const isSealed =
    record?.storeId === own.storeId &&
    record.restores === own.restores &&
    (record.state === 'sealed' || record.epoch > own.epoch);
  if (!isSealed) throw new Error('the record was changed by someone else');
  member.logger.info({ epoch: own.epoch }, 'sealed the backup; the next replica will restore it');
}

export function reportUnsealed(
  { member, dataDir }: Pick<SealInit, 'member' | 'dataDir'>,
  error: unknown,
): void {
  const text = `could not seal the backup: ${messageOf(error)}. The newest writes may be only in ${dataDir}: keep that directory, and start the next replica with it`;
  member.logger.error({ err: error }, text);
}
