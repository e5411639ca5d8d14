/**
 * The layers of a `LayeredStore` that commands write to. From the top:
 * 1. The *decoded* layer, if the state machine has installed one.
 * 2. The *table*, for `set`.
 * 3. The *run*, for `append`.
 */
import type { DecodedLayer } from './decoded-layer.ts';
import type { Layered, LayerView } from './merged-iterator.ts';
import { Run } from './run.ts';
import { UndoList } from './undo-list.ts';
import { WriteTable } from './write-table.ts';

/** The most memory that an entry needs beyond its bytes: two objects and two array slots. */
const entryOverheadBytes = 200;
/** What a removal needs, if the number of entries does not matter. Expiring history makes one per put. */
const removalOverheadBytes = 32;
/** The usual size of a decoded entry once it is encoded. */
const decodedEntryBytes = 64;

export class OpenLayers {
  decoded: DecodedLayer | undefined;
  #table = new WriteTable();
  #tableBytes = 0;
  #run = new Run('append');
  #committedRunSize = 0;
  readonly #undo = new UndoList<Uint8Array, Layered>();
  readonly #takesLargeBatches: boolean;

  /** @param takesLargeBatches see `OrderedStore` */
  constructor(takesLargeBatches: boolean) {
    this.#takesLargeBatches = takesLargeBatches;
  }

  /** Those with entries, from the top. */
  get layers(): readonly (LayerView & { snapshot(): LayerView })[] {
    return [this.decoded, this.#table, this.#run].filter(hasEntries);
  }

  /** The size of the changes. */
  get bytes(): number {
    return decodedEntryBytes * this.#decodedCount + this.#tableBytes + this.#run.bytes;
  }

  /** The size that counts towards a flush. A store that takes large batches gets some of the run for free. */
  weight(freeRunBytes: number): number {
    const { bytes, size } = this.#run;
    const runWeight = this.#takesLargeBatches
      ? Math.max(0, bytes - freeRunBytes)
      : bytes + entryOverheadBytes * (size + this.#decodedCount);
    return this.#tableBytes + runWeight;
  }

  get tableSize(): number {
    return this.#table.size;
  }

  get uncommitted(): boolean {
    const hasAppended = this.#run.size > this.#committedRunSize;
    return !this.#undo.isEmpty || hasAppended || this.decoded?.uncommitted === true;
  }

  get(key: Uint8Array): Layered | undefined {
    let found = this.decoded?.get(key);
    if (found === undefined) found = this.#table.get(key);
    return found === undefined ? this.#run.get(key) : found;
  }

  /** @param how the `WriteTable` method. Only a `set` is part of the current command. */
  set(key: Uint8Array, value: Layered, how: 'set' | 'copy' | 'link'): void {
    this.decoded?.drop(key);
    const table = this.#table;
    let before: Layered | undefined;
    if (how === 'copy') before = table.copy(key, value);
    else before = how === 'link' ? table.link(key, value) : table.set(key, value);
    this.#tableBytes += this.#entryBytes(key, value) - this.#entryBytes(key, before);
    if (how === 'set') this.#undo.add(key, before);
  }

  /** Removes a key from the table, without a tombstone, and for no command. */
  forget(key: Uint8Array): void {
    this.#tableBytes -= this.#entryBytes(key, this.#table.delete(key));
  }

  /** Adds a key that has never been written. Returns false if it sorts before the run's end. */
  append(key: Uint8Array, value: Uint8Array): boolean {
    if (!this.#run.endsBefore(key)) return false;
    this.#run.add(key, value);
    return true;
  }

  commit(): void {
    this.#undo.clear();
    this.#committedRunSize = this.#run.size;
    this.decoded?.commit();
  }

  rollback(): void {
    this.decoded?.rollback();
    this.#run.truncate(this.#committedRunSize);
    this.#undo.takeBack((key, before) => {
      const after =
        before === undefined ? this.#table.delete(key) : this.#table.revert(key, before);
      this.#tableBytes += this.#entryBytes(key, before) - this.#entryBytes(key, after);
    });
  }

  /** Hands the changes over as read-only layers, from the top. */
  take(): { readonly layers: readonly LayerView[]; readonly bytes: number } {
    const { bytes } = this;
    const changed = this.decoded?.takeChanged();
    const layers = [changed, this.#table.snapshot(), this.#run].filter(hasEntries);
    this.#renew();
    return { layers, bytes };
  }

  clear(): void {
    this.decoded?.clear();
    this.#undo.clear();
    this.#renew();
  }

  #renew(): void {
    this.#table = new WriteTable();
    this.#tableBytes = 0;
    this.#run = new Run('append');
    this.#committedRunSize = 0;
  }

  get #decodedCount(): number {
    return this.decoded?.size ?? 0;
  }

  /** The size counted for a table's entry, or 0 if `value` is undefined. `| 0` keeps V8 on integers. */
  #entryBytes(key: Uint8Array, value: Layered | undefined): number {
    if (value === undefined) return 0;
    const isLight = value === null && this.#takesLargeBatches;
    const overheadBytes = isLight ? removalOverheadBytes : entryOverheadBytes;
    return (overheadBytes + key.length + (value?.length ?? 0)) | 0;
  }
}

function hasEntries<Layer extends LayerView>(layer: Layer | undefined): layer is Layer {
  return layer !== undefined && layer.size > 0;
}
