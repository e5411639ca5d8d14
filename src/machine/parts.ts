/** Declarations of state fields: `map()`, `orderedMap()`, `set()`, `list()` and `cell()`. */

import { type NamesOf, readOptions } from '../base/known-options.ts';
import { StateCell, StateList, StateMap, StateOrderedMap, StateSet } from './collections.ts';
import { freezeValue, thawValue } from './frozen-value.ts';
import type { Key } from './key.ts';
import type { CollectionTable, Table } from './table.ts';

/** The default maximum number of entries in a collection. */
export const entriesMaxDefault = 2 ** 24;

/** Settings of a collection. */
export interface PartOptions {
  /** The maximum number of entries. Adding more throws `over-quota`. Default 2^24. */
  readonly entriesMax?: number;
  /**
   * Where the collection is stored. Use `disk` for state larger than memory. If one field is on
   * disk, the entire state is. Default `memory`.
   */
  readonly on?: 'memory' | 'disk';
}

const partOptionNames: NamesOf<PartOptions> = { entriesMax: 'number', on: ['memory', 'disk'] };

/** The declaration of a state field. `Collection` is the type that commands see. */
export class Part<Collection> {
  readonly kind: 'map' | 'ordered-map' | 'set' | 'list' | 'cell';
  readonly entriesMax: number;
  readonly on: 'memory' | 'disk';
  /** Used internally. Wraps a table in the collection that commands see. */
  readonly over: (table: CollectionTable | Table) => Collection;

  /** @internal A cell's initial value, as `freezeValue` returns it. */
  initial: unknown;

  /** Use `map()`, `list()` or another collection function. */
  constructor(
    kind: Part<unknown>['kind'],
    options: PartOptions,
    over: (table: CollectionTable) => Collection,
  ) {
    options = readOptions(options, partOptionNames);
    this.kind = kind;
    this.entriesMax = options.entriesMax ?? entriesMaxDefault;
    this.on = options.on ?? 'memory';
    this.over = over;
  }
}

/**
 * Declares a map.
 *
 * @example
 * ```ts
 * import { machine, map } from 'quorate';
 *
 * export const names = machine({
 *   state: { byId: map<number, string>() },
 *   commands: { name: ({ byId }, { id, name }: { id: number; name: string }) => void byId.set(id, name) },
 *   queries: { of: ({ byId }, id: number) => byId.get(id) },
 * });
 * ```
 */
export function map<K extends Key, V>(options: PartOptions = {}): Part<StateMap<K, V>> {
  return new Part('map', options, (table) => new StateMap<K, V>(table));
}

/** Declares a sorted map with range queries and access to its first and last entries. */
export function orderedMap<K extends Key, V>(
  options: PartOptions = {},
): Part<StateOrderedMap<K, V>> {
  return new Part('ordered-map', options, (table) => new StateOrderedMap<K, V>(table));
}

/** Declares a set. */
export function set<E extends Key>(options: PartOptions = {}): Part<StateSet<E>> {
  return new Part('set', options, (table) => new StateSet<E>(table));
}

/** Declares a double-ended list. */
export function list<V>(options: PartOptions = {}): Part<StateList<V>> {
  return new Part('list', options, (table) => new StateList<V>(table));
}

/** Declares a single value that starts as `initial`. */
export function cell<V>(initial: V): Part<StateCell<V>> {
  const kept = freezeValue(initial);
  const part = new Part('cell', {}, (table) => new StateCell<V>(table, thawValue(kept) as V));
  part.initial = kept;
  return part;
}
