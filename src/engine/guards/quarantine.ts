/**
 * Persists the quarantined replicas (hash-checks.ts) across restarts in the file `quarantine`,
 * which is replaced atomically on every change.
 *
 *     magic, 8 bytes · format version (4) · count (4) · for each: group (8), index (8) · CRC32C (4)
 *
 * A start with `repair` resets such a group to empty, bars it from voting (raft/recovering.ts), and
 * fetches a snapshot or the full log from the leader. The record is removed once the replica has
 * caught up, so an earlier crash repeats the repair.
 */
import { crc32c } from '../../base/crc32c.ts';
import { QuorateError } from '../../base/errors.ts';
import { readUint32, readWide, writeUint32, writeWide } from '../../base/fixed-numbers.ts';
import { NO_MEMBER } from '../../raft/entry.ts';
import type { Machine } from '../group/machine.ts';
import type { GroupId } from '../ids.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import { checkFormat } from '../log/format.ts';
import type { MemberLog } from '../log/member-log.ts';

export const quarantinePath = 'quarantine';

const magic = new TextEncoder().encode('QuorQua\n');
const newestFormat = 1;
const headBytes = 16;
const rowBytes = 16;
/** A sanity limit on the file's rows, above the maximum number of groups on a member. */
const rowsMax = 2 ** 17;

/** The contents of the file. */
export type QuarantineRows = ReadonlyMap<GroupId, number>;

export class Quarantine {
  readonly #disk: DiskRequests;
  /** For each group, the index at which its state was found to have diverged. */
  readonly #rows: Map<GroupId, number>;
  /** Groups that were reset for repair since this process started. */
  readonly #repairing = new Set<GroupId>();
  #dirty = false;
  #writing = false;

  constructor(disk: DiskRequests, rows: QuarantineRows) {
    this.#disk = disk;
    this.#rows = new Map(rows);
  }

  /** The index at which the group's divergence was detected, or undefined if there is none. */
  index(group: GroupId): number | undefined {
    return this.#rows.get(group);
  }

  /** Whether the group was reset for repair and has not caught up yet. */
  isRepairing(group: GroupId): boolean {
    return this.#repairing.has(group);
  }

  /**
   * Records a divergence in the background. If the write is lost, the next check detects it again.
   */
  add(group: GroupId, index: number): void {
    if (this.#rows.get(group) === index) return;
    this.#rows.set(group, index);
    this.#changed();
  }

  /** Called when the group is deleted or its replica is repaired. */
  remove(group: GroupId): void {
    this.#repairing.delete(group);
    if (this.#rows.delete(group)) this.#changed();
  }

  /** Retries a failed write. */
  tick(): void {
    if (this.#dirty) this.#write();
  }

  /**
   * Resets a quarantined group, discarding its log, snapshots and machine store. The suspect mark
   * is written before the log, so a crash cannot leave a truncated log that is still trusted.
   * @param removeSnapshots deletes the group's snapshots
   * @param then gets an error if the machine cannot be cleared, in which case it is left unchanged
   */
  startOver(
    { log, group, machine }: { log: MemberLog; group: GroupId; machine: Machine },
    removeSnapshots: (then: (error: QuorateError | null) => void) => void,
    then: (error: QuorateError | null) => void,
  ): void {
    const { kept } = machine;
    if (kept !== undefined && kept.clear === undefined) {
      const message = `group ${group} cannot be repaired: its state machine does not implement kept.clear()`;
      return then(new QuorateError('replica-diverged', message, { details: { group } }));
    }
    this.#repairing.add(group);
    const { term, vote } = log.openGroup(group).hardState;
    log.markSuspect(group);
    log.append({
      group,
      entries: [],
      snapshot: { index: 0, term: 0 },
      hardState: { term, vote: term === 0 ? NO_MEMBER : vote, commit: 0 },
    });
    removeSnapshots((error) => {
      if (error !== null || kept === undefined) then(error);
      else kept.clear!(then);
    });
  }

  #changed(): void {
    this.#dirty = true;
    if (!this.#writing) this.#write();
  }

  #write(): void {
    this.#dirty = false;
    this.#writing = true;
    const content = encode(this.#rows);
    this.#disk.run({ type: 'write-atomically', path: quarantinePath, content }, (error) => {
      this.#writing = false;
      // A disk failure stops the member elsewhere. A full disk may have space later, so retry.
      if (error !== null) this.#dirty = true;
      else if (this.#dirty) this.#write();
    });
  }
}

/** Reads the file, if any. Fails with `quarantine-damaged` or `format-too-new`. */
export function readQuarantine(
  disk: DiskRequests,
  then: (rows: QuarantineRows | QuorateError) => void,
): void {
  const bytesMax = headBytes + rowsMax * rowBytes + 4;
  disk.bytes({ type: 'read-whole', path: quarantinePath, bytesMax }, (bytes) => {
    if (!(bytes instanceof QuorateError)) return then(decode(bytes));
    then(bytes.code === 'file-not-found' ? new Map() : bytes);
  });
}

function encode(rows: QuarantineRows): Uint8Array {
  const bytes = new Uint8Array(headBytes + rows.size * rowBytes + 4);
  bytes.set(magic);
  writeUint32(bytes, 8, newestFormat);
  writeUint32(bytes, 12, rows.size);
  let at = headBytes;
  for (const [group, index] of rows) {
    writeWide(bytes, at, group);
    writeWide(bytes, at + 8, index);
    at += rowBytes;
  }
  writeUint32(bytes, at, crc32c(bytes, 0, at));
  return bytes;
}

function decode(bytes: Uint8Array): QuarantineRows | QuorateError {
  const end = bytes.length - 4;
  const isIntact =
    end >= headBytes &&
    magic.every((byte, at) => bytes[at] === byte) &&
    readUint32(bytes, end) === crc32c(bytes, 0, end) &&
    headBytes + readUint32(bytes, 12) * rowBytes === end;
  if (!isIntact) {
    const message =
      `the file ${quarantinePath}, which lists quarantined groups, is corrupt: remove the ` +
      'member and rejoin it with an empty directory';
    return new QuorateError('quarantine-damaged', message, { details: { path: quarantinePath } });
  }
  try {
    checkFormat(quarantinePath, readUint32(bytes, 8), newestFormat);
  } catch (error) {
    if (error instanceof QuorateError) return error;
    throw error;
  }
  const rows = new Map<GroupId, number>();
  for (let at = headBytes; at < end; at += rowBytes) {
    rows.set(readWide(bytes, at), readWide(bytes, at + 8));
  }
  return rows;
}
