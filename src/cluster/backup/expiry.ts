/** Applies the retention period when the last replica closes, because its run may have been short. */
import { Objects } from '../../member/archive/objects.ts';
import { deleteArchive } from '../../member/archive/read-archive.ts';
import { deleteExpired } from '../../member/archive/retention.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { ClusterSettings } from '../options.ts';
import { withTimeout } from '../pacer.ts';
import type { ClusterRecord, RecordRepository } from '../record/record.ts';

export interface ExpiryInit {
  readonly member: MemberControl;
  readonly records: RecordRepository;
  readonly settings: Pick<ClusterSettings, 'retentionMs'>;
  readonly record: ClusterRecord;
  readonly deadlineMs: number;
}

/** Bounds the delay of `close()`. The next run continues where this one stopped. */
const expiryMsMax = 5_000;

/** Call it after the seal, so that it costs nothing if the process is killed. Never rejects. */
export async function expireBackups(init: ExpiryInit): Promise<void> {
  const { member, record, settings, deadlineMs } = init;
  const { access } = init.records;
  const { clock } = access.ports;
  const timeoutMs = Math.min(expiryMsMax, deadlineMs - member.nowMs());
  await withTimeout(clock, { timeoutMs }, async (signal) => {
    try {
      const current = new Objects(access.archive(record.archive, []), signal);
      await deleteExpired(current, settings.retentionMs, undefined);
      for (const { id, replacedMs } of record.formerArchives) {
        if (clock.wallMs() - replacedMs > settings.retentionMs)
          await deleteArchive(access.archive(id, []), { signal });
      }
    } catch (err) {
      const level = signal.aborted ? 'info' : 'warn';
      member.logger[level]({ err }, 'some expired objects of the backup are left for the next run');
    }
  });
}
