/** Resources shared by all groups of a log: the entry cache, disk reads and notifications. */
import type { QuorateError } from '../../base/errors.ts';
import type { Entry } from '../../raft/entry.ts';
import type { DiskRequests } from './disk-requests.ts';
import { EntryCache } from './entry-metadata.ts';
import type { GroupHost, GroupLog } from './group-log.ts';
import { ReadBack } from './read-back.ts';
import type { LogSettings } from './settings.ts';

export class LogHost implements GroupHost {
  readonly cache: EntryCache;
  readonly #readBack: ReadBack;
  /** Groups whose requested entries have been read from disk. */
  readonly fetched: Set<GroupLog>;
  /** Groups whose compaction point has moved since it was last written to the log. */
  readonly rebased = new Set<GroupLog>();
  /** The first error, which stopped the log. */
  fault: QuorateError | undefined;

  constructor(disk: DiskRequests, settings: LogSettings) {
    this.cache = new EntryCache(settings.cacheBytesMax);
    this.#readBack = new ReadBack(disk, settings.readBackBytesMax, (error) => this.fail(error));
    this.fetched = this.#readBack.fetched;
  }

  readBack(group: GroupLog, from: number, borrows: boolean): readonly Entry[] | undefined {
    return this.#readBack.find(group, from, borrows);
  }

  beginMove(group: GroupLog): void {
    this.#readBack.beginMove(group);
  }

  endMoves(): void {
    this.#readBack.endMoves();
  }

  changed(group: GroupLog): void {
    this.rebased.add(group);
  }

  fail(error: QuorateError): void {
    this.fault ??= error;
  }
}
