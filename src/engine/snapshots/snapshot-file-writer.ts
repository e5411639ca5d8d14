/**
 * Writes a snapshot to a temporary file, then syncs and renames it, so a file with the final name
 * is complete. It syncs periodically so that the last sync does not delay the log's syncs.
 */
import { assert } from '../../base/assert.ts';
import { ByteWriter } from '../../base/binary.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import { snapshotDirectory } from '../log/format.ts';

/** The maximum number of queued bytes. At the limit, callers must wait for the disk. */
export const waitingBytesMax = 2 ** 20;

const syncEveryBytes = 4 * 2 ** 20;

export class SnapshotFileWriter {
  readonly #disk: DiskRequests;
  readonly #temporary: string;
  readonly #path: string;
  /**
   * One buffer fills while the other is written. They are reused, because V8 runs a full collection
   * of the host's heap per few dozen megabytes of new buffers.
   */
  #waiting = new ByteWriter();
  #writing = new ByteWriter();
  #waitingBytes = 0;
  #busy = true;
  #unsyncedBytes = 0;
  #finishing: ((error: QuorateError | null) => void) | undefined;
  #abandoned = false;
  /** The number of bytes written, which is the offset of the next write. */
  writtenBytes = 0;
  failed: QuorateError | undefined;

  /** Creates the temporary file, replacing any existing one. */
  constructor(disk: DiskRequests, paths: { readonly temporary: string; readonly path: string }) {
    this.#disk = disk;
    this.#temporary = paths.temporary;
    this.#path = paths.path;
    this.#disk.run({ type: 'create', path: this.#temporary, sizeBytes: 0 }, (error) => {
      this.#busy = false;
      this.#continue(error);
    });
  }

  /** Whether more data may be appended now. */
  get ready(): boolean {
    return this.#waitingBytes < waitingBytesMax && this.failed === undefined;
  }

  /** Appends a copy of the bytes. */
  append(bytes: Uint8Array): void {
    assert(this.#finishing === undefined, 'data was written after the end of a snapshot');
    if (this.failed !== undefined) return;
    this.#waiting.raw(bytes);
    this.#waitingBytes += bytes.length;
    this.#write();
  }

  /** Makes the file durable under its final name. On failure, removes the temporary file. */
  finish(then: (error: QuorateError | null) => void): void {
    this.#finishing = then;
    if (!this.#busy) this.#continue(this.failed ?? null);
  }

  /** Aborts the file, after which nothing may be appended. Calls `then` once it is removed. */
  abandon(then: () => void = () => {}): void {
    this.#waiting.clear();
    this.#waitingBytes = 0;
    this.#abandoned = true;
    this.#finishing = then;
    if (!this.#busy) this.#continue(null);
  }

  #write(): void {
    if (this.#busy || this.#waiting.length === 0) return;
    [this.#writing, this.#waiting] = [this.#waiting, this.#writing.clear()];
    const buffers = [this.#writing.finish()];
    const bytes = this.#waitingBytes;
    this.#busy = true;
    const position = this.writtenBytes;
    const path = this.#temporary;
    this.#disk.run({ type: 'write', path, position, buffers, sync: false }, (error) => {
      this.#busy = false;
      this.#waitingBytes = Math.max(0, this.#waitingBytes - bytes);
      if (error === null) this.writtenBytes += bytes;
      this.#unsyncedBytes += bytes;
      this.#continue(error);
    });
  }

  #continue(error: QuorateError | null): void {
    if (error !== null) this.failed ??= error;
    if (this.failed !== undefined || this.#abandoned) {
      this.#waiting.clear();
      this.#waitingBytes = 0;
      return this.#end(this.failed ?? null);
    }
    if (this.#unsyncedBytes >= syncEveryBytes) return this.#sync();
    this.#write();
    if (!this.#busy && this.#finishing !== undefined) this.#publish();
  }

  #sync(): void {
    this.#busy = true;
    this.#unsyncedBytes = 0;
    this.#disk.run({ type: 'sync', path: this.#temporary }, (error) => {
      this.#busy = false;
      this.#continue(error);
    });
  }

  #publish(): void {
    this.#busy = true;
    const tasks = [
      { type: 'sync' as const, path: this.#temporary },
      { type: 'rename' as const, from: this.#temporary, to: this.#path },
      { type: 'sync-directory' as const, path: snapshotDirectory },
    ];
    this.#disk.inOrder(tasks, (error) => {
      if (error !== null) this.failed ??= error;
      this.#end(error);
    });
  }

  #end(error: QuorateError | null): void {
    const finishing = this.#finishing;
    if (finishing === undefined) return;
    this.#finishing = undefined;
    if (error === null && !this.#abandoned) return finishing(null);
    this.#disk.run({ type: 'remove', path: this.#temporary }, () => finishing(error));
  }
}
