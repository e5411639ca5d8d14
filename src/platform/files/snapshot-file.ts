/** File access for offline commands: random-access reads, and creating a new directory. */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import { isError } from '../../base/type-checks.ts';
import { diskError } from '../system-errors.ts';
import { removeTree, renameDurably, syncHandle } from './durable-files.ts';

/** An open file. Reads are synchronous, since an offline command has nothing else to do. */
export class SnapshotFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly #descriptor: number;

  /** @throws QuorateError `file-not-found`, `permission-denied`, `disk-failed` */
  constructor(file: string) {
    this.path = file;
    try {
      this.#descriptor = fs.openSync(file, 'r');
      this.sizeBytes = fs.fstatSync(this.#descriptor).size;
    } catch (error) {
      throw diskError(error, { doing: 'opening', path: file });
    }
  }

  read(position: number, bytes: number): Uint8Array {
    const buffer = new Uint8Array(bytes);
    for (let filled = 0; filled < bytes;) {
      let taken: number;
      try {
        taken = fs.readSync(this.#descriptor, buffer, filled, bytes - filled, position + filled);
      } catch (error) {
        throw diskError(error, { doing: 'reading', path: this.path });
      }
      if (taken === 0) throw new QuorateError('snapshot-damaged', `${this.path} is truncated`);
      filled += taken;
    }
    return buffer;
  }

  close(): void {
    fs.closeSync(this.#descriptor);
  }
}

/**
 * Creates an owner-only directory atomically, by filling a temporary sibling and renaming it.
 * @throws QuorateError `file-exists`, an error from `fill`, or a disk error
 */
export async function makeDirectoryAtomically<T>(
  directory: string,
  fill: (path: string) => Promise<T>,
): Promise<T> {
  const wanted = path.resolve(directory);
  if (fs.existsSync(wanted)) {
    throw new QuorateError('file-exists', `the directory ${directory} already exists`);
  }
  let partial: string | undefined;
  try {
    fs.mkdirSync(path.dirname(wanted), { recursive: true });
    partial = fs.mkdtempSync(`${wanted}.part-`);
    fs.chmodSync(partial, 0o700);
    const filled = await fill(partial);
    await renameDurably(partial, wanted);
    return filled;
  } catch (error) {
    if (partial !== undefined) await removeTree(partial);
    // Errors that are not from a system call, such as failed assertions, pass through.
    const isSystem = isError(error) && has(error, 'syscall');
    throw isSystem ? diskError(error, { doing: 'making', path: directory }) : error;
  }
}

/**
 * Creates or replaces an owner-only file atomically, by writing and syncing a temporary sibling and
 * renaming it.
 * @throws QuorateError an error from `fill`, or a disk error
 */
export async function writeFileAtomically<T>(
  file: string,
  fill: (write: (bytes: Uint8Array) => Promise<void>) => Promise<T>,
): Promise<T> {
  const wanted = path.resolve(file);
  // A process id would repeat in containers, where a killed run's file would then block later runs.
  const partial = `${wanted}.${randomUUID().slice(0, 8)}.part`;
  const removeOnExit = (): void => fs.rmSync(partial, { force: true });
  process.once('exit', removeOnExit);
  let handle: fs.promises.FileHandle | undefined;
  try {
    handle = await fs.promises.open(partial, 'wx', 0o600);
    const open = handle;
    const filled = await fill((bytes) => fs.promises.writeFile(open, bytes));
    await syncHandle(handle);
    await handle.close();
    await renameDurably(partial, wanted);
    return filled;
  } catch (error) {
    await handle?.close().catch(() => {});
    if (handle !== undefined) await fs.promises.rm(partial, { force: true });
    const isSystem = isError(error) && has(error, 'syscall');
    throw isSystem ? diskError(error, { doing: 'writing', path: file }) : error;
  } finally {
    process.off('exit', removeOnExit);
  }
}
