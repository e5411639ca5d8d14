/**
 * What consecutive commands read and changed. They change the copy in place, so that each sees the ones
 * before it, and {@link Batch.undo} restores it before anything else can look.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Key } from '../../machine/key.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { tooLarge } from '../../primitives/native/protocol.ts';
import type { WriteBuffer } from '../keys/write-buffer.ts';
import type { Core } from '../runtime/core.ts';
import type { Copy, Entry, Field } from './copy.ts';
import { headKey } from './layout.ts';

export interface Change {
  readonly field: Field;
  readonly kind: string;
  readonly key: Key;
  /** The entry before the first change, and after the last. */
  readonly before: Entry | undefined;
  readonly after: Entry | undefined;
  readonly encoded: Uint8Array | undefined;
}

/** A batch takes no further command once it has this many keys or bytes. */
const keysTarget = 1_000;
const bytesTarget = 256 * 2 ** 10;
/** With more reads than these, the commit depends on the head instead, and so on the whole machine. */
const readsMax = { keys: 2_000, bytes: 64 * 2 ** 10 };

export class Batch {
  readonly copy: Copy;
  /** The changes of the commands that succeeded, by stored key. */
  readonly changes = new Map<ByteString, Change>();
  /** The encoded outcomes for idempotency keys, by stored key. */
  readonly results = new Map<ByteString, Uint8Array>();
  /** The `writes` of the commands that succeeded. */
  readonly writes: WriteBuffer[] = [];
  readonly #core: Core;
  readonly #reads = new Map<ByteString, number>();
  readonly #headRevision: number;
  #readBytes = 0;
  #operations = 0;
  #bytes = 0;
  /** The changes of the command that is running, and their size. */
  readonly #running = new Map<ByteString, Change>();
  #runningBytes = 0;

  constructor(core: Core, copy: Copy) {
    this.#core = core;
    this.copy = copy;
    this.#headRevision = copy.head?.revision ?? 0;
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
    return this.#hasTooManyReads ? new Map([[headKey, this.#headRevision]]) : this.#reads;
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
    for (const outcome of this.results.values()) bytes += outcome.length;
    for (const { addedBytes } of this.writes) bytes += addedBytes;
    return bytes;
  }

  /** Notes a read. One of the batch's own changes is no condition. */
  read(key: ByteString, revision: number): void {
    const isOwnChange = this.#running.has(key) || this.changes.has(key);
    if (isOwnChange || this.#hasTooManyReads || this.#reads.has(key)) return;
    this.#reads.set(key, revision);
    this.#readBytes += key.length;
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

  keepResult(key: ByteString, outcome: Uint8Array): void {
    this.results.set(key, outcome);
    this.#operations++;
    this.#bytes += key.length + outcome.length;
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

  get #hasTooManyReads(): boolean {
    return this.#reads.size > readsMax.keys || this.#readBytes > readsMax.bytes;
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
