/**
 * An open file on Node. The hot path is `writeAndSync`: one call to a thread of libuv's pool, which
 * on Linux writes through a second descriptor opened with O_DSYNC, so that write and sync are one
 * system call on one thread and one wake-up of the event loop. Measured (4 KiB, preallocated): a
 * fifth less time and CPU than a write and an fdatasync by callback, and no worse than writing
 * synchronously, which would stall the loop when the page cache is throttled.
 */
import fs from 'node:fs';
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Answer, Done } from '../../ports/callbacks.ts';
import { type DiskFile, fileBytesMax, transferBytesMax } from '../../ports/disk.ts';
import { diskError, type Place, syncError } from '../system-errors.ts';

/**
 * How many zeros are written at once while a file is preallocated. Linux sizes page-cache folios by the
 * write that creates them, and each later sync scans a whole folio: after small pieces a synced write
 * takes a quarter less CPU. Large pieces keep up when the event loop turns slowly.
 */
const chunkBytes = { small: 128 * 1024, large: 1024 * 1024 };
const slowChunkMs = 4;
/**
 * Preallocation syncs at multiples of this. One sync of a whole segment would occupy the disk for
 * hundreds of milliseconds, and every commit would queue behind it.
 */
const fillSyncBytes = chunkBytes.large;
const fillPauseMs = 50;

let zeros: Uint8Array | undefined;

/** See {@link DiskFile}. */
export class NodeFile implements DiskFile {
  readonly path: string;
  readonly #place: Place;
  readonly #descriptor: number;
  /** Opens a second descriptor whose writes are durable on return, or returns −1 if it cannot. */
  readonly #openDurable: () => number;
  #durableDescriptor: number | undefined;
  #pending = 0;
  #closed = false;

  constructor(place: Place, descriptor: number, openDurable: () => number) {
    this.path = place.path;
    this.#place = place;
    this.#descriptor = descriptor;
    this.#openDurable = openDurable;
  }

  write(buffers: readonly Uint8Array[], position: number, done: Done): void {
    this.#write(this.#descriptor, buffers, position, (error) => {
      done(error === null ? null : this.#failed('writing', error));
    });
  }

  writeAndSync(buffers: readonly Uint8Array[], position: number, done: Done): void {
    this.#check(position);
    let durable: number;
    try {
      this.#durableDescriptor ??= this.#openDurable();
      durable = this.#durableDescriptor;
    } catch (error) {
      process.nextTick(done, this.#failed('opening', error));
      return;
    }
    if (durable === -1) {
      this.write(buffers, position, (error) => {
        if (error === null) this.sync(done);
        else done(error);
      });
      return;
    }
    this.#write(durable, buffers, position, (error) => {
      if (error === null) return done(null);
      const failed = this.#failed('writing', error);
      // An I/O error in a durable write may come from its sync, so the content is unknown.
      done(failed.code === 'disk-failed' ? syncError(error, this.#place) : failed);
    });
  }

  sync(done: Done): void {
    this.#begin();
    fs.fdatasync(this.#descriptor, (error) => {
      this.#pending--;
      done(error === null ? null : syncError(error, this.#place));
    });
  }

  preallocate(sizeBytes: number, done: Done, mayPause = (): boolean => false): void {
    this.#check(sizeBytes);
    this.size((answer) => {
      if (answer instanceof QuorateError) done(answer);
      else if (answer >= sizeBytes) done(null);
      else this.#fill(answer, sizeBytes, done, mayPause);
    });
  }

  read(into: Uint8Array, position: number, answer: Answer<number>): void {
    this.#check(position);
    assert(into.length <= transferBytesMax, () => `a read of ${into.length} bytes is too long`);
    this.#begin();
    fs.read(this.#descriptor, into, 0, into.length, position, (error, count) => {
      this.#pending--;
      answer(error === null ? count : this.#failed('reading', error));
    });
  }

  truncate(sizeBytes: number, done: Done): void {
    this.#check(sizeBytes);
    this.#begin();
    fs.ftruncate(this.#descriptor, sizeBytes, (error) => {
      this.#pending--;
      done(error === null ? null : this.#failed('truncating', error));
    });
  }

  size(answer: Answer<number>): void {
    this.#begin();
    fs.fstat(this.#descriptor, (error, stats) => {
      this.#pending--;
      answer(error === null ? stats.size : this.#failed('reading metadata of', error));
    });
  }

  close(done: Done): void {
    assert(!this.#closed, () => `${this.path} is closed`);
    assert(this.#pending === 0, () => `${this.path} was closed with operations in flight`);
    this.#closed = true;
    const durable = this.#durableDescriptor ?? -1;
    const closeFirst = (error: NodeJS.ErrnoException | null | undefined): void => {
      fs.close(this.#descriptor, (other) => {
        const failed = error ?? other;
        done(failed ? this.#failed('closing', failed) : null);
      });
    };
    if (durable === -1) closeFirst(null);
    else fs.close(durable, closeFirst);
  }

  /** Writes zeros from `position` up to `end`, and syncs. */
  #fill(
    position: number,
    end: number,
    done: Done,
    mayPause: () => boolean,
    bytes = chunkBytes.small,
  ): void {
    if (position === end) {
      this.sync(done);
      return;
    }
    zeros ??= new Uint8Array(chunkBytes.large);
    // Align the chunks, so that only the first and last can cover partial pages.
    const length = Math.min(bytes - (position % bytes), end - position);
    const startMs = performance.now();
    this.write([zeros.subarray(0, length)], position, (error) => {
      const next = performance.now() - startMs > slowChunkMs ? chunkBytes.large : chunkBytes.small;
      const reached = position + length;
      const proceed: Done = (failed) =>
        failed === null ? this.#fill(reached, end, done, mayPause, next) : done(failed);
      if (error !== null || reached === end || reached % fillSyncBytes !== 0) return proceed(error);
      this.sync((failed) => {
        if (failed === null && mayPause()) setTimeout(proceed, fillPauseMs, null);
        else proceed(failed);
      });
    });
  }

  #write(
    descriptor: number,
    buffers: readonly Uint8Array[],
    position: number,
    done: (error: unknown) => void,
  ): void {
    this.#check(position);
    let wanted = 0;
    for (const buffer of buffers) wanted += buffer.length;
    assert(wanted <= transferBytesMax, () => `a write of ${wanted} bytes is too long`);
    this.#begin();
    const finished = (error: NodeJS.ErrnoException | null, written: number): void => {
      this.#pending--;
      if (error === null && written !== wanted) done(this.#short(wanted, written));
      else done(error);
    };
    if (buffers.length === 1) {
      fs.write(descriptor, buffers[0]!, 0, wanted, position, finished);
    } else {
      fs.writev(descriptor, buffers, position, finished);
    }
  }

  #begin(): void {
    assert(!this.#closed, () => `${this.path} is closed`);
    this.#pending++;
  }

  #check(position: number): void {
    assert(!this.#closed, () => `${this.path} is closed`);
    assert(
      Number.isSafeInteger(position) && position >= 0 && position <= fileBytesMax,
      () => `invalid file position ${position}`,
    );
  }

  #failed(doing: string, error: unknown): QuorateError {
    return diskError(error, { ...this.#place, doing });
  }

  #short(wanted: number, written: number): QuorateError {
    return new QuorateError(
      'short-write',
      `writing ${this.path}: only ${written} of ${wanted} bytes were written`,
      { details: { path: this.path, wanted, written } },
    );
  }
}
