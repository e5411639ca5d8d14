/**
 * A replica's state for one machine version: its collections, and its other fields (plain values).
 * Plain values are re-encoded and compared after every command, so they must stay small.
 */

import { equalBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { addProperty } from '../base/prototypes.ts';
import type { FieldHash } from '../engine/group/machine.ts';
import type { StoreRange } from '../ports/store.ts';
import type { LayeredStore } from '../storage/layered-store.ts';
import { strictState } from './assignments.ts';
import { checkedCollection } from './checked-table.ts';
import { freezeValue, thawValue } from './frozen-value.ts';
import type { Change, Journal } from './journal.ts';
import { MemoryTable } from './memory-table.ts';
import { Part } from './parts.ts';
import { RunChecks } from './run-checks.ts';
import type { DefinitionFacts } from './shape.ts';
import type { StoredFacts } from './stored-state.ts';
import { StoredTable } from './stored-table.ts';
import type { FrozenState, Table } from './table.ts';
import { addHash, entryHash, textHash } from './value-hash.ts';
import { decodeValue } from './value-reader.ts';
import { encodeValue } from './value-writer.ts';

/** The maximum total encoded size of a state's plain values. */
export const plainBytesMax = 64 * 2 ** 10;

const unchanged: readonly Change[] = [];

interface OpenPart {
  readonly part: Part<unknown>;
  readonly table: Table;
  readonly collection: unknown;
}

export class MachineState {
  readonly definition: DefinitionFacts;
  readonly #storage: LayeredStore | undefined;
  readonly #parts = new Map<string, OpenPart>();
  readonly #plainNames: readonly string[];
  /** The encoded plain values (non-collection fields), as the last command left them. */
  #plain: readonly Uint8Array[];
  /** `#plain` holds these very arrays until a command changes the value. */
  readonly #initialPlain: readonly Uint8Array[];
  /** The state object of commands from before `strict-groups`. It holds the plain values. */
  readonly #lenient: Record<string, unknown> = {};
  readonly #strict: Record<string, unknown>;
  /** The state object passed to queries: read-only collections and copies of the plain values. */
  readonly forQueries: Record<string, unknown>;
  /** The plain values that queries have read since they last changed, as `freezeValue` returns them. */
  #frozenPlain: unknown[] = [];
  #checks: RunChecks | undefined;

  /**
   * @param before the previous version's state; collections of the same name and kind are shared
   */
  constructor(
    definition: DefinitionFacts,
    { journal, storage }: { readonly journal: Journal; readonly storage: LayeredStore | undefined },
    before?: MachineState,
  ) {
    this.definition = definition;
    this.#storage = storage;
    const entries = Object.entries(definition.state);
    const [strict, forQueries] = [{}, {}];
    const generation = before === undefined ? 0 : definition.version;
    for (const [name, part] of entries) {
      if (!(part instanceof Part)) continue;
      const known = before?.part(name);
      const same = known?.part.kind === part.kind;
      const { entriesMax } = part;
      const init = { name, journal, entriesMax };
      const made = () =>
        storage === undefined
          ? new MemoryTable(init)
          : new StoredTable(init, storage, { kind: part.kind, generation });
      const table = same ? known.table : made();
      const collection: unknown = part.over(table);
      this.#parts.set(name, { part, table, collection });
      addField(this.#lenient, name, { value: collection });
      const value = checkedCollection(name, part, table, () => this.#checks);
      for (const fields of [strict, forQueries]) addField(fields, name, { value });
    }
    this.#plainNames = entries.filter(([, part]) => !(part instanceof Part)).map(([name]) => name);
    this.#plain = this.#plainNames.map((name) => encodeValue(definition.state[name]));
    this.#initialPlain = [...this.#plain];
    for (const [at, name] of this.#plainNames.entries()) {
      addProperty(this.#lenient, name, undefined);
      const set = (value: unknown): void => {
        this.#lenient[name] = value;
      };
      addField(strict, name, { get: () => this.#lenient[name], set });
      addField(forQueries, name, { get: () => this.#readPlain(name, at) });
    }
    this.#setPlain();
    Object.seal(this.#lenient);
    this.#strict = strictState(strict);
    this.forQueries = strictState(forQueries);
  }

  /**
   * Calls a handler with its state object. Only a `command` fails for a change that would be lost: the
   * `source` of a migration may be changed and stored elsewhere.
   */
  run<Result>(
    role: 'command' | 'query' | 'source' | 'lenient',
    handler: (state: unknown) => Result,
  ): Result {
    if (role === 'lenient') return handler(this.#lenient);
    const [outer, checks] = [this.#checks, new RunChecks(role === 'command' ? role : 'query')];
    this.#checks = checks;
    try {
      const result = handler(role === 'query' ? this.forQueries : this.#strict);
      checks.finish();
      return result;
    } catch (error) {
      throw checks.fault ?? error;
    } finally {
      this.#checks = outer;
    }
  }

  #readPlain(name: string, at: number): unknown {
    this.#frozenPlain[at] ??= freezeValue(decodeValue(this.#plain[at]!));
    const value = thawValue(this.#frozenPlain[at]);
    if (typeof value !== 'object' || value === null) return value;
    return this.#checks?.read({ name }, 0, value) ?? value;
  }

  get hasPlain(): boolean {
    return this.#plainNames.length > 0;
  }

  get hash(): number {
    return this.fieldHashes.reduce((sum, { hash }) => addHash(sum, hash), 0);
  }

  /** @internal These hashes are stored in the log, so their algorithm must never change. */
  get fieldHashes(): FieldHash[] {
    const collections = [...this.#parts].map(([name, { table }]) => ({
      name,
      hash: table.hash,
      isInitial: table.hash === 0,
      isOnDisk: this.#storage !== undefined,
    }));
    const plain = this.#plainNames.map((name, i) => ({
      name,
      hash: entryHash(textHash(name) >>> 0, 0, this.#plain[i]!),
      isInitial: this.#plain[i] === this.#initialPlain[i],
      isOnDisk: false,
    }));
    return [...collections, ...plain];
  }

  /**
   * Copies the previous version's plain values (non-collection fields) that have the same names.
   */
  takeOverPlain(before: MachineState): void {
    this.#plain = this.#plainNames.map((name, i) =>
      before.#plainNames.includes(name) ? encodeValue(before.#lenient[name]) : this.#plain[i]!,
    );
    this.#setPlain();
  }

  /** Commits a command's changes to non-collection fields. @throws as {@link encodeValue} */
  keepPlain(): readonly Change[] {
    if (this.#plainNames.length === 0) return unchanged;
    const changes: Change[] = [];
    let bytes = 0;
    const plain = this.#plainNames.map((part, i) => {
      const before = this.#plain[i]!;
      const encoded = encodeValue(this.#lenient[part]);
      bytes += encoded.length;
      if (equalBytes(before, encoded)) return before;
      changes.push({ part, key: undefined, value: decodeValue(encoded), removed: false });
      return encoded;
    });
    if (bytes > plainBytesMax) {
      throw new QuorateError(
        'plain-state-too-large',
        `plain values of a state take at most ${plainBytesMax} bytes: use collections`,
      );
    }
    this.#plain = plain;
    if (changes.length > 0) this.#frozenPlain = [];
    return changes;
  }

  /** Restores the non-collection fields after a failed command. */
  rollBackPlain(): void {
    this.#setPlain();
  }

  freeze(): FrozenState {
    const plain = this.#plainNames.map((name, i) => ({ name, bytes: this.#plain[i]! }));
    const snapshot = this.#storage?.snapshot();
    const tables = this.tables.map((table) => {
      const frozen =
        table instanceof StoredTable && snapshot !== undefined
          ? table.frozenIn(snapshot)
          : table.freeze();
      return { name: table.name, table: frozen };
    });
    return { tables, plain, close: () => snapshot?.close() };
  }

  /** Returns the on-disk key ranges of the tables that `before` has and this state does not. */
  droppedOf(before: MachineState): readonly StoreRange[] {
    const kept = new Set(this.tables);
    return before.tables.flatMap((table) =>
      table instanceof StoredTable && !kept.has(table) ? [table.range] : [],
    );
  }

  /** Returns the metadata to persist: everything except the entries. */
  facts(): Pick<StoredFacts, 'plain' | 'tables'> {
    const stored = this.tables.filter((table) => table instanceof StoredTable);
    return {
      plain: new Map(this.#plainNames.map((name, i) => [name, this.#plain[i]!])),
      tables: new Map(stored.map((table) => [table.name, table.facts])),
    };
  }

  /** Restores the metadata that {@link facts} returned, when a store is opened. */
  setFacts({ plain, tables }: Pick<StoredFacts, 'plain' | 'tables'>): void {
    for (const [name, bytes] of plain) this.loadPlain(name, bytes);
    for (const [name, metadata] of tables) {
      const table = this.table(name);
      if (table instanceof StoredTable) table.setFacts(metadata);
    }
  }

  /** Returns a collection with its declaration and table. */
  part(name: string): OpenPart | undefined {
    return this.#parts.get(name);
  }

  /** @throws QuorateError `snapshot-damaged` */
  table(name: string): Table {
    const open = this.#parts.get(name);
    if (open !== undefined) return open.table;
    throw new QuorateError(
      'snapshot-damaged',
      `the snapshot contains the state field ${name}, which the machine does not define`,
    );
  }

  get tables(): readonly Table[] {
    return [...this.#parts.values()].map(({ table }) => table);
  }

  /** Sets a plain value from a snapshot. @throws QuorateError `snapshot-damaged` */
  loadPlain(name: string, bytes: Uint8Array): void {
    const at = this.#plainNames.indexOf(name);
    if (at < 0)
      throw new QuorateError('snapshot-damaged', `the machine has no state field ${name}`);
    if (!equalBytes(this.#plain[at]!, bytes)) this.#plain = this.#plain.with(at, bytes);
    this.#setPlain();
  }

  #setPlain(): void {
    this.#frozenPlain = [];
    for (const [i, name] of this.#plainNames.entries()) {
      this.#lenient[name] = decodeValue(this.#plain[i]!);
    }
  }
}

function addField(state: object, name: string, access: PropertyDescriptor): void {
  const property = { __proto__: null, enumerable: true, ...access };
  Object.defineProperty(state, name, property);
}
