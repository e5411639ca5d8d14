/**
 * Checks that a member sends no acknowledgement or vote before the fsync that makes it durable.
 * Every message is checked, so the bug is found even if no crash exposes it. A ledger per process
 * parses the writes to the log and the vote file, and counts a write as durable once a sync that
 * started after it has completed. It never relies on the member's own bookkeeping.
 */

import { readUint32, readWide } from '../../base/fixed-numbers.ts';
import type { BatchHead } from '../../engine/log/batch-format.ts';
import { readTable, type TableVisitor } from '../../engine/log/batch-format.ts';
import type { Done } from '../../ports/callbacks.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';
import type { Message } from '../../raft/message.ts';
import type { Findings } from './findings.ts';

/** Offsets of the fields that are needed here; see `batch-format.ts` and `vote-format.ts`. */
const batch = { magic: 0x31425121, kindAt: 56, tableBytesAt: 48, tableAt: 64 } as const;
const batchKind: BatchHead['kind'] = 'batch';
const kindNumbers: readonly BatchHead['kind'][] = ['batch', 'seal'];
const votes = { magic: 0x65746f56, countAt: 32, rowsAt: 40, rowBytes: 25 } as const;

/** A group's durable state. */
interface Durable {
  lastIndex: number;
  /** The term of the last entry. */
  lastTerm: number;
  term: number;
  vote: number;
}

/** What one process has made durable. */
export class DurableLedger {
  readonly #groups = new Map<number, Durable>();
  /** The group whose entries are being read. */
  #currentGroup: Durable = { lastIndex: 0, lastTerm: 0, term: 0, vote: 0 };

  /** Sets a group's state when it opens. Recovery has synced everything that it found. */
  begin(group: number, found: Omit<Durable, 'lastTerm'>): void {
    const known = this.#group(group);
    known.lastIndex = Math.max(known.lastIndex, found.lastIndex);
    if (found.term > known.term) Object.assign(known, { term: found.term, vote: found.vote });
  }

  /** The last entry of a group's log that is durable. */
  lastIndex(group: number): number {
    return this.#group(group).lastIndex;
  }

  /** Returns why a message must not be sent yet, if so. */
  tooEarly(group: number, message: Message): string | undefined {
    const { lastIndex, lastTerm, term, vote } = this.#group(group);
    if (message.type === 'append-reply' && !message.rejected && message.index > lastIndex) {
      // A later leader has since replaced the acknowledged entry, so it was never committed.
      if (lastTerm > message.term) return undefined;
      return `acknowledged entry ${message.index}, but the durable log ends at ${lastIndex}`;
    }
    if (message.type !== 'vote-reply' || !message.granted) return undefined;
    // A vote for a later term may have been persisted since.
    const isDurable = term > message.term || (term === message.term && vote === message.to);
    if (isDurable) return undefined;
    return `voted for ${message.to} in term ${message.term}, but the durable vote is for ${vote} in term ${term}`;
  }

  /** Wraps a disk to track what becomes durable. */
  watch(disk: Disk): Disk {
    return {
      makeDirectory: (path, done) => disk.makeDirectory(path, done),
      list: (path, callback) => disk.list(path, callback),
      stat: (path, callback) => disk.stat(path, callback),
      open: (path, mode, callback) => {
        const isLog = /(^|\/)log\/[^/]*\.log$/.test(path);
        const isVotes = /(^|\/)vote$/.test(path);
        if (!isLog && !isVotes) return disk.open(path, mode, callback);
        disk.open(path, mode, (file) => {
          callback(file instanceof Error ? file : this.#watchFile(file, isVotes));
        });
      },
      readWhole: (path, bytesMax, callback) => disk.readWhole(path, bytesMax, callback),
      writeAtomically: (path, content, done) =>
        disk.writeAtomically(path, content, (error) => {
          if (error === null && /(^|\/)vote$/.test(path)) this.#readVotes(content);
          done(error);
        }),
      rename: (from, to, done) => disk.rename(from, to, done),
      remove: (path, done) => disk.remove(path, done),
      syncDirectory: (path, done) => disk.syncDirectory(path, done),
      space: (callback) => disk.space(callback),
      lock: (path, callback) => disk.lock(path, callback),
    };
  }

  #watchFile(file: DiskFile, isVotes: boolean): DiskFile {
    /** The buffers that were written but not yet synced. */
    let written: Uint8Array[] = [];
    const markDurable = (bytes: Uint8Array): void =>
      isVotes ? this.#readVotes(bytes) : this.#readBatch(bytes);
    return {
      path: file.path,
      write: (buffers, position, done) => {
        const header = headerOf(buffers).slice();
        file.write(buffers, position, (error) => {
          if (error === null) written.push(header);
          done(error);
        });
      },
      writeAndSync: (buffers, position, done) => {
        // The buffers do not change until completion, so they can be read then.
        file.writeAndSync(buffers, position, (error) => {
          if (error === null) markDurable(headerOf(buffers));
          done(error);
        });
      },
      sync: (done: Done) => {
        const covered = written;
        written = [];
        file.sync((error) => {
          if (error === null) covered.forEach(markDurable);
          done(error);
        });
      },
      preallocate: (sizeBytes, done) => file.preallocate(sizeBytes, done),
      read: (into, position, callback) => file.read(into, position, callback),
      truncate: (sizeBytes, done) => file.truncate(sizeBytes, done),
      size: (callback) => file.size(callback),
      close: (done) => file.close(done),
    };
  }

