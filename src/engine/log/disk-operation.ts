/**
 * Disk operations as data, which a driver executes through the Disk port, using the port's paths.
 * In-flight operations may run concurrently and in any order, so callers must wait for one before
 * issuing another that depends on it.
 *
 * A driver caches open files by path and may close them when idle. It closes the affected files
 * before `rename` and `remove`, as Windows requires.
 */
import type { QuorateError } from '../../base/errors.ts';
import type { FileInfo, Space } from '../../ports/disk.ts';

/** The kinds of disk operation, with their arguments. */
export type DiskTask =
  /** Creates missing parent directories too. */
  | { readonly type: 'make-directory'; readonly path: string }
  /** Returns the names in the directory. */
  | { readonly type: 'list'; readonly path: string }
  /** Returns the file's metadata. */
  | { readonly type: 'stat'; readonly path: string }
  /** Returns the contents of a small file. */
  | { readonly type: 'read-whole'; readonly path: string; readonly bytesMax: number }
  | { readonly type: 'write-atomically'; readonly path: string; readonly content: Uint8Array }
  /**
   * Makes a new file; with `sizeBytes` above 0 it is preallocated and synced. The name is not
   * durable before the directory is synced. A file of that name is removed first.
   */
  | {
      readonly type: 'create';
      readonly path: string;
      readonly sizeBytes: number;
      /** See `DiskFile.preallocate`. */
      readonly mayPause?: (() => boolean) | undefined;
    }
  /** With `sync`, completes once these bytes are durable. Other unsynced data is not flushed. */
  | {
      readonly type: 'write';
      readonly path: string;
      readonly position: number;
      readonly buffers: readonly Uint8Array[];
      readonly sync: boolean;
    }
  /** Everything written to the file so far becomes durable. */
  | { readonly type: 'sync'; readonly path: string }
  /** Returns the bytes read, which are fewer than requested only at the end of the file. */
  | {
      readonly type: 'read';
      readonly path: string;
      readonly position: number;
      readonly lengthBytes: number;
      /** A buffer of at least that length to read into, instead of a new one. */
      readonly into?: Uint8Array | undefined;
    }
  | { readonly type: 'truncate'; readonly path: string; readonly sizeBytes: number }
  /** The file will not be needed soon. */
  | { readonly type: 'close'; readonly path: string }
  | { readonly type: 'rename'; readonly from: string; readonly to: string }
  | {
      readonly type: 'remove';
      readonly path: string;
      readonly mayPause?: (() => boolean) | undefined;
    }
  | { readonly type: 'sync-directory'; readonly path: string }
  /** Returns the available space on the volume. */
  | { readonly type: 'space' };

/** A task with the id under which its completion is reported. */
export interface DiskOperation {
  readonly id: number;
  readonly task: DiskTask;
}

/** An operation's return value, or `null` if it has none. */
export type DiskAnswer = null | Uint8Array | readonly string[] | FileInfo | Space;

/** An operation's return value or error. */
export type DiskResult = DiskAnswer | QuorateError;
