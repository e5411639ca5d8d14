/** File access for offline commands: random-access reads, and creating a new directory. */
import fs from 'node:fs';
import path from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { isError } from '../../base/type-checks.ts';
import { diskError } from '../system-errors.ts';
import { removeTree, renameDurably } from './durable-files.ts';

/** An open file. Reading is synchronous: nothing else goes on. */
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
    for (let filled = 0; filled < bytes; ) {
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
 * Fills a directory beside the one that is wanted, and gives it its name when it is whole: there is
 * never half of it. Readable by this user only.
 *
 * @throws QuorateError `file-exists`, what `fill` throws, or what the disk failed with
 */
export async function makeDirectoryWhole<T>(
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
    // What is no error of the system's, such as a failed assertion, stays what it is.
    const isSystem = isError(error) && 'syscall' in error;
    throw isSystem ? diskError(error, { doing: 'making', path: directory }) : error;
  }
}

/**
 * Writes a file beside the one that is wanted, and gives it its name when it is whole and durable;
 * one of that name is replaced. Readable by this user only.
 *
 * @throws QuorateError what `fill` throws, or what the disk failed with
 */
export async function writeFileWhole<T>(
  file: string,
  fill: (write: (bytes: Uint8Array) => Promise<void>) => Promise<T>,
): Promise<T> {
  const wanted = path.resolve(file);
  const partial = `${wanted}.${process.pid}.part`;
  let handle: fs.promises.FileHandle | undefined;
  try {
    handle = await fs.promises.open(partial, 'wx', 0o600);
    const open = handle;
    const filled = await fill((bytes) => fs.promises.writeFile(open, bytes));
    await handle.sync();
    await handle.close();
    await renameDurably(partial, wanted);
    return filled;
  } catch (error) {
    await handle?.close().catch(() => {});
    if (handle !== undefined) await fs.promises.rm(partial, { force: true });
    const isSystem = isError(error) && 'syscall' in error;
    throw isSystem ? diskError(error, { doing: 'writing', path: file }) : error;
  }
}
