/**
 * The undo journal of the running command: the table, key and previous value of each change. It is
 * replayed in reverse if the command throws, and feeds `changes()` if it succeeds. Writes outside a
 * command are rejected, which keeps queries read-only.
 */
import { assert } from '../base/assert.ts';
import { QuorateError } from '../base/errors.ts';
import { type Key, thawKey } from './key.ts';
import { absent } from './key-tree.ts';
import { encodeValue } from './value-writer.ts';

/** The key under which the journal records that a whole table was cleared. */
export const everything = Symbol('everything');

/** A table, as the journal sees it. `before` and `after` are in the table's internal form. */
export interface Recorder {
  readonly name: string;
  undo(key: Key | typeof everything, before: unknown): void;
  /** Converts a stored value into one that is safe to return to readers. */
  give(after: unknown): unknown;
}

/**
 * A change as the journal stores it. Most are never read, so they become a `Change` only on demand.
 */
export interface Recorded {
  /** Undefined while no change is recorded. */
  table: Recorder | undefined;
  key: Key | typeof everything;
  /** {@link absent} for a deletion. */
  after: unknown;
}

/**
 * One change made by a command. Check `removed` to detect a deletion: undefined is a valid value.
 */
export interface Change {
  /** The name of the state field. */
  readonly part: string;
  /** Undefined if the field was cleared or has no keys. */
  readonly key: unknown;
  readonly value: unknown;
  readonly removed: boolean;
}

/** The maximum number of changes per command. */
export const changesPerCommandMax = 1_000_000;

/** The journal's arrays are reused, unless a command has made more changes than this. */
const keptSlots = 64;

export class Journal {
  #open = false;
  #count = 0;
  /** Elements at `#count` and beyond are stale leftovers of earlier commands. */
  readonly #tables: Recorder[] = [];
  readonly #keys: (Key | typeof everything)[] = [];
  readonly #befores: unknown[] = [];
  readonly #afters: unknown[] = [];

  /** The number of changes so far. */
  get count(): number {
    return this.#count;
  }

  /** Starts a command, which allows writes. */
  begin(): void {
    this.#open = true;
  }

  /** @throws QuorateError `read-only` unless a command runs, `over-quota` */
  check(): void {
    if (!this.#open) throw new QuorateError('read-only', 'only commands change the state');
    if (this.#count >= changesPerCommandMax) {
      throw new QuorateError(
        'over-quota',
        `a command makes at most ${changesPerCommandMax} changes`,
      );
    }
  }

  /** Records a change. The arguments must not be modified afterwards. */
  record(table: Recorder, key: Key | typeof everything, before: unknown, after: unknown): void {
    const at = this.#count++;
    this.#tables[at] = table;
    this.#keys[at] = key;
    this.#befores[at] = before;
    this.#afters[at] = after;
  }

  /** Undoes the changes of a failed command. */
  rollBack(): void {
    for (let i = this.#count - 1; i >= 0; i--) {
      this.#tables[i]!.undo(this.#keys[i]!, this.#befores[i]);
    }
    this.end();
  }

  /** Ends the command, which forbids further writes. */
  end(): void {
    this.#open = false;
    this.#count = 0;
    if (this.#tables.length <= keptSlots) return;
    this.#tables.length = 0;
    this.#keys.length = 0;
    this.#befores.length = 0;
    this.#afters.length = 0;
  }

  /** Copies the change to `into` if there is exactly one, and returns whether it did. */
  copyOnly(into: Recorded): boolean {
    const isOnly = this.#count === 1;
    into.table = isOnly ? this.#tables[0] : undefined;
    into.key = isOnly ? this.#keys[0]! : everything;
    into.after = isOnly ? this.#afters[0] : undefined;
    return isOnly;
  }

  /** Returns the last change to each key so far. */
  changes(): Change[] {
    const last = new Map<Recorder, Map<unknown, number>>();
    for (let i = 0; i < this.#count; i++) {
      const table = this.#tables[i]!;
      const key = this.#keys[i]!;
      if (key === everything || !last.has(table)) last.set(table, new Map());
      last.get(table)!.set(typeof key === 'object' ? contentOf(key) : key, i);
    }
    const places = [...last.values()].flatMap((places) => [...places.values()]);
    return places
      .sort((a, b) => a - b)
      .map((i) =>
        toChange({ table: this.#tables[i]!, key: this.#keys[i]!, after: this.#afters[i] }),
      );
  }
}

/** Converts a recorded change to its public form. */
export function toChange({ table, key, after }: Recorded): Change {
  assert(table !== undefined, 'a change that was written down');
  const part = table.name;
  if (key === everything) return { part, key: undefined, value: undefined, removed: true };
  const removed = after === absent;
  return { part, key: thawKey(key), value: removed ? undefined : table.give(after), removed };
}

/** Array and byte keys are compared by content. */
function contentOf(key: Key): string {
  return `\u0000${String.fromCharCode(...encodeValue(key))}`;
}
