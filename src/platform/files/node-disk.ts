/**
 * Implements the Disk port on Node. Rare operations use promises for readability; those on open
 * files, in node-file.ts, do not.
 */

import { join } from 'node:path';
import { promisify } from 'node:util';
import { QuorateError } from '../../base/errors.ts';
import type { Answer, Done } from '../../ports/callbacks.ts';
import type { DirectoryLock, Disk, DiskFile, FileInfo, OpenMode, Space } from '../../ports/disk.ts';
import { checkRename, parentPath, pathParts } from '../../ports/disk-path.ts';
import { fs } from '../io/system.ts';
import { type SystemProfile, systemProfile } from '../process/system-profile.ts';
import { diskError, type Place, syncError } from '../system-errors.ts';
import { foreignFile } from './data-directory.ts';
import { lockDirectory } from './directory-lock.ts';
import { spaceOf } from './disk-space.ts';
import { rename, syncDirectory, syncHandle } from './durable-files.ts';
import { unlinkGradually } from './gradual-unlink.ts';
import { NodeFile } from './node-file.ts';
import { treeSize } from './tree-size.ts';

const { O_RDONLY, O_RDWR, O_CREAT, O_EXCL } = fs.constants;
const flagsOf: Readonly<Record<OpenMode, number>> = {
  read: O_RDONLY,
  write: O_RDWR,
  create: O_RDWR | O_CREAT | O_EXCL,
};

/** See {@link Disk}. */
export class NodeDisk implements Disk {
  readonly #root: string;
  readonly #profile: SystemProfile;

  /**
   * @param root the directory that paths are relative to; `makeDirectory('')` creates it.
   * @param profile for tests; defaults to the current platform's.
   */
  constructor(root: string, profile: SystemProfile = systemProfile()) {
    this.#root = root;
    this.#profile = profile;
  }

  makeDirectory(path: string, done: Done): void {
    finish(
      done,
      this.#run(path, 'making', (at) => this.#makeDirectory(at, path)),
    );
  }

