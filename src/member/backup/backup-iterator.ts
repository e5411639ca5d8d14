/**
 * One replica's state at one applied index, read in small steps while commands continue. The machine
 * provides a frozen view, so nothing waits for the backup, however slowly it is read.
 */
import { QuorateError } from '../../base/errors.ts';
import type { BackupGroupHead, ContentKind } from '../../engine/backup/backup-format.ts';
import type { MachineFacts } from '../../engine/group/machine.ts';
import { origin } from '../../engine/group/origin.ts';
import type { Replica } from '../../engine/group/replica.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { GroupLog } from '../../engine/log/group-log.ts';
import { extendedHead, isInitial } from './log-tail.ts';

/** Metadata for machines that provide none. */
export const customMachine: MachineFacts = { kind: 'custom', version: 0, parts: [] };

/** A chunk of a group's contents. */
export interface BackupChunk {
  readonly kind: ContentKind;
  readonly bytes: Uint8Array;
}

export class BackupIterator {
  readonly group: GroupId;
  readonly head: BackupGroupHead;
  /** Set if the entries up to the header's index must follow the state. */
  readonly log: GroupLog | undefined;
  /** Set for a passive replica whose state is in the snapshot file of this index. */
  readonly fileIndex: number | undefined;
  readonly #isEmpty: boolean;
  readonly #engine: Iterator<Uint8Array, void> = [].values();
  readonly #chunks: Iterator<Uint8Array, void> = [].values();
  #engineLeft = true;
  #ended: QuorateError | undefined;
  /** When a chunk was last read from this iterator. */
  usedMs = 0;

  /** Freezes the state as it is now. */
  constructor(name: string, replica: Replica, log: GroupLog, isWholeLog = false) {
    const { id, machine, state, appliedIndex: index, appliedTerm: term } = replica;
    this.group = id;
    if (replica.isPassive) {
      // It has no state, so it is copied like a stopped member: a snapshot, and the log after it.
      const saved = log.ownSnapshot ?? origin;
      const base = { index: saved.index, term: saved.term };
      const end = isWholeLog ? log.last() : { index, term };
      this.head = { name, id, ...end, source: 'directory', base, commit: end.index };
      this.log = log;
      this.fileIndex = base.index > origin.index ? base.index : undefined;
      this.#isEmpty = true;
      return;
    }
    const fields = machine.facts?.() ?? customMachine;
    const hash = machine.hash?.();
    const head: BackupGroupHead = {
      name,
      id,
      index,
      term,
      source: 'machine',
      machine: fields,
      ...(hash === undefined ? {} : { hash }),
    };
    this.log = isWholeLog && log.lastIndex() > index ? log : undefined;
    this.head = this.log === undefined ? head : extendedHead(head, this.log.last());
    this.#isEmpty = this.log !== undefined && isInitial(head);
    this.#engine = state.encode();
    this.#chunks = machine.borrowedSnapshot?.() ?? machine.snapshot();
  }

  /**
   * Returns the next chunk, which may overwrite the previous one, or undefined at the end.
   * @throws QuorateError the reason passed to `end()`, if it was ended early
   */
  next(): BackupChunk | undefined {
    this.check();
    if (this.#isEmpty) return undefined;
    if (this.#engineLeft) {
      const part = this.#engine.next();
      if (part.done !== true) return { kind: 'engine', bytes: part.value };
      this.#engineLeft = false;
    }
    const chunk = this.#chunks.next();
    return chunk.done === true ? undefined : { kind: 'chunk', bytes: chunk.value };
  }

  /** @throws QuorateError the reason passed to `end()` */
  check(): void {
    if (this.#ended !== undefined) throw this.#ended;
  }

  /** Releases the frozen state. */
  end(why = new QuorateError('closing', 'the backup was cancelled')): void {
    if (this.#ended !== undefined) return;
    this.#ended = why;
    this.#chunks.return?.();
  }
}
