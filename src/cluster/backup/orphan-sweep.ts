/**
 * Deletes expired archives that no record names. They remain of interrupted restores, of replicas that
 * lost the race to found or recover the store, and of a record that was deleted.
 */
import { partsPrefix } from '../../member/archive/archive.ts';
import { Objects } from '../../member/archive/objects.ts';
import { deleteArchive } from '../../member/archive/read-archive.ts';
import { readHead } from '../../member/archive/stream-import.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { ClusterSettings } from '../options.ts';
import type { ClusterRecord, RecordRepository } from '../record/record.ts';
import {
  type ArchiveSummary,
  type CatalogHost,
  comparePositions,
  summarize,
  unreadable,
  unrecordedIds,
} from './archive-catalog.ts';

interface SweepInit {
  readonly member: Pick<MemberControl, 'stopped' | 'logger'>;
  readonly records: RecordRepository;
  readonly settings: Pick<ClusterSettings, 'keys' | 'retentionMs'>;
}

const sweepEveryMs = 6 * 3_600_000;
/** A restore that is still uploading has no record either. */
const ageMsMin = 86_400_000;
/** Leaves folders alone that an operator has named. */
const generatedId = /^([0-9a-f]{16}|\d+-[0-9a-f]+|copy-.+-[0-9a-f]{16})$/;

export class OrphanSweep {
  readonly #init: SweepInit;
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor(init: SweepInit) {
    this.#init = init;
  }

  /** Sweeps if that is due. Call it only while the current backup is restorable. Never rejects. */
  async run(record: ClusterRecord): Promise<void> {
    const { member, records, settings } = this.#init;
    const { clock } = records.access.ports;
    if (clock.monotonicMs() < this.#dueMs) return;
    this.#dueMs = clock.monotonicMs() + sweepEveryMs;
    const host = { records, keys: settings.keys, stop: member.stopped };
    const cutoffMs = clock.wallMs() - Math.max(ageMsMin, settings.retentionMs);
    try {
      for (const id of await unrecordedIds(host, record)) {
        if (generatedId.test(id) && (await spareSinceMs(host, record, id)) < cutoffMs)
          await deleteArchive(records.access.archive(id, []), { signal: host.stop });
      }
    } catch (err) {
      if (!host.stop.aborted)
        member.logger.info(
          { err },
          'could not check the bucket for abandoned backups; retrying later',
        );
    }
  }
}

/** When the archive was last written. Infinite unless it is known to have nothing newer than the backup. */
async function spareSinceMs(host: CatalogHost, record: ClusterRecord, id: string): Promise<number> {
  const isOlder = async (ends: ArchiveSummary['ends']): Promise<boolean> => {
    const current = await summarize(host, record.archive);
    return current !== undefined && comparePositions(current, { ends }) > 0;
  };
  const found = await summarize(host, id);
  if (found !== undefined) return (await isOlder(found.ends)) ? found.lastMs : Infinity;
  // Its first upload was interrupted, or it has lost its manifests, which can be put back.
  const objects = new Objects(host.records.access.archive(id, host.keys), host.stop);
  const head = await readHead(objects).catch(unreadable);
  if (head === undefined || (head.snapshot !== '' && !(await isOlder(head.tracks))))
    return Infinity;
  const [part] = (await objects.page(partsPrefix, partsPrefix, 1)).keys;
  // A part's key has the time at which its upload began.
  return Math.max(head.completeMs, Number(part?.split('-')[1] ?? Infinity));
}