  list(path: string, answer: Answer<readonly string[]>): void {
    const names = async (at: string) => (await fs.promises.readdir(at)).sort();
    settle(answer, this.#run(path, 'listing', names));
  }

  stat(path: string, answer: Answer<FileInfo>): void {
    const look = async (at: string): Promise<FileInfo> => {
      const stats = await fs.promises.lstat(at);
      return stats.isDirectory()
        ? { kind: 'directory', sizeBytes: 0 }
        : { kind: 'file', sizeBytes: stats.size };
    };
    settle(answer, this.#run(path, 'reading metadata of', look));
  }

  open(path: string, mode: OpenMode, answer: Answer<DiskFile>): void {
    const parts = pathParts(path);
    if (parts instanceof QuorateError) {
      process.nextTick(answer, parts);
      return;
    }
    const at = join(this.#root, ...parts);
    const place = { path, at };
    fs.open(at, flagsOf[mode], 0o600, (error, descriptor) => {
      if (error !== null) return answer(this.#failed('opening', place, error));
      fs.fstat(descriptor, (failed, stats) => {
        if (failed === null && stats.isFile()) {
          const reopen = {
            durable: () => this.#openDurable(at, mode),
            direct: () => this.#openDirect(at, mode),
          };
          answer(new NodeFile(place, descriptor, reopen));
          return;
        }
        // Linux allows opening a directory for reading; the port does not.
        const reason = failed ?? Object.assign(new Error('not a file'), { code: 'EISDIR' });
        fs.close(descriptor, () => answer(this.#failed('opening', place, reason)));
      });
    });
  }

  readWhole(path: string, bytesMax: number, answer: Answer<Uint8Array>): void {
    const read = async (at: string): Promise<Uint8Array> => {
      const handle = await fs.promises.open(at, O_RDONLY);
      try {
        const { size } = await handle.stat();
        if (size > bytesMax) throw tooLarge(path, size, bytesMax);
        const content = new Uint8Array(size);
        const { bytesRead } = await handle.read(content, 0, size, 0);
        return content.subarray(0, bytesRead);
      } finally {
        await handle.close();
      }
    };
    settle(answer, this.#run(path, 'reading', read));
  }

  writeAtomically(path: string, content: Uint8Array, done: Done): void {
    finish(
      done,
      this.#run(path, 'writing', (at) => this.#writeAtomically(at, path, content)),
    );
  }

  rename(from: string, to: string, done: Done): void {
    const wrong = checkRename(from, to);
    if (wrong !== null) {
      process.nextTick(done, wrong);
      return;
    }
    finish(
      done,
      this.#run(from, 'renaming', (at) => this.#rename(at, from, to)),
    );
  }

  remove(path: string, done: Done, mayPause = (): boolean => false): void {
    const remove = async (at: string): Promise<void> => {
      const stats = await fs.promises.lstat(at);
      await (stats.isDirectory() ? fs.promises.rmdir(at) : unlinkGradually(at, stats, mayPause));
    };
    finish(done, this.#run(path, 'removing', remove));
  }

  syncDirectory(path: string, done: Done): void {
    finish(
      done,
      this.#run(path, 'syncing', (at) => this.#syncDirectory(at, path)),
    );
  }

  space(answer: Answer<Space>): void {
    const look = async (at: string): Promise<Space> => {
      const { freeBytes, totalBytes } = spaceOf(await fs.promises.statfs(at));
      return { freeBytes, totalBytes };
    };
    settle(answer, this.#run('', 'reading metadata of', look));
  }

  size(answer: Answer<number>): void {
    settle(answer, this.#run('', 'measuring', treeSize));
  }

  lock(path: string, answer: Answer<DirectoryLock>): void {
    settle(
      answer,
      this.#run(path, 'locking', (at) => {
        const foreign = foreignFile(this.#root, path);
        if (foreign === undefined) return lockDirectory(at, path, this.#profile);
        const text = `${join(this.#root, foreign)} is not Quorate's, and a member needs that name: set \`dataDir\` to a directory of its own`;
        throw new QuorateError('wrong-directory', text);
      }),
    );
  }

  async #run<T>(path: string, doing: string, work: (at: string) => Promise<T>): Promise<T> {
    const parts = pathParts(path);
    if (parts instanceof QuorateError) throw parts;
    const at = join(this.#root, ...parts);
    try {
      return await work(at);
    } catch (error) {
      throw this.#failed(doing, { path, at }, error);
    }
  }

  async #makeDirectory(at: string, path: string): Promise<void> {
    const first = fs.mkdirSync(at, { recursive: true, mode: 0o700 });
    if (first === undefined) return;
    // Sync each new directory's parent, up to the first directory that already existed.
    for (let made = at; ; made = join(made, '..')) {
      await this.#syncDirectory(join(made, '..'), path);
      if (made.length <= first.length) return;
    }
  }

  async #writeAtomically(at: string, path: string, content: Uint8Array): Promise<void> {
    const temporary = `${at}.tmp`;
    try {
      const handle = await fs.promises.open(temporary, 'w', 0o600);
      try {
        const { bytesWritten } = await handle.write(content, 0, content.length, 0);
        if (bytesWritten !== content.length) {
          throw new QuorateError(
            'short-write',
            `writing ${path}: only ${bytesWritten} of ${content.length} bytes were written`,
            { details: { path, wanted: content.length, written: bytesWritten } },
          );
        }
        await synced({ path, at }, syncHandle(handle, 'datasync'));
      } finally {
        await handle.close();
      }
      await rename(temporary, at, this.#profile);
    } catch (error) {
      await fs.promises.unlink(temporary).catch(() => {});
      throw error;
    }
    await this.#syncDirectory(join(at, '..'), path);
  }

  async #rename(at: string, from: string, to: string): Promise<void> {
    const target = join(this.#root, to);
    const [source, replaced] = await Promise.all([
      fs.promises.lstat(at),
      fs.promises.lstat(target).catch(() => undefined),
    ]);
    if (replaced !== undefined && from !== to) {
      if (source.isDirectory() || replaced.isDirectory()) {
        throw new QuorateError('file-exists', `renaming ${from}: ${to} already exists`, {
          details: { path: from, to },
        });
      }
    }
    await rename(at, target, this.#profile);
  }

  async #syncDirectory(at: string, path: string): Promise<void> {
    try {
      await syncDirectory(at, this.#profile);
    } catch (error) {
      // Failing to open a directory is not a sync failure: nothing has been lost.
      const { syscall } = error as NodeJS.ErrnoException;
      if (syscall === 'open' || syscall === 'access') throw error;
      throw syncError(error, { path: parentPath(path), at });
    }
  }

  async #openDurable(at: string, mode: OpenMode): Promise<number> {
    const { durableWriteFlag } = this.#profile;
    if (durableWriteFlag === null || mode === 'read') return -1;
    return promisify(fs.open)(at, O_RDWR | durableWriteFlag);
  }

  async #openDirect(at: string, mode: OpenMode): Promise<number> {
    const { directWriteFlag } = this.#profile;
    if (directWriteFlag === null || mode === 'read') return -1;
    try {
      return await promisify(fs.open)(at, O_RDWR | directWriteFlag);
    } catch {
      // The file is already open, so the caller can use ordinary writes, which report any real fault.
      return -1;
    }
  }

  #failed(doing: string, place: Place, error: unknown): QuorateError {
    return diskError(error, { ...place, doing, inUse: this.#profile.inUseErrors });
  }
}

function tooLarge(path: string, size: number, bytesMax: number): QuorateError {
  return new QuorateError(
    'file-too-large',
    `reading ${path}: ${size} bytes exceed the limit of ${bytesMax}`,
    {
      details: { path, size, bytesMax },
    },
  );
}

async function synced(place: Place, sync: Promise<void>): Promise<void> {
  try {
    await sync;
  } catch (error) {
    throw syncError(error, place);
  }
}

/** Calls back outside the promise, so that a callback's exception is not a rejection. */
function settle<T>(answer: Answer<T>, promise: Promise<T>): void {
  promise.then(
    (value) => process.nextTick(answer, value),
    (error: QuorateError) => process.nextTick(answer, error),
  );
}

function finish(done: Done, promise: Promise<void>): void {
  promise.then(
    () => process.nextTick(done, null),
    (error: QuorateError) => process.nextTick(done, error),
  );
}
