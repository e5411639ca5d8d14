/**
 * Recovers a writable log from the directory, or fails with the file and offset of the corruption.
 *
 * 1. Batches are accepted while each is intact and has the next number.
 * 2. The remainder is scanned for intact headers. If none shows that the missing batch was synced,
 *    it is an unacknowledged torn write. It is durably zeroed before any new write.
 * 3. If a later batch, seal or vote slot shows that it was synced, acknowledged data is lost:
 *    `log-damaged`. The same for votes that a batch depends on is `vote-damaged`.
 * 4. A last batch that is not proven durable is rewritten, because after a failed sync the page
 *    cache may differ from the disk. The votes are rewritten too, followed by a batch that proves
 *    all of this durable, before the log is returned.
 *
 * **Repair** requires peers that have the lost data. The log is truncated at the corruption, and
 * every group becomes suspect: it neither votes nor counts towards a quorum until it has caught up.
 * That mark is persisted with the votes before truncation.
 */
import { QuorateError } from '../../base/errors.ts';
import { batchBytes } from './batch-format.ts';
import { corruptLogError, corruptVoteError } from './corruption-errors.ts';
import type { DiskTask } from './disk-operation.ts';
import type { DiskRequests } from './disk-requests.ts';
import { type FoundFile, type FoundLog, findLog } from './found-log.ts';
import type { Identity } from './identity.ts';
import { LogHost } from './log-host.ts';
import { MemberLog } from './member-log.ts';
import { mergedVotes } from './merged-votes.ts';
import { RecoveredGroups } from './recovered-groups.ts';
import { carryOut, planCut, planStartOver } from './repair.ts';
import {
  blockBytes,
  logDirectory,
  segmentHeaderBytes,
  segmentPath,
  segmentSeed,
} from './segment-format.ts';
import { type Chain, type ScanEnd, scanSegment } from './segment-scan.ts';
import type { ChainStart } from './segments.ts';
import type { LogSettings } from './settings.ts';
import { VoteFile } from './vote-file.ts';
import { zeroTasks } from './zeros.ts';

/** What was found and done when the log was opened. */
export interface RecoveryReport {
  readonly segments: number;
  readonly batches: number;
  readonly entries: number;
  readonly bytes: number;
  /** Where a torn batch was truncated, if any. */
  readonly cut: { readonly path: string; readonly offset: number } | undefined;
  /** The corruption that was repaired, if any. Without `repair`, recovery fails instead. */
  readonly damage: QuorateError | undefined;
}

export interface RecoveredLog {
  readonly log: MemberLog;
  readonly report: RecoveryReport;
}

export type RecoveryAnswer = (result: RecoveredLog | QuorateError) => void;

/** Recovers the log of the directory that `identity` belongs to. */
export function recoverLog(
  disk: DiskRequests,
  parts: { readonly identity: Identity; readonly settings: LogSettings },
  answer: RecoveryAnswer,
): void {
  findLog(disk, parts, (found) => {
    if (found instanceof QuorateError) answer(found);
    else new Recovery(disk, parts, found, answer).scan(0);
  });
}

/** The location where the sequence of intact, consecutive batches ends. */
interface End extends ScanEnd {
  readonly file: FoundFile;
}

/** The flags to set on every group in the vote table. */
interface VoteMarks {
  readonly suspect: boolean;
  readonly voteLost: boolean;
  /**
   * Whether groups that are missing from the table must also not vote until they have caught up.
   */
  readonly unknown: boolean;
}

class Recovery {
  readonly #disk: DiskRequests;
  readonly #identity: Identity;
  readonly #settings: LogSettings;
  readonly #found: FoundLog;
  readonly #answer: RecoveryAnswer;
  readonly #host: LogHost;
  readonly #groups: RecoveredGroups;
  readonly #chain: Chain;
  /** Where the sequence of intact batches ends, and the scan result of the following segment. */
  #end: End | undefined;
  #behind: End | undefined;
  #cut: RecoveryReport['cut'];
  #damage: QuorateError | undefined;

