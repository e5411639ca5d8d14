/**
 * Disk: one member's directory tree and its files.
 *
 * Nothing may be acknowledged before its fsync completes, and after a crash a member must either
 * recover or fail with a coded error. This port therefore makes only weak guarantees:
 *
 * - A completed write may be lost, in whole or in part, until a sync that started after it
 *   completes. Until then it may also be torn: some sectors new, some old.
 * - A power loss may undo a file's creation, rename or removal until its directory is synced
 *   ({@link Disk.syncDirectory}). Content and name are synced separately.
 * - After a failed sync the file's content on disk is unknown, and a later successful sync proves
 *   nothing (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020). The member
 *   must stop.
 * - A write that stored fewer bytes than it was given (a full disk does that without an error) is
 *   reported as `short-write`.
 *
 * Paths are relative to the root, which is the empty string, and components are separated by `/`. A
 * component is 1 … 200 of the characters `a–z A–Z 0–9 . _ -`, and neither `.` nor `..`, so that
 * paths are portable and never leave the root. Two names that differ only in case must not be used
 * in one directory. Any other path fails with `invalid-config`.
 *
 * Every operation may fail with `disk-failed` (an I/O error), `permission-denied` or
 * `too-many-files`; each method lists its other codes. `details` holds `path` and `system`, the
 * platform's error name (`EIO`).
 */
import type { Answer, Done } from './callbacks.ts';

/** The maximum length of a path component. It leaves space for a temporary file's suffix. */
export const nameCharactersMax = 200;

/** The maximum size of one read or write. */
export const transferBytesMax = 2 ** 30;

/** The maximum file size, so that positions and sizes stay exact integers. */
export const fileBytesMax = 2 ** 52;

/**
 * The mode of {@link Disk.open}. `read`: an existing file, read-only. `write`: an existing file,
 * read-write. `create`: a new file, read-write; fails if it exists.
 */
export type OpenMode = 'read' | 'write' | 'create';

/** The result of {@link Disk.stat}. */
export interface FileInfo {
  readonly kind: 'file' | 'directory';
  /** The file's length; 0 for a directory. */
  readonly sizeBytes: number;
}

/** The capacity of a volume. */
export interface Space {
  /** Bytes that this process may still allocate. */
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** What a disk budget holds for flushes in progress. `freeBytes` excludes it. */
  readonly flushingBytes?: number;
}

/** One directory tree. All its files and directories are readable by their owner only. */
export interface Disk {
  /**
   * Creates a directory and its parents, durably if the platform allows. Succeeds if it already
   * exists.
   */
  makeDirectory(path: string, done: Done): void;
  /** Lists a directory, sorted by UTF-16 code unit. Fails with `file-not-found`. */
  list(path: string, answer: Answer<readonly string[]>): void;
  /** Reads a file's or directory's metadata. Fails with `file-not-found`. */
  stat(path: string, answer: Answer<FileInfo>): void;
  /**
   * Opens a file. Errors: `file-not-found` (also when it is a directory); `file-exists` (mode
   * `create`); `disk-full` (mode `create`). A created file's name is durable only after its
   * directory was synced.
   */
  open(path: string, mode: OpenMode, answer: Answer<DiskFile>): void;
  /** Reads an entire small file. Errors: `file-not-found`; `file-too-large` beyond `bytesMax`. */
  readWhole(path: string, bytesMax: number, answer: Answer<Uint8Array>): void;
  /**
   * Replaces a small file atomically: writes and syncs a sibling with the suffix `.tmp`, renames it
   * over the file, and syncs the directory. A crash leaves the old or the new content; after
   * completion, the new. Two calls for one path must not overlap.
   * `disk-full`, `short-write`: the old content remains. `disk-sync-failed`: either may remain.
   */
  writeAtomically(path: string, content: Uint8Array, done: Done): void;
  /**
   * Renames a file or directory within its directory (otherwise `invalid-config`). A file replaces
   * an existing file. Errors: `file-not-found`; `file-exists` (the target is a directory, or a
   * directory would replace a file); `file-in-use` (on Windows, if either is open). Not durable
   * until the directory is synced.
   */
  rename(from: string, to: string, done: Done): void;
  /**
   * Removes a file or an empty directory. Errors: `file-not-found`; `directory-not-empty`;
   * `file-in-use` (on Windows, when it is open). Not durable before the directory is synced.
   * @param mayPause while it returns true, a large file is freed in steps. A process that has the
   * file open sees it shrink.
   */
  remove(path: string, done: Done, mayPause?: () => boolean): void;
  /**
   * Makes a directory's current entries durable. Does nothing on Windows, where entries become
   * durable in order, at the latest with the next file sync. Errors: `file-not-found`,
   * `disk-sync-failed`.
   */
  syncDirectory(path: string, done: Done): void;
  /** Reports the volume's free space, so that a member can keep a reserve for compaction. */
  space(answer: Answer<Space>): void;
  /** The bytes that the whole tree occupies, with its stores and any foreign files. For `diskBytesMax`. */
  size?(answer: Answer<number>): void;
  /**
   * Locks a directory exclusively until it is released or the process exits, even by SIGKILL and
   * even if its process id is reused. `directory-locked` if any process, including this one, holds
   * the lock; `file-not-found`.
   */
  lock(path: string, answer: Answer<DirectoryLock>): void;
}

/** A directory held by this process. */
export interface DirectoryLock {
  /** Releases the lock. Call it once. */
  release(done: Done): void;
}

/**
 * An open file. Operations may run concurrently, since each has its own position. Concurrent writes
 * to the same bytes have an undefined result. A sync covers the writes that had completed when it
 * started. Do not modify buffers until their write completes. Call `close` only after all other
 * operations have completed, and start none afterwards.
 */
export interface DiskFile {
  readonly path: string;
  /**
   * Writes the buffers consecutively from `position`. Writing past the end extends the file, and
   * gaps read as zeros. `disk-full`, `short-write`: some bytes may have been written.
   */
  write(buffers: readonly Uint8Array[], position: number, done: Done): void;
  /**
   * A {@link write} that completes when these bytes are durable, along with the file size if it is
   * needed to read them back. The log uses it for every batch. It takes one thread pool round trip
   * if the platform allows, and does not sync other writes.
   * `disk-full`, `short-write`: none of it counts as durable. `disk-sync-failed`: the member must
   * stop.
   */
  writeAndSync(buffers: readonly Uint8Array[], position: number, done: Done): void;
  /**
   * Makes everything written so far durable, with the size if that is needed to read it back, but
   * not the file's name. After `disk-sync-failed` the content is unknown, and the member must stop.
   */
  sync(done: Done): void;
  /**
   * Durably extends the file to at least `sizeBytes` with allocated zeros. Later writes in that
   * range need no new space and no metadata sync, so they are twice as fast and never fail with
   * `disk-full`. Errors: `disk-full` (the file size is then unknown), `short-write`,
   * `disk-sync-failed`.
   * @param mayPause while it returns true, this leaves most of the disk's time to other writes
   */
  preallocate(sizeBytes: number, done: Done, mayPause?: () => boolean): void;
  /** Reads up to `into.length` bytes and reports the count, which is lower only at end of file. */
  read(into: Uint8Array, position: number, answer: Answer<number>): void;
  /** Truncates, or extends with zeros that may be sparse. Not durable until a sync. */
  truncate(sizeBytes: number, done: Done): void;
  size(answer: Answer<number>): void;
  close(done: Done): void;
}
