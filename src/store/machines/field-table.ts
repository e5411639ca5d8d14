/** The table under a collection: a field of the copy, with every access noted in the running scope. */
import { QuorateError } from '../../base/errors.ts';
import { freezeValue, peekValue, thawValue } from '../../machine/frozen-value.ts';
import { freezeKey, type Key, thawKey } from '../../machine/key.ts';
import { type Absent, absent, type ScanRange } from '../../machine/key-tree.ts';
import { entriesMaxDefault, type Part } from '../../machine/parts.ts';
import type { CollectionTable, Picker } from '../../machine/table.ts';
import { encodeValue } from '../../machine/value-writer.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { wireName } from '../backends/key-layout.ts';
import type { Batch } from './batch.ts';
import { type Copy, type Entry, type Field, Undecodable } from './copy.ts';
import { entryKey } from './layout.ts';
import { fault, type Scope } from './scope.ts';
import { completed, hasLaterProperties, written } from './shape.ts';

export interface FieldInit extends Pick<Part<unknown>, 'kind' | 'entriesMax'> {
  readonly name: string;
  /** That of a cell or plain value. */
  readonly initial: unknown;
  /** @throws QuorateError `read-only` if no command or query is running */
  scope(): Scope;
}

export class FieldTable implements CollectionTable {
  readonly #init: FieldInit;
  readonly #wireName: ByteString;

  constructor(init: FieldInit) {
    this.#init = init;
    this.#wireName = wireName(init.name);
  }

  get size(): number {
    return this.#scanned().entries.size;
  }

  get(key: Key): unknown | Absent {
    const entry = this.#entry(key);
    return entry === undefined ? absent : this.#valueOf(entry);
  }

  has(key: Key): boolean {
    return this.#entry(key) !== undefined;
  }

  set(key: Key, value: unknown): unknown {
    const { name, entriesMax } = this.#init;
    const isLimited = entriesMax < entriesMaxDefault;
    if (isLimited && !this.has(key) && this.size >= entriesMax) {
      const text = `${name} holds at most ${entriesMax} entries`;
      throw new QuorateError('over-quota', text, { details: { part: name } });
    }
    const frozen = freezeValue(value);
    const encoded = encodeValue(peekValue(frozen));
    this.#change(key, { value: frozen, encoded });
    const scope = this.#init.scope();
    if (!this.#hasLaterProperties(scope)) return frozen;
    scope.batch!.readShape();
    scope.shape = written(scope.shape, name, value, this.#init.initial);
    return frozen;
  }

  delete(key: Key): boolean {
    this.requireCommand();
    if (!this.has(key)) return false;
    this.#change(key, undefined);
    return true;
  }

  clear(): void {
    this.requireCommand();
    const { entries } = this.#scanned();
    while (entries.size > 0) this.#change(entries.first()![0], undefined);
  }

  scan<Picked>(pick: Picker<Picked>, range?: ScanRange): IterableIterator<Picked> {
    return this.#scanned().entries.scan((key, entry) => {
      // An iterator that outlives its call would see other commands' changes.
      this.#init.scope();
      return pick(thawKey(key), this.#valueOf(entry));
    }, range);
  }

  end(reverse: boolean): [Key, unknown] | undefined {
    const { entries } = this.#scanned();
    const found = reverse ? entries.last() : entries.first();
    return found && [thawKey(found[0]), this.#valueOf(found[1])];
  }

  /** @throws QuorateError `read-only` */
  requireCommand(): Batch {
    const { batch } = this.#init.scope();
    if (batch !== undefined) return batch;
    throw new QuorateError('read-only', `a query cannot change ${this.#init.name}: use a command`);
  }

  isStoredIn(copy: Copy): boolean {
    return copy.field(this.#wireName).marker !== undefined;
  }

  /** @throws QuorateError `wrong-machine` if the definition does not fit what is stored */
  check(): void {
    this.#field(this.#init.scope());
  }

  /** Whether a cell's stored value lacks a property that was declared later. */
  get isIncomplete(): boolean {
    if (!this.#hasLaterProperties(this.#init.scope())) return false;
    const value = peekValue(this.#entry(0)?.value);
    return !Object.is(this.#completed(value), value);
  }

  #field(scope: Scope): Field {
    const { name, kind } = this.#init;
    const field = scope.copy.field(this.#wireName);
    const { marker } = field;
    if (marker !== undefined && marker.kind !== kind)
      throw this.#misfit(
        `the state field ${name} is stored as kind ${marker.kind}, but defined as kind ${kind}: give the new field another name`,
      );
    // Older code may fill a dropped field at any time, so checking at the open is not enough.
    for (const dropped of scope.shape.get(name)!.replaces) {
      const old = scope.copy.field(wireName(dropped));
      scope.reads?.read(old.markerKey, old.marker?.revision ?? 0);
      if (old.entries.size > 0)
        throw this.#misfit(
          `the state field ${name} is new, and the stored field ${dropped} has entries but is not defined: if it was renamed, restore its name, and otherwise list it in \`retired\``,
        );
    }
    return field;
  }

  #misfit(text: string): QuorateError {
    const { name: part, scope } = this.#init;
    return fault(scope(), new QuorateError('wrong-machine', text, { details: { part } }));
  }

  #hasLaterProperties({ shape }: Scope): boolean {
    const { name, initial } = this.#init;
    return typeof initial === 'object' && hasLaterProperties(shape.get(name)!);
  }

  #completed(value: unknown): unknown {
    const { name, initial, scope } = this.#init;
    return completed(value, initial, scope().shape.get(name)!.properties);
  }

  /** The field, for a read that depends on all of it. */
  #scanned(): Field {
    const scope = this.#init.scope();
    const field = this.#field(scope);
    scope.reads?.read(field.markerKey, field.marker?.revision ?? 0);
    return field;
  }

  #entry(key: Key): Entry | undefined {
    const scope = this.#init.scope();
    const entry = this.#field(scope).get(key);
    try {
      scope.reads?.read(entryKey(this.#wireName, key), entry?.revision ?? 0);
    } catch (error) {
      // A key that cannot be stored is always absent.
      if (!hasCode(error, 'unsupported-value') && !hasCode(error, 'value-too-large')) throw error;
    }
    return entry;
  }

  #change(key: Key, to: { value: unknown; encoded: Uint8Array } | undefined): void {
    const batch = this.requireCommand();
    const field = this.#field(this.#init.scope());
    // Another release may be the first to write the field, as another kind.
    if (field.marker === undefined) batch.read(field.markerKey, 0);
    const storedKey = entryKey(this.#wireName, key);
    const bytes = storedKey.length + (to?.encoded.length ?? 0);
    const after = to && { value: to.value, revision: 0, bytes };
    const { kind } = this.#init;
    batch.change(storedKey, { field, kind, key: freezeKey(key), after, encoded: to?.encoded });
  }

  #valueOf({ value }: Entry): unknown {
    if (value instanceof Undecodable) {
      const text = `an entry of the state field ${this.#init.name} cannot be decoded: overwrite or delete it with a command`;
      throw fault(this.#init.scope(), new QuorateError('unsupported-value', text, value));
    }
    const thawed = thawValue(value);
    if (!this.#hasLaterProperties(this.#init.scope())) return thawed;
    const whole = this.#completed(thawed);
    // The added parts belong to the definition.
    return whole === thawed ? thawed : thawValue(freezeValue(whole));
  }
}