  #readBatch(bytes: Uint8Array): void {
    if (bytes.length < batch.tableAt || readUint32(bytes, 0) !== batch.magic) return;
    if (kindNumbers[readUint32(bytes, batch.kindAt)] !== batchKind) return;
    const tableEnd = batch.tableAt + readUint32(bytes, batch.tableBytesAt);
    readTable(bytes.subarray(batch.tableAt, tableEnd), this.#visitor);
  }

  readonly #visitor: TableVisitor = {
    entries: (group, firstIndex, count) => {
      this.#currentGroup = this.#group(group);
      this.#currentGroup.lastIndex = firstIndex + count - 1;
    },
    entry: ({ term }) => {
      this.#currentGroup.lastTerm = term;
    },
    state: () => {},
    base: () => {},
    reset: (group, { index, term }) => {
      Object.assign(this.#group(group), { lastIndex: index, lastTerm: term });
    },
    checkpoint: () => {},
    removed: (group) => {
      this.#groups.delete(group);
    },
  };

  #readVotes(bytes: Uint8Array): void {
    if (bytes.length < votes.rowsAt || readUint32(bytes, 0) !== votes.magic) return;
    const count = readUint32(bytes, votes.countAt);
    for (let row = 0; row < count; row++) {
      const at = votes.rowsAt + row * votes.rowBytes;
      const known = this.#group(readWide(bytes, at));
      known.term = readWide(bytes, at + 8);
      known.vote = readWide(bytes, at + 16);
    }
  }

  #group(group: number): Durable {
    return this.#groups.getOrInsertComputed(group, () => ({
      lastIndex: 0,
      lastTerm: 0,
      term: 0,
      vote: 0,
    }));
  }
}

/** Checks an outgoing message against the ledger. */
export function checkDurable(
  findings: Findings,
  ledger: DurableLedger,
  outgoing: { readonly name: string; readonly group: number; readonly message: Message },
): void {
  const { name, group, message } = outgoing;
  const violation = ledger.tooEarly(group, message);
  if (violation === undefined) return;
  findings.report('not-durable', `${name}, group ${group}, term ${message.term}: ${violation}`);
}

/** Returns the votes, or a batch's header and table without the entry data. */
function headerOf(buffers: readonly Uint8Array[]): Uint8Array {
  const [first] = buffers;
  if (first === undefined) return new Uint8Array(0);
  const isBatch = first.length >= batch.tableAt && readUint32(first, 0) === batch.magic;
  const total = buffers.reduce((sum, { length }) => sum + length, 0);
  const wanted = isBatch ? batch.tableAt + readUint32(first, batch.tableBytesAt) : total;
  if (wanted <= first.length) return first.subarray(0, wanted);
  const header = new Uint8Array(Math.min(wanted, total));
  let at = 0;
  for (const buffer of buffers) {
    if (at >= header.length) break;
    header.set(buffer.subarray(0, header.length - at), at);
    at += buffer.length;
  }
  return header;
}