  constructor(
    disk: DiskRequests,
    parts: { readonly identity: Identity; readonly settings: LogSettings },
    found: FoundLog,
    answer: RecoveryAnswer,
  ) {
    this.#disk = disk;
    this.#identity = parts.identity;
    this.#settings = parts.settings;
    this.#found = found;
    this.#answer = answer;
    this.#host = new LogHost(disk, parts.settings);
    this.#groups = new RecoveredGroups(this.#host);
    this.#chain = {
      next: found.files[0]?.header?.firstNumber || undefined,
      last: undefined,
      oldestSegment: 0,
      syncedThrough: found.votes?.logSyncedThrough ?? 0,
      voteSequence: 0,
      batches: 0,
      bytes: 0,
    };
  }

  /** Scans segment `at` and all later ones. */
  scan(at: number): void {
    const file = this.#found.files[at];
    if (file === undefined) return this.#decide();
    const { sequence, sizeBytes, path } = file;
    const seed = segmentSeed(this.#identity, sequence);
    this.#groups.beginSegment({ sequence, sizeBytes, lastOf: new Map() });
    const state = { chain: this.#chain, groups: this.#groups };
    scanSegment(this.#disk, { path, sizeBytes, seed }, state, (end) => {
      if (end instanceof QuorateError) {
        if (end.code !== 'log-damaged') return this.#answer(end);
        // Batches with valid checksums are inconsistent, so no later data can be trusted.
        return this.#reject(end, undefined);
      }
      if (this.#end === undefined || end.batches > 0) {
        this.#end = { ...end, file };
        this.#behind = undefined;
      } else {
        this.#behind ??= { ...end, file };
      }
      this.scan(at + 1);
    });
  }

  #decide(): void {
    const { files } = this.#found;
    const chain = this.#chain;
    const end = this.#end;
    const first = files[0];
    if (first === undefined || end === undefined) {
      return this.#reject(corruptLogError(logDirectory, 0, 'no log segment was found'), undefined);
    }
    if (chain.next === undefined) {
      const before = segmentPath(first.sequence - 1);
      if (this.#found.leftovers.some((path) => path.endsWith('.log'))) {
        return this.#reject(corruptLogError(before, 0, 'the segment is missing'), undefined);
      }
      const what = 'its first batch, which holds the log checkpoint, is incomplete';
      return this.#reject(corruptLogError(first.path, segmentHeaderBytes, what), undefined);
    }
    if (chain.batches > 0 && chain.oldestSegment < first.sequence) {
      const missing = segmentPath(chain.oldestSegment);
      return this.#reject(corruptLogError(missing, 0, 'the segment is missing'), undefined);
    }
    if (chain.syncedThrough >= chain.next) {
      const what = `batch ${chain.next} was synced but is no longer intact`;
      const { file, position } = this.#missingAt(end);
      return this.#reject(corruptLogError(file.path, position, what), end);
    }
    const wrong = files.find((file, at) => file.wrong !== undefined && !this.#isUnused(at));
    if (wrong !== undefined) {
      return this.#reject(corruptLogError(wrong.path, wrong.wrong!.offset, wrong.wrong!.what), end);
    }
    const lacking = this.#groups.finish();
    if (lacking.length > 0) {
      const what = `earlier entries of group ${lacking[0]!.id} are missing`;
      return this.#reject(corruptLogError(first.path, segmentHeaderBytes, what), end);
    }
    this.#repairTail(end);
  }

  /** Whether this is the empty segment after the last used one, whose defects do not matter. */
  #isUnused(at: number): boolean {
    return this.#behind?.file === this.#found.files[at] && !this.#behind!.anything;
  }

  /** The expected location of the missing batch. */
  #missingAt(end: End): End {
    const behind = this.#behind;
    if (behind === undefined) return end;
    if (behind.head?.number === this.#chain.next) return behind;
    return !end.dirty && behind.dirty && behind.anything ? behind : end;
  }

  /** No acknowledged data is missing: zeroes any torn batch, and rewrites the last intact one. */
  #repairTail(end: End): void {
    const tasks: DiskTask[] = [];
    const behind = this.#behind;
    if (end.dirty) this.#zero(end, tasks);
    if (behind !== undefined && behind.head?.number === this.#chain.next) this.#zero(behind, tasks);
    const { files, leftovers } = this.#found;
    const next = files.find(({ sequence }) => sequence === end.file.sequence + 1);
    const unused = files.filter(({ sequence }) => sequence > end.file.sequence);
    const usable = next !== undefined && next.wrong === undefined && unused.length === 1;
    const useless = usable ? [] : unused.map(({ path }) => path);
    for (const path of [...useless.reverse(), ...leftovers]) tasks.push({ type: 'remove', path });
    tasks.push({ type: 'sync-directory', path: logDirectory });
    this.#rewriteLast(() => {
      this.#disk.inOrder(tasks, (error) => {
        if (error !== null) return this.#answer(error);
        this.#open(end, usable ? next.fullBytes : 0);
      });
    });
  }

  /** Zeroes a torn batch, up to the length in its header. */
  #zero({ file, position, head }: End, tasks: DiskTask[]): void {
    if (head !== undefined) this.#cut = { path: file.path, offset: position };
    const reach = head === undefined ? blockBytes : batchBytes(head);
    tasks.push(...zeroTasks(file.path, position, Math.min(position + reach, file.sizeBytes)));
  }

  #rewriteLast(then: () => void): void {
    const { last, next, syncedThrough } = this.#chain;
    if (last === undefined || syncedThrough >= next! - 1) return then();
    const { path, position, bytes: lengthBytes } = last;
    this.#disk.bytes({ type: 'read', path, position, lengthBytes }, (bytes) => {
      if (bytes instanceof QuorateError) return this.#answer(bytes);
      const write = { type: 'write' as const, path, position, buffers: [bytes], sync: true };
      this.#disk.run(write, (error) => {
        if (error === null) then();
        else this.#answer(error);
      });
    });
  }

  #open(end: End, nextBytes: number): void {
    const { votes: table, spares } = this.#found;
    if (table === undefined || table.sequence < this.#chain.voteSequence) {
      const what =
        table === undefined
          ? 'neither of its two slots is intact'
          : `version ${this.#chain.voteSequence} was synced, but only version ${table.sequence} is intact`;
      if (!this.#settings.repair) return this.#answer(corruptVoteError(what));
      // Repair needs no more than this: the log is intact, and also records every vote that was
      // sent.
      this.#damage = corruptVoteError(what);
    }
    const live = this.#groups.segments.filter(({ sequence }) => sequence <= end.file.sequence);
    const { position } = end;
    const votes = this.#votes({ suspect: false, voteLost: false, unknown: false });
    this.#start(votes, { live, position, nextBytes, spares: [...spares] });
  }

  #votes(marks: VoteMarks): VoteFile {
    const { votes: table } = this.#found;
    const sequence = Math.max(table?.sequence ?? 0, this.#chain.voteSequence);
    // A group may have voted without ever writing to the log.
    for (const id of table?.rows.keys() ?? []) this.#groups.open(id);
    const rows = mergedVotes(table, this.#groups.groups, marks);
    const unknownSuspect = marks.unknown || (table?.unknownSuspect ?? false);
    return new VoteFile(this.#disk, this.#identity, { sequence, unknownSuspect, rows });
  }

  #start(votes: VoteFile, chain: ChainStart): void {
    const { batches, bytes, next } = this.#chain;
    const log = new MemberLog(this.#disk, this.#settings, {
      identity: this.#identity,
      chain,
      votes,
      host: this.#host,
      groups: this.#groups.groups,
      lastNumber: next! - 1,
    });
    const report: RecoveryReport = {
      segments: chain.live.length,
      batches,
      entries: this.#groups.entriesRead,
      bytes,
      cut: this.#cut,
      damage: this.#damage,
    };
    log.start((error) => this.#answer(error ?? { log, report }));
  }

  /**
   * Fails, or repairs the log if `repair` is set. `end` is where it can be truncated, if anywhere.
   */
  #reject(error: QuorateError, end: End | undefined): void {
    if (!this.#settings.repair || error.code !== 'log-damaged') return this.#answer(error);
    this.#damage = error;
    const { votes: table } = this.#found;
    const chain = this.#chain;
    this.#groups.finish();
    // Continue from the highest batch number seen, so that no stale batch can match again.
    const newest = Math.max(chain.syncedThrough, (chain.next ?? 1) - 1);
    const lastNumber = end === undefined ? newest : chain.next! - 1;
    const parts = { identity: this.#identity, settings: this.#settings };
    if (end === undefined) this.#groups.startOver();
    const plan =
      end === undefined
        ? planStartOver(parts, this.#found, lastNumber + 1)
        : planCut(this.#identity, this.#found, end, this.#groups.segments);
    // The batch that refers to the newest vote version may be in the lost part of the log.
    const voteLost =
      table === undefined || table.sequence < chain.voteSequence || !this.#found.votesIntact;
    const unknown = voteLost || end === undefined;
    const votes = this.#votes({ suspect: true, voteLost, unknown });
    chain.next = lastNumber + 1;
    carryOut(this.#disk, plan, { file: votes, lastNumber }, (failed) => {
      if (failed !== null) this.#answer(failed);
      else this.#start(votes, plan.chain);
    });
  }
}
