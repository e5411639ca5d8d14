/**
 * What consecutive commands read and changed. They change the copy in place, so that each sees the ones
 * before it, and {@link Batch.undo} restores it before anything else can look.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Key } from '../../machine/key.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { tooLarge } from '../../primitives/native/protocol.ts';
import type { Core } from '../runtime/core.ts';
import type { WriteBuffer } from '../writes/write-buffer.ts';
import type { Copy, Entry, Field } from './copy.ts';
import type { Kept } from './kept-results.ts';
import { type Shape, shapeKey } from './layout.ts';
import { ReadSet } from './read-set.ts';

export interface Change {
  readonly field: Field;
  readonly kind: string;
  readonly key: Key;
  /** The entry before the first change, and after the last. */
  readonly before: Entry | undefined;
  readonly after: Entry | undefined;
  readonly encoded: Uint8Array | undefined;
}

export interface NewResult extends Kept {
  /** Set if the caller has chosen the lifetime. */
  readonly ttlMs?: number | undefined;
  /** It replaces a stored outcome, whose record must be replaced too. */
  readonly isRewritten?: boolean;
}

/** A batch takes no further command once it has this many keys or bytes. */
const keysTarget = 1_000;
const bytesTarget = 256 * 2 ** 10;

export class Batch {
  readonly copy: Copy;
  /** The changes of the commands that succeeded, by stored key. */
  readonly changes = new Map<ByteString, Change>();
  /** The outcomes for idempotency keys, by stored key. */
  readonly results = new Map<ByteString, NewResult>();
  /** The `writes` of the commands that succeeded. */
  readonly writes: WriteBuffer[] = [];
  /** Set if its commands have changed the machine's record. */
  shape: Shape | undefined;
  readonly #core: Core;
  readonly #reads: ReadSet;
  #operations = 0;
  #bytes = 0;
  /** The changes of the command that is running, and their size. */
  readonly #running = new Map<ByteString, Change>();
  #runningBytes = 0;

  constructor(core: Core, copy: Copy) {
    this.#core = core;
    this.copy = copy;
    this.#reads = new ReadSet(copy);
  }

  get hasEffect(): boolean {
    return this.#operations > 0;
  }

  get isFull(): boolean {
    const hasManyKeys = Math.max(this.#operations, this.#reads.size) >= keysTarget;
    const endsWithEvents = this.writes.at(-1)?.hasEvents === true;
    return hasManyKeys || this.#bytes >= bytesTarget || endsWithEvents;
  }

  /**
   * Whether its last command sends events, and earlier ones have `writes` too. A write pairs events with
   * pushes of the same id as a send-or-start, which must not happen across commands.
   */
  get mixesEvents(): boolean {
    return this.writes.length > 1 && this.writes.at(-1)!.hasEvents;
  }

  /** The revisions that must be unchanged at the commit; 0 for a key that must be absent. */
  get reads(): ReadonlyMap<ByteString, number> {
    return this.#reads.revisions;
  }

  /** By how many bytes the entries grow. */
  get growth(): number {
    let bytes = 0;
    for (const { before, after } of this.changes.values())
      bytes += (after?.bytes ?? 0) - (before?.bytes ?? 0);
    return bytes;
  }

  /** The size of what it writes besides entries. */
  get extraBytes(): number {
    let bytes = 0;
    for (const { outcome } of this.results.values()) bytes += outcome.length;
    for (const { addedBytes } of this.writes) bytes += addedBytes;
    return bytes;
  }

  /** Notes a read. One of the batch's own changes is no condition. */
  read(key: ByteString, revision: number): void {
    const isOwnChange = this.#running.has(key) || this.changes.has(key);
    if (!isOwnChange) this.#reads.read(key, revision);
  }

  /** @throws QuorateError `too-many-operations`, `request-too-large` */
  change(storedKey: ByteString, change: Omit<Change, 'before'>): void {
    const { field, kind, key, after, encoded } = change;
    const earlier = this.#running.get(storedKey);
    const bytes = this.#runningBytes + (after?.bytes ?? 0) - (earlier?.after?.bytes ?? 0);
    this.#checkLimits(this.#running.size + Number(earlier === undefined), bytes);
    const replaced = field.replace(key, after);
    const before = earlier === undefined ? replaced : earlier.before;
    this.#running.set(storedKey, { field, kind, key, before, after, encoded });
    this.#runningBytes = bytes;
  }

  /** An outcome never changes, so only its absence is a condition of the commit. */
  result(key: ByteString): Kept | undefined {
    const kept = this.results.get(key) ?? this.copy.results.get(key);
    if (kept === undefined) this.read(key, 0);
    return kept;
  }

  /** The keys of the outcomes that a job holds, and possibly others. */
  *keysHeldBy(work: string): Iterable<ByteString> {
    yield* this.results.keys();
    yield* this.copy.results.heldBy(work) ?? [];
  }

  keepResult(key: ByteString, result: NewResult): void {
    this.results.set(key, result);
    // The outcome, and its record.
    this.#operations += 2;
    this.#bytes += 2 * key.length + result.outcome.length;
  }

  /** Changes the holders of an outcome, on the condition that the stored one is unchanged. */
  rewriteResult(key: ByteString, kept: Kept): void {
    this.read(key, this.copy.results.get(key)?.revision ?? 0);
    this.keepResult(key, { ...kept, isRewritten: true });
  }

  /** Makes the commit depend on the machine's record. */
  readShape(): void {
    this.read(shapeKey, this.copy.shape?.revision ?? 0);
  }

  /** Stores the machine's record with the commit, if it differs. */
  keepShape(shape: Shape): void {
    if (shape === (this.shape ?? this.copy.shape?.fields)) return;
    this.readShape();
    if (this.shape === undefined) this.#operations++;
    this.shape = shape;
  }

  /** Ends a command that succeeded. */
  keepCommand(writes: WriteBuffer | undefined): void {
    for (const [storedKey, change] of this.#running) {
      const earlier = this.changes.get(storedKey);
      this.changes.set(storedKey, earlier ? { ...change, before: earlier.before } : change);
      if (earlier === undefined) this.#operations++;
    }
    this.#bytes += this.#runningBytes;
    this.#endCommand();
    if (writes === undefined || writes.size === 0) return;
    this.writes.push(writes);
    this.#operations += writes.size;
    this.#bytes += writes.addedBytes;
  }

  /** Ends a command that failed. What it read remains a condition, because its error depends on that. */
  undoCommand(): void {
    for (const { field, key, before } of this.#running.values()) field.replace(key, before);
    this.#endCommand();
  }

  undo(): void {
    this.undoCommand();
    for (const { field, key, before } of this.changes.values()) field.replace(key, before);
  }

  #endCommand(): void {
    this.#running.clear();
    this.#runningBytes = 0;
  }

  #checkLimits(operations: number, bytes: number): void {
    const { operationsMax, requestBytesMax } = this.#core.executor.cluster;
    if (bytes > requestBytesMax) throw tooLarge(bytes, requestBytesMax);
    if (operations <= operationsMax) return;
    const text = `a command can change at most ${operationsMax} entries: split the work into several commands`;
    throw new QuorateError('too-many-operations', text, { details: { operationsMax } });
  }
}
