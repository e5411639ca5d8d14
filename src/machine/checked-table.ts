/** The table that handlers use. It reports the values that pass through it to the checks of their run. */
import { QuorateError } from '../base/errors.ts';
import { strictCollection } from './assignments.ts';
import { freezeValue, peekValue, thawValue } from './frozen-value.ts';
import type { Key } from './key.ts';
import { type Absent, absent, type ScanRange } from './key-tree.ts';
import type { Part } from './parts.ts';
import type { RunChecks } from './run-checks.ts';
import type { CollectionTable, Picker } from './table.ts';

/** Returns undefined while no handler runs. */
type CurrentChecks = () => RunChecks | undefined;

/** The collection of a state field, as a handler gets it. */
export function checkedCollection(
  name: string,
  part: Part<unknown>,
  table: CollectionTable,
  checks: CurrentChecks,
): object {
  return strictCollection(name, part.over(new CheckedTable(name, part, table, checks)) as object);
}

class CheckedTable implements CollectionTable {
  readonly name: string;
  readonly unchecked: CollectionTable;
  readonly #checks: CurrentChecks;
  /** What an absent entry reads as. */
  readonly #initial: unknown;

  constructor(name: string, part: Part<unknown>, table: CollectionTable, checks: CurrentChecks) {
    this.name = name;
    this.unchecked = table;
    this.#checks = checks;
    // Two fields can share a declaration, but must not share a copy.
    this.#initial = part.kind === 'cell' ? freezeValue(peekValue(part.initial)) : absent;
  }

  get size(): number {
    return this.unchecked.size;
  }

  get(key: Key): unknown | Absent {
    const value = this.unchecked.get(key);
    return this.#read(key, value === absent ? thawValue(this.#initial) : value);
  }

  has(key: Key): boolean {
    return this.unchecked.has(key);
  }

  set(key: Key, value: unknown): void {
    const frozen = this.unchecked.set(key, value);
    this.#checks()?.wrote(this, key, value, frozen);
  }

  delete(key: Key): boolean {
    const existed = this.unchecked.delete(key);
    if (existed) this.#checks()?.wrote(this, key);
    return existed;
  }

  clear(): void {
    this.unchecked.clear();
    this.#checks()?.wrote(this, undefined);
  }

  scan<Picked>(pick: Picker<Picked>, range?: ScanRange): IterableIterator<Picked> {
    let [reads, isAlone] = [0, true];
    return this.unchecked.scan((key, value) => {
      const checks = typeof value === 'object' && value !== null ? this.#checks() : undefined;
      if (checks === undefined) return pick(key, value);
      // A scan meets each entry once, so only another call can have read it.
      isAlone &&= checks.reads === reads++;
      return pick(key, checks.read(this, key, value as object, isAlone));
    }, range);
  }

  end(reverse: boolean): [Key, unknown] | undefined {
    const entry = this.unchecked.end(reverse);
    return entry && [entry[0], this.#read(...entry)];
  }

  invalidRange({ code, message, details }: QuorateError): never {
    const text = `range() of the state field ${this.name} has an invalid option: ${message}`;
    const error = new QuorateError(code, text, { details });
    const checks = this.#checks();
    if (checks !== undefined) checks.fault = error;
    throw error;
  }

  #read(key: Key, value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value;
    return this.#checks()?.read(this, key, value) ?? value;
  }
}
