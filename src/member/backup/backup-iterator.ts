/**
 * One replica's state at one applied index, read in small steps while commands continue. The machine
 * provides a frozen view, so nothing waits for the backup, however slowly it is read.
 */
import { QuorateError } from '../../base/errors.ts';
import type { BackupGroupHead, ContentKind } from '../../engine/backup/backup-format.ts';
import type { MachineFacts } from '../../engine/group/machine.ts';
import type { Replica } from '../../engine/group/replica.ts';
import type { GroupId } from '../../engine/ids.ts';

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
  readonly #engine: Iterator<Uint8Array, void>;
  readonly #chunks: Iterator<Uint8Array, void>;
  #engineLeft = true;
  #ended: QuorateError | undefined;
  /** When a chunk was last read from this iterator. */
  usedMs = 0;

  /** Freezes the state as it is now. */
  constructor(name: string, replica: Replica) {
    const { id, machine, state, appliedIndex: index, appliedTerm: term } = replica;
    const fields = machine.facts?.() ?? customMachine;
    const hash = machine.hash?.();
    this.group = id;
    this.head = {
      name,
      id,
      index,
      term,
      source: 'machine',
      machine: fields,
      ...(hash === undefined ? {} : { hash }),
    };
    this.#engine = state.encode();
    this.#chunks = machine.borrowedSnapshot?.() ?? machine.snapshot();
  }

  /**
   * Returns the next chunk, which may overwrite the previous one, or undefined at the end.
   * @throws QuorateError the reason passed to `end()`, if it was ended early
   */
  next(): BackupChunk | undefined {
    if (this.#ended !== undefined) throw this.#ended;
    if (this.#engineLeft) {
      const part = this.#engine.next();
      if (part.done !== true) return { kind: 'engine', bytes: part.value };
      this.#engineLeft = false;
    }
    const chunk = this.#chunks.next();
    return chunk.done === true ? undefined : { kind: 'chunk', bytes: chunk.value };
  }

  /** Releases the frozen state. */
  end(why = new QuorateError('closing', 'the backup was cancelled')): void {
    if (this.#ended !== undefined) return;
    this.#ended = why;
    this.#chunks.return?.();
  }
}
