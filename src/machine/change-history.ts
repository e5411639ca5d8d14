/**
 * The changes made by the latest commands, for readers that reconnect. It is bounded; the oldest
 * changes are dropped first.
 *
 * Most of them are never read, so they must cost the garbage collector nothing: they live in a ring
 * whose slots are reused, and if a command made only one change, its fields are copied into the
 * slot without allocating an object.
 */
import { QuorateError } from '../base/errors.ts';
import { partitionPoint } from '../base/partition-point.ts';
import type { CommandContext } from '../engine/group/machine.ts';
import {
  type Change,
  everything,
  type Journal,
  type Recorded,
  type Recorder,
  toChange,
} from './journal.ts';
import type { Key } from './key.ts';

/** The changes made by one command. */
export interface Changes {
  /** The command's log index. Resume with `changes({ after: index })`. */
  readonly index: number;
  readonly term: number;
  readonly timeMs: number;
  /** The command's name, or `migrate` for the activation of a version. */
  readonly command: string;
  /** The last change to each key, in order. */
  readonly changes: readonly Change[];
}

/** One command's history: a single change stored inline, or otherwise a list of `Change`s. */
class Slot implements Recorded {
  index = 0;
  term = 0;
  timeMs = 0;
  command = '';
  table: Recorder | undefined = undefined;
  key: Key | typeof everything = everything;
  after: unknown = undefined;
  changes: readonly Change[] = none;
}

const none: readonly Change[] = [];

export class ChangeHistory {
  readonly #max: number;
  /** A ring buffer whose oldest slot is at `#first`. */
  #slots: Slot[] = [];
  #first = 0;
  /** All changes after this index are known. */
  #completeAfter = 0;
  readonly #listeners = new Set<() => void>();

  constructor(max: number) {
    this.#max = max;
  }

  /**
   * Records a command's changes. `plain` are those to non-collection fields, which the journal
   * omits.
   */
  add(context: CommandContext, command: string, journal: Journal, plain: readonly Change[]): void {
    const { index, term, timeMs } = context;
    if (this.#max === 0) this.#completeAfter = index;
    else {
      const slot = this.#slot();
      slot.index = index;
      slot.term = term;
      slot.timeMs = timeMs;
      slot.command = command;
      const isOne = plain.length === 0 && journal.copyOnly(slot);
      slot.changes = isOne ? none : [...journal.changes(), ...plain];
    }
    for (const listener of this.#listeners) listener();
  }

  /** Resets the history after a snapshot restore, because earlier changes are unknown. */
  restart(index: number): void {
    this.#slots = [];
    this.#first = 0;
    this.#completeAfter = index;
    for (const listener of this.#listeners) listener();
  }

  /**
   * Returns the changes of the first command after an index.
   * @throws QuorateError `changes-compacted` if some of the later changes have been dropped
   */
  after(index: number): Changes | undefined {
    if (index < this.#completeAfter) {
      throw new QuorateError(
        'changes-compacted',
        `changes are retained only after index ${this.#completeAfter}, but ${index} was requested`,
        { details: { completeAfter: this.#completeAfter } },
      );
    }
    const low = partitionPoint(0, this.#slots.length, (at) => this.#at(at)!.index <= index);
    const slot = this.#at(low);
    return slot === undefined ? undefined : changesOf(slot);
  }

  /** Returns the most recent changes, newest first. */
  latest(count: number): readonly Changes[] {
    const { length } = this.#slots;
    const found = Math.min(count, length);
    return Array.from({ length: found }, (_, i) => changesOf(this.#at(length - 1 - i)!));
  }

  /** Calls `listener` after each change. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Returns a slot for the next command, evicting the oldest if the ring is full. */
  #slot(): Slot {
    const slots = this.#slots;
    if (slots.length < this.#max) {
      const slot = new Slot();
      slots.push(slot);
      return slot;
    }
    const oldest = slots[this.#first]!;
    this.#completeAfter = oldest.index;
    this.#first = (this.#first + 1) % this.#max;
    return oldest;
  }

  /** Returns the slot at an offset from the oldest. */
  #at(offset: number): Slot | undefined {
    const { length } = this.#slots;
    return offset < length ? this.#slots[(this.#first + offset) % length] : undefined;
  }
}

function changesOf(slot: Slot): Changes {
  const { index, term, timeMs, command, changes } = slot;
  return { index, term, timeMs, command, changes: changes === none ? [toChange(slot)] : changes };
}
