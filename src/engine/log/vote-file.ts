/**
 * Holds the votes in memory and persists them.
 *
 * A new version of the vote file is synced first, then the log batch that depends on it, which
 * records the version number. A vote is sent only when both are durable. If that version's slot in
 * the file is lost later, the log reveals that, and the member refuses to start rather than vote
 * twice from the older slot. A version that no batch refers to was never acted on, whether or not
 * it is torn.
 */
import { assert } from '../../base/assert.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { HardState } from '../../raft/entry.ts';
import type { GroupId } from '../ids.ts';
import type { DiskRequests } from './disk-requests.ts';
import type { Identity } from './identity.ts';
import {
  encodeVotes,
  slotBytes,
  slotOf,
  type VoteRow,
  type VoteTable,
  votePath,
} from './vote-format.ts';

export class VoteFile {
  readonly #disk: DiskRequests;
  readonly #identity: Identity;
  readonly #rows: Map<GroupId, VoteRow>;
  /**
   * Groups that are not in the table may also have lost data, and must not vote until they catch
   * up.
   */
  readonly unknownSuspect: boolean;
  /** The newest version that is durable. */
  sequence: number;
  /** Whether the rows differ from what is durable. */
  dirty = false;

  constructor(disk: DiskRequests, identity: Identity, table: Omit<VoteTable, 'logSyncedThrough'>) {
    this.#disk = disk;
    this.#identity = identity;
    this.#rows = new Map(table.rows);
    this.unknownSuspect = table.unknownSuspect;
    this.sequence = table.sequence;
  }

  row(group: GroupId): VoteRow | undefined {
    return this.#rows.get(group);
  }

  /** Records a group's term and vote for the next version, if they changed. */
  set(group: GroupId, { term, vote }: Pick<HardState, 'term' | 'vote'>): void {
    const row = this.#rows.get(group);
    if (row?.term === term && row.vote === vote) return;
    assert(
      row === undefined || term >= row.term,
      () => `group ${group}: the term must not decrease`,
    );
    const marks = row ?? { suspect: this.unknownSuspect, voteLost: this.unknownSuspect };
    this.#put(group, { ...marks, term, vote });
  }

  /** Part of the group's log is lost, so it must neither vote nor count towards a quorum. */
  markSuspect(group: GroupId): void {
    const row = this.#rows.get(group) ?? { term: 0, vote: 0, voteLost: this.unknownSuspect };
    this.#put(group, { ...row, suspect: true });
  }

  /** The group has caught up, so it may vote and count towards a quorum again. */
  clearSuspect(group: GroupId): void {
    const { term, vote } = this.#rows.get(group) ?? { term: 0, vote: 0 };
    this.#put(group, { term, vote, suspect: false, voteLost: false });
  }

  remove(group: GroupId): void {
    if (this.#rows.delete(group)) this.dirty = true;
  }

  /** Writes and syncs the next version. Only one write may be in flight. */
  write(logSyncedThrough: number, then: (error: QuorateError | null) => void): void {
    const { unknownSuspect } = this;
    const sequence = this.sequence + 1;
    const rows = this.#rows;
    const table = { sequence, logSyncedThrough, unknownSuspect, rows };
    const buffers = [encodeVotes(table, this.#identity)];
    assert(buffers[0]!.length <= slotBytes, 'the votes do not fit into their slot');
    this.dirty = false;
    const position = slotOf(sequence) * slotBytes;
    this.#disk.run({ type: 'write', path: votePath, position, buffers, sync: true }, (error) => {
      if (error === null) this.sequence = sequence;
      then(error);
    });
  }

  #put(group: GroupId, row: VoteRow): void {
    this.#rows.set(group, row);
    this.dirty = true;
  }
}
