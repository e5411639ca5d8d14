/**
 * Commits on an I/O thread, which opens the same LMDB environment. Changes that
 * wait for a commit share a transaction and its sync, as they do in `lmdb`'s own writer.
 */
import {
  type PackedWrites,
  packedHeadBytes,
  packedKinds,
  writePackedHead,
} from '../../ports/packed-writes.ts';
import type { StoreWrite } from '../../ports/store.ts';
import { type IoCall, type IoThread, scratchBytes } from '../io/io-threads.ts';
import type { CommitThreads } from '../io/system.ts';
import { slices } from '../process/slice-scheduler.ts';
import type { Origin } from './database.ts';

interface Change {
  readonly packed: PackedWrites;
  /** Applies to `records`, which follow `packed`. */
  readonly kind: number;
  readonly records: readonly StoreWrite[];
  readonly length: number;
  resolve(): void;
  reject(error: unknown): void;
}

/** The first write to the thread's memory can take milliseconds per MiB. */
const sliceBytes = 2 ** 20;

let lastId = 0;

/** Implements `Commits`. */
export class ThreadCommits {
  readonly packedCountMax = Number.POSITIVE_INFINITY;
  readonly #id = ++lastId;
  readonly #threads: CommitThreads;
  readonly #origin: Origin;
  readonly #closeReader: () => Promise<void>;
  readonly #waiting: Change[] = [];
  #thread: IoThread | undefined;
  #committing: Promise<void> | undefined;

  constructor(threads: CommitThreads, origin: Origin, closeReader: () => Promise<void>) {
    this.#threads = threads;
    this.#origin = origin;
    this.#closeReader = closeReader;
  }

  /** Opens the environment on the thread now, which the first change would do otherwise. */
  attach(): Promise<void> {
    return this.write([]);
  }

  write(records: readonly StoreWrite[], isAppend = false): Promise<void> {
    return this.#add(isAppend ? packedKinds.append : packedKinds.put, records);
  }

  writePacked(parts: PackedWrites, last: readonly StoreWrite[]): Promise<void> {
    return this.#add(packedKinds.put, last, parts);
  }

  clear(): Promise<void> {
    return this.#add(packedKinds.clear, [{ key: new Uint8Array(0), value: new Uint8Array(0) }]);
  }

  async close(): Promise<void> {
    while (this.#committing !== undefined) await this.#committing;
    // The reader closes last, because `lmdb` then frees objects that belong to its thread.
    if (this.#thread !== undefined) {
      await this.#run({ name: 'detach', args: [this.#id] });
      this.#thread.held--;
      this.#thread = undefined;
    }
    await this.#closeReader();
  }

  #add(kind: number, records: readonly StoreWrite[], packed: PackedWrites = []): Promise<void> {
    let length = packed.reduce((sum, part) => sum + part.length, 0);
    for (const { key, value } of records)
      length += packedHeadBytes + key.length + (value?.length ?? 0);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ packed, kind, records, length, resolve, reject });
      this.#committing ??= this.#commitAll();
    });
  }

  async #commitAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      const changes = takeFitting(this.#waiting);
      try {
        await this.#commit(changes);
        for (const change of changes) change.resolve();
      } catch (error) {
        for (const change of changes) change.reject(error);
      }
    }
    this.#committing = undefined;
  }

  async #commit(changes: readonly Change[]): Promise<void> {
    if (this.#thread === undefined) {
      const { file, inode, settings } = this.#origin;
      const args = [this.#id, this.#threads.lmdbPath(), file, inode, settings];
      this.#thread = await this.#run({ name: 'attach', args });
      this.#thread.held++;
    }
    const length = changes.reduce((sum, change) => sum + change.length, 0);
    const fill = (bytes: Uint8Array) => pack(changes, bytes);
    await this.#run({ name: 'commit', args: [this.#id, length], length, fill });
  }

  #run(call: Omit<IoCall, 'done'>): Promise<IoThread> {
    return new Promise((resolve, reject) => {
      this.#threads.run({
        ...call,
        thread: this.#thread,
        done: (error, _value, _bytes, thread) => (error ? reject(error) : resolve(thread)),
      });
    });
  }
}

/** Takes the first change, and as many more as fit the thread's scratch memory. */
function takeFitting(waiting: Change[]): Change[] {
  let [count, length] = [1, waiting[0]!.length];
  while (count < waiting.length && length + waiting[count]!.length <= scratchBytes)
    length += waiting[count++]!.length;
  return waiting.splice(0, count);
}

/** Writes the changes as ports/packed-writes.ts describes. `commit` in io/io-program.ts reads them. */
async function pack(changes: readonly Change[], bytes: Uint8Array): Promise<void> {
  const head = new DataView(bytes.buffer);
  let at = 0;
  let sliceEnd = sliceBytes;
  for (const { packed, kind, records } of changes) {
    for (const part of packed) {
      if (at >= sliceEnd) {
        await slices.next();
        sliceEnd = at + sliceBytes;
      }
      // `set` copies to shared memory byte by byte, unless both sides are aligned.
      if (part.length > 0) Buffer.from(bytes.buffer, at, part.length).fill(part);
      at += part.length;
    }
    for (const { key, value } of records) {
      const own = value === undefined ? packedKinds.remove : kind;
      writePackedHead(head, at, own, key.length, value?.length ?? 0);
      bytes.set(key, at + packedHeadBytes);
      at += packedHeadBytes + key.length;
      if (value !== undefined) bytes.set(value, at);
      at += value?.length ?? 0;
    }
  }
}
