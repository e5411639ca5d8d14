/**
 * A store with a write-back memory layer. The Raft log already makes commands durable, so their
 * effects go to the layer, which reads check first. The layer is flushed periodically as one sorted
 * batch, with a mark of the last applied command. The store therefore always holds the state at a
 * command boundary, and recovery replays the log from there.
 *
 * `put` and `remove` write to the *active* table, and belong to the current command until
 * {@link LayeredStore.commit} or {@link LayeredStore.rollback}. {@link LayeredStore.adopt} inserts
 * a large command's staged writes between the existing tables and a new active one. A flush makes
 * all of these *frozen*, writes them while the next active table fills, and then drops them.
 *
 * Keys are 1 … 1900 bytes, and a leading zero byte is reserved. The layer takes ownership of the
 * buffers passed in, and callers must not modify those returned.
 */
import { assert } from '../base/assert.ts';
import type { QuorateError } from '../base/errors.ts';
import type { Done } from '../ports/callbacks.ts';
import {
  type OrderedStore,
  type StorePair,
  type StoreRange,
  type StoreSize,
  type StoreSnapshot,
  type StoreView,
  storeKeyBytesMax,
} from '../ports/store.ts';
import { joined, writesOf } from './layer-writes.ts';
import { LayeredSnapshot, withoutMark } from './layered-snapshot.ts';
import { type Layered, type LayerView, MergedIterator } from './merged-iterator.ts';
import type { PackedTable } from './packed-table.ts';
import { SortedTable } from './sorted-table.ts';
import { decodeMark, encodeMark, type StoreMark } from './store-mark.ts';
import { UndoList } from './undo-list.ts';

/** How much a layer may hold. */
export interface LayerLimits {
  /** From so many bytes on a flush is worth while; also the size of a restore's batches. */
  readonly muchBytes: number;
  /**
   * With so many beside what is being written, nothing more should be applied before that is done:
   * this bounds the next batch, and so the time in which it is handed to the store in one go.
   */
  readonly fullBytes: number;
}

/**
 * LMDB takes a batch in one go: 1 MiB, some three thousand entries, stalls the member for 3 to 10 ms,
 * 4 MiB for as much as 40 while the machine has other work. Larger batches write fewer pages, and
 * stall longer.
 */
export const defaultLayerLimits: LayerLimits = { muchBytes: 2 ** 20, fullBytes: 4 * 2 ** 20 };

/** While a very large batch is written bit by bit, the next may grow larger too, which is written likewise. */
const longerBy = 16;

/** What an entry costs beside its bytes: two objects, and its place in two arrays. */
const entryOverheadBytes = 200;

const markKey = Uint8Array.of(0);

/** It fulfils the engine's `Kept` for the machine that stands on it. */
export class LayeredStore implements StoreView {
  readonly #store: OrderedStore;
  readonly #limits: LayerLimits;
  #active = new SortedTable<Layered>();
  #activeBytes = 0;
  /** Committed before the active table was begun, and not handed to the store yet; the latest comes first. */
  #below: readonly LayerView[] = [];
  #belowBytes = 0;
  #frozen: readonly LayerView[] = [];
  #frozenBytes = 0;
  /** For the changes since the last commit. */
  readonly #undo = new UndoList();
  #mark: StoreMark | undefined;
  /** Raised by whatever would invalidate a walk. */
  #changes = 0;
  /** While an old state is being removed, what the store still holds does not count. */
  #masked = false;
  #restoring = false;
  #writing = false;
  /** Whether what is being written is written bit by bit. */
  #writesLong = false;
  /** Counts restores: a flush begun before one says nothing about what comes after it. */
  #life = 0;
  #failure: QuorateError | undefined;
  #waiting: Done | undefined;

