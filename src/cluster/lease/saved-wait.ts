/**
 * How long a replica has waited for a lease to end, kept in its directory: a liveness probe may restart
 * it more often than a lease lasts. Losing the file only makes the wait longer.
 */
import { parseJson } from '../../base/json.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Logger } from '../../ports/logger.ts';
import { settled, unlessMissing } from '../../ports/settled.ts';
import type { ClusterRecord } from '../record/record.ts';

const fileBytesMax = 4096;

/** Equal for two records only if no cluster can have renewed its lease between them. */
function keyOf({ storeId, epoch, clusterId, archive, revision, lease }: ClusterRecord): string {
  return [storeId, epoch, clusterId, archive, revision, lease?.renewals].join(' ');
}

export class SavedWait {
  readonly #disk: Disk;
  readonly #logger: Logger;
  readonly #path: string;
  #hasWarned = false;

  constructor(disk: Disk, logger: Logger, name: 'lease-watch' | 'start-hold') {
    this.#disk = disk;
    this.#logger = logger;
    this.#path = `cluster/${name}.json`;
  }

  /** The time that was saved for this record, or 0. Never rejects. */
  async load(record: ClusterRecord): Promise<number> {
    try {
      const bytes = await unlessMissing<Uint8Array>((done) =>
        this.#disk.readWhole(this.#path, fileBytesMax, done),
      );
      const { key, waitedMs } = Object(bytes && parseJson(new TextDecoder().decode(bytes)));
      return key === keyOf(record) && Number.isSafeInteger(waitedMs) ? Math.max(0, waitedMs) : 0;
    } catch (error) {
      this.#warn(error);
      return 0;
    }
  }

  /** Calls must not overlap. Never rejects. */
  async save(record: ClusterRecord, waitedMs: number): Promise<void> {
    const bytes = encodeJson({ key: keyOf(record), waitedMs: Math.floor(waitedMs) });
    await settled<null>((done) => this.#disk.writeAtomically(this.#path, bytes, done)).catch(
      (error: unknown) => this.#warn(error),
    );
  }

  /** Works on a full disk too. Never rejects. */
  async clear(): Promise<void> {
    await unlessMissing<null>((done) => this.#disk.remove(this.#path, done)).catch(
      (error: unknown) => this.#warn(error),
    );
  }

  #warn(err: unknown): void {
    const text = `cannot use ${this.#path}, so the wait for the lease begins again with each start`;
    this.#logger[this.#hasWarned ? 'debug' : 'warn']({ err }, text);
    this.#hasWarned = true;
  }
}