  /** @param store open; nobody else may write to it. */
  constructor(store: OrderedStore, limits: LayerLimits = defaultLayerLimits) {
    assert(limits.muchBytes <= limits.fullBytes, 'muchBytes must not exceed fullBytes');
    this.#store = store;
    this.#limits = limits;
    const mark = store.get(markKey);
    if (mark !== undefined) this.#mark = decodeMark(mark);
    // What a restore left that never came to its end is nobody's state.
    else if (!isEmpty(store)) this.#clear();
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const active = this.#active.get(key);
    if (active !== undefined) return active ?? undefined;
    for (const layers of [this.#below, this.#frozen]) {
      for (const layer of layers) {
        const found = layer.get(key);
        if (found !== undefined) return found ?? undefined;
      }
    }
    return this.#masked ? undefined : this.#store.get(key);
  }

  /**
   * The state as it is now; nothing may be changed until the walk has ended.
   * @param above lies on top of all that is here
   */
  range(range: StoreRange, above: readonly LayerView[] = []): IterableIterator<StorePair> {
    const changes = this.#changes;
    const layers = [...above, this.#active, ...this.#below, ...this.#frozen];
    return new MergedIterator(
      layers.map((layer) => layer.cursor(withoutMark(range))),
      this.#masked ? undefined : this.#store,
      withoutMark(range),
      () => assert(this.#changes === changes, 'the state was modified during iteration'),
    );
  }

  /** Part of the command that is being applied. */
  put(key: Uint8Array, value: Uint8Array): void {
    this.#set(key, value);
  }

  /** Part of the command that is being applied. It is no error if there is no such key. */
  remove(key: Uint8Array): void {
    this.#set(key, null);
  }

  /** Takes over what a command has written beside this, with this below it; nothing was changed meanwhile. */
  adopt(written: PackedTable): void {
    assert(
      !this.uncommitted,
      "cannot adopt a command's writes while another command is uncommitted",
    );
    this.#changes++;
    this.#below = [written, ...this.#settled()];
    this.#belowBytes += this.#activeBytes + written.bytes;
    this.#active = new SortedTable();
    this.#activeBytes = 0;
  }

  /** The command took effect: what was changed stays. */
  commit(): void {
    this.#undo.clear();
  }

  /** The command was refused: nothing of what it changed since the last commit stays. */
  rollback(): void {
    this.#undo.takeBack((key, before) => {
      const after = before === undefined ? this.#active.remove(key) : this.#active.set(key, before);
      this.#activeBytes += entryBytes(key, before) - entryBytes(key, after);
    });
    this.#changes++;
  }

  /**
   * To be called after each command: what the store could not give may have passed for a refusal.
   * @throws QuorateError `store-damaged`, or what else ended the store's use
   */
  checkHealth(): void {
    const failure = this.#failed;
    if (failure !== undefined) throw failure;
  }

  get #failed(): QuorateError | undefined {
    return this.#failure ?? this.#store.damage;
  }

  /** Whether anything was changed since the last commit. */
  get uncommitted(): boolean {
    return !this.#undo.isEmpty;
  }

  /** The last mark that is synced; undefined where the store holds no whole state. */
  mark(): StoreMark | undefined {
    return this.#mark;
  }

  /**
   * Writes and syncs everything committed until this call, with the mark, as one batch. One at a
   * time, and not within a command. `disk-full`: it may be called again. Other failures last.
   */
  flush(mark: StoreMark, done: Done): void {
    assert(!this.uncommitted, 'cannot flush during a command');
    assert(!this.#restoring, 'cannot flush during a restore');
    this.#write(mark, done);
  }

  /** How much waits in memory; see the engine's `Kept`. */
  pressure(): 'little' | 'much' | 'full' {
    // The flush that follows says why nothing more can be done.
    if (this.#failed !== undefined) return 'much';
    // What a full disk refused goes into the next batch too.
    const gathered = this.#activeBytes + this.#belowBytes;
    const next = gathered + (this.#writing ? 0 : this.#frozenBytes);
    if (next >= this.#limits.fullBytes * (this.#writesLong ? longerBy : 1)) return 'full';
    return gathered >= this.#limits.muchBytes ? 'much' : 'little';
  }

  /** The committed state as it is now, to be walked whenever it suits; to be closed. */
  snapshot(): StoreSnapshot {
    assert(!this.uncommitted, 'cannot take a snapshot during a command');
    const layers = [this.#active.snapshot(), ...this.#below, ...this.#frozen];
    return new LayeredSnapshot(layers, this.#masked ? undefined : this.#store.snapshot());
  }

  /** Bytes on disk, and of those in use; what waits in memory is not counted. */
  size(): StoreSize {
    return this.#store.size();
  }

  /** Gives back to the disk what the store's files hold for nothing; it is used meanwhile. */
  shrink(done: Done): void {
    if (this.#store.shrink === undefined || this.#failed !== undefined) this.#later(done);
    else this.#store.shrink(done);
  }

  /** Bytes that wait in memory. */
  get layerBytes(): number {
    return this.#activeBytes + this.#belowBytes + this.#frozenBytes;
  }

  /**
   * Empties the store, to take another state by {@link put}. There is no mark until the next flush,
   * so that a crash on the way leaves a store that says that it holds no whole state.
   */
  beginRestore(): void {
    this.#life++;
    this.#active = new SortedTable();
    this.#activeBytes = 0;
    this.#below = [];
    this.#belowBytes = 0;
    this.#frozen = [];
    this.#frozenBytes = 0;
    this.#undo.clear();
    this.#changes++;
    this.#mark = undefined;
    this.#restoring = true;
    // A flush that has not begun has nothing left to write.
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (waiting !== undefined) this.#later(waiting);
    this.#clear();
  }

  /** The other state is there as a whole: from now on commands change it. */
  endRestore(): void {
    this.commit();
    this.#restoring = false;
  }

  /** Empties the store for good; `done` when that would survive a loss of power. */
  clear(done: Done): void {
    this.beginRestore();
    this.#restoring = false;
    this.#store.write([], (error) => done(error ?? this.#failure ?? null));
  }

  /** Between the parts of a restored state: `done` when there is room for more. */
  drain(done: Done): void {
    assert(this.#restoring, 'no restore is in progress');
    this.commit();
    if (this.#activeBytes >= this.#limits.muchBytes) this.#write(undefined, done);
    else this.#later(done);
  }

  /** Waits for what is being written, then closes the store. What was not flushed is forgotten. */
  close(done: Done): void {
    this.#store.close(done);
  }

  #set(key: Uint8Array, value: Layered): void {
    assert(
      key.length > 0 && key.length <= storeKeyBytesMax && key[0] !== 0,
      'a key is too long, empty, or begins with a zero byte',
    );
    this.#changes++;
    const before = this.#active.set(key, value);
    this.#activeBytes += entryBytes(key, value) - entryBytes(key, before);
    if (!this.#restoring) this.#undo.add(key, before);
  }

  /** Empties the store; until that is done, what it holds does not count. */
  #clear(): void {
    const life = this.#life;
    this.#masked = true;
    this.#writing = true;
    this.#store.clear((error) => {
      if (life !== this.#life) return;
      this.#writing = false;
      if (error !== null) this.#failure = error;
      else this.#masked = false;
      this.#changes++;
      this.#resume();
    });
  }

  /** Freezes what there is now, and writes it: at once, or when an old state has been removed. */
  #write(mark: StoreMark | undefined, done: Done): void {
    if (this.#failed !== undefined) return this.#later(done);
    const isIdle = this.#waiting === undefined && (!this.#writing || this.#masked);
    assert(isIdle, 'a flush is already in progress');
    this.#freeze();
    if (!this.#writing) return this.#send(mark, done);
    const life = this.#life;
    this.#waiting = (error) => {
      if (error === null && life === this.#life) this.#send(mark, done);
      else done(error);
    };
  }

  #send(mark: StoreMark | undefined, done: Done): void {
    this.#writing = true;
    const life = this.#life;
    this.#hand(mark, (error) => {
      if (life !== this.#life) {
        done(error);
        return;
      }
      this.#writing = false;
      this.#writesLong = false;
      this.#changes++;
      if (error === null) {
        this.#frozen = [];
        this.#frozenBytes = 0;
        if (mark !== undefined) this.#mark = mark;
      } else if (error.code !== 'disk-full') this.#failure = error;
      done(error);
      this.#resume();
    });
  }

  /** Hands the store what is frozen; what would hold everybody up for long bit by bit, where it can do that. */
  #hand(mark: StoreMark | undefined, done: Done): void {
    const head = mark === undefined ? [] : [{ key: markKey, value: encodeMark(mark) }];
    const layers = this.#frozen;
    const { muchBytes, fullBytes } = this.#limits;
    const isLong = mark !== undefined && this.#frozenBytes > fullBytes + muchBytes;
    if (!isLong || this.#store.writeLong === undefined) {
      this.#store.write([...writesOf(head, layers)], done);
      return;
    }
    this.#writesLong = true;
    this.#store.writeLong({ [Symbol.iterator]: () => writesOf(head, layers) }, done);
  }

  /** What a full disk refused before is still frozen, and goes into the same batch. */
  #freeze(): void {
    this.#changes++;
    const layers = [...this.#settled(), ...this.#frozen];
    this.#frozen = this.#frozen.length === 0 ? layers : joined(layers);
    this.#frozenBytes += this.#activeBytes + this.#belowBytes;
    this.#below = [];
    this.#belowBytes = 0;
    this.#active = new SortedTable();
    this.#activeBytes = 0;
  }

  /** All that is committed and was not handed to the store. */
  #settled(): readonly LayerView[] {
    return this.#active.size === 0 ? this.#below : [this.#active.snapshot(), ...this.#below];
  }

  #resume(): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.(this.#failure ?? null);
  }

  /** Answers as callbacks are answered: not before the call has returned. */
  #later(done: Done): void {
    const failure = this.#failed;
    if (failure === undefined) this.#store.write([], done);
    else this.#store.write([], () => done(failure));
  }
}

/** What an entry of the layer counts for; undefined: there is none. */
function entryBytes(key: Uint8Array, value: Layered | undefined): number {
  return value === undefined ? 0 : entryOverheadBytes + key.length + (value?.length ?? 0);
}

/** Whether a store that no layer lies on yet has a whole state. */
export function holdsState(store: OrderedStore): boolean {
  return store.get(markKey) !== undefined;
}

function isEmpty(store: OrderedStore): boolean {
  const walk = store.range({});
  const empty = walk.next().done === true;
  walk.return?.();
  return empty;
}
