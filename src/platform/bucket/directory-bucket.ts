/**
 * A bucket in a directory that processes, containers or machines share.
 *
 * `put` stores an object as the file `KEY`, and `swap` as the directory `KEY@versions`. Temporary
 * files are in `@staging/ID`. That directory is never removed and its name is random, so it also
 * proves that the bucket is still the one that was opened, and not an empty mount point.
 */

import path from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type {
  Bucket,
  BucketListOptions,
  BucketObject,
  BucketRequestOptions,
} from '../../ports/bucket.ts';
import { untilAborted } from '../../ports/until-aborted.ts';
import { slicedHash } from '../crypto/sliced-hash.ts';
import { outsideFs as fs } from '../io/system.ts';
import { plainBytes } from '../plain-bytes.ts';
import { systemCode } from '../system-errors.ts';
import { checkKey, isKeySegment } from './keys.ts';
import {
  attemptsMax,
  discard,
  isFound,
  makePrivateDirectory,
  missingCodes,
  removeIfEmpty,
  rename,
  syncDirectory,
  uniqueName,
  unless,
  writePrivateFile,
} from './shared-files.ts';
import {
  conditionsOf,
  currentVersion,
  deleteVersioned,
  prepareVersioned,
  publishVersioned,
  readVersioned,
  replaceVersioned,
} from './versioned-file.ts';

const versioned = '@versions';
/** A temporary file of this age is removed. If its writer was only paused, the write fails. */
const temporaryAgeMsMax = 3_600_000;
/** Each check takes turns of the event loop, which are long while a snapshot is made. */
const checksAtOnce = 32;

export class DirectoryBucket implements Bucket {
  readonly #root: string;
  readonly #staging: string;
  #sweptAtMs = Number.NEGATIVE_INFINITY;
  /** The object version that `get` last made durable, so that it is not synced again. */
  #synced: string | undefined;

  private constructor(root: string, id: string) {
    this.#root = root;
    this.#staging = path.join(root, '@staging', id);
  }

  /**
   * Opens the directory at an absolute path, and creates it if needed.
   * @throws QuorateError `bucket-failed`, `bucket-rejected`
   */
  static async open(root: string): Promise<DirectoryBucket> {
    try {
      const parent = path.join(root, '@staging');
      await makeWithParents(parent);
      let [id] = await stagingIds(parent);
      if (id === undefined) {
        // Processes that start together may each create a staging directory. All of them stay
        // valid.
        id = uniqueName();
        await makePrivateDirectory(path.join(parent, id));
        await syncDirectory(parent);
      }
      return new DirectoryBucket(root, id);
    } catch (error) {
      throw failure(error, `opening the bucket directory ${root}`, ['ENOTDIR', 'ENOENT']);
    }
  }

  get(key: string, options?: BucketRequestOptions): Promise<BucketObject | undefined> {
    return this.#request(`reading ${key}`, options, async () => {
      const at = this.#pathOf(key);
      await this.#refresh(key);
      const object = await readVersioned(at + versioned).catch((error: unknown) => {
        if (!hasCode(error, 'backup-damaged')) throw error;
        throw new QuorateError('backup-damaged', error.message, { details: { key } });
      });
      if (object !== undefined) {
        // Sync the object first: its writer may not have yet, and what is read must survive a power
        // loss.
        if (object.version !== this.#synced) await this.#syncParents(`${key}${versioned}/`);
        this.#synced = object.version;
        return { bytes: plainBytes(object.bytes), version: object.version };
      }
      const bytes = await readPlain(at);
      if (bytes === undefined) return undefined;
      const version = (await slicedHash('sha256', bytes)).toString('hex');
      return { bytes: plainBytes(bytes), version };
    });
  }

  put(key: string, bytes: Uint8Array, options?: BucketRequestOptions): Promise<void> {
    return this.#request(`writing ${key}`, options, async () => {
      const at = this.#pathOf(key);
      await this.#withTemporary(async (temporary) => {
        await writePrivateFile(temporary, bytes);
        await this.#publish(key, () => rename(temporary, at));
      });
    });
  }

  swap(
    key: string,
    bytes: Uint8Array,
    expected: string | undefined,
    options?: BucketRequestOptions,
  ): Promise<string | undefined> {
    return this.#request(`writing ${key}`, options, async () => {
      const at = this.#pathOf(key);
      if (expected !== undefined) return replaceVersioned(at + versioned, bytes, expected);
      if ((await unless(missingCodes, fs.promises.stat(at)))?.isFile()) return undefined;
      return this.#withTemporary(async (temporary) => {
        const version = await prepareVersioned(temporary, bytes);
        const isNew = await this.#publish(key, () => publishVersioned(temporary, at + versioned));
        // NFS may repeat a rename whose reply was lost and report a failure, so check whether it
        // happened.
        return isNew || (await currentVersion(at + versioned)) === version ? version : undefined;
      });
    });
  }

  list(prefix: string, options?: BucketListOptions): Promise<readonly string[]> {
    return this.#request(`listing ${JSON.stringify(prefix)}`, options, async () => {
      const keys = new Set<string>();
      for await (const key of this.#keys('', prefix, options?.startAfter ?? '')) {
        // The rest of a listing that has timed out would slow down its retry.
        if (options?.signal?.aborted) throw options.signal.reason;
        if (keys.add(key).size === options?.keysMax) break;
      }
      return [...keys];
    });
  }

  delete(key: string, options?: BucketRequestOptions): Promise<void> {
    return this.#request(`deleting ${key}`, options, async () => {
      const at = this.#pathOf(key);
      await this.#refresh(key);
      await this.#withTemporary((trash) => deleteVersioned(at + versioned, trash));
      if ((await unless(missingCodes, fs.promises.stat(at)))?.isFile())
        await isFound(fs.promises.unlink(at));
      await syncDirectory(path.dirname(at));
      for (const parent of this.#parentsOf(key).slice(1).reverse())
        if (!(await removeIfEmpty(parent))) break;
    });
  }

  #request<Value>(
    doing: string,
    options: BucketRequestOptions | undefined,
    work: () => Promise<Value>,
  ): Promise<Value> {
    return untilAborted(options?.signal, async () => {
      try {
        await this.#checkPresent();
        const value = await work();
        await this.#checkPresent();
        return value;
      } catch (error) {
        throw failure(error, `${doing} in the bucket directory ${this.#root}`);
      }
    });
  }

  async #checkPresent(): Promise<void> {
    if (await isFound(fs.promises.stat(this.#staging))) return;
    throw new Error('the directory was removed, replaced or unmounted after it was opened');
  }

  #pathOf(key: string): string {
    checkKey(key);
    return path.join(this.#root, key);
  }

  /** The directories that contain a key, starting with the root. */
  #parentsOf(key: string): string[] {
    const names = key.split('/');
    return names.map((_, depth) => path.join(this.#root, ...names.slice(0, depth)));
  }

  /** Reopens a key's directories, because NFS clients cache that a name is missing until then. */
  async #refresh(key: string): Promise<void> {
    for (const parent of this.#parentsOf(key))
      await (await unless(missingCodes, fs.promises.opendir(parent)))?.close();
  }

  /**
   * Syncs every parent directory, because the process that created one may have died before syncing
   * it.
   */
  async #syncParents(key: string): Promise<void> {
    for (const parent of this.#parentsOf(key).reverse()) await syncDirectory(parent);
  }

  /** Runs a rename to `key`, again if a concurrent `delete` has removed its empty parents. */
  async #publish<Value>(key: string, move: () => Promise<Value>): Promise<Value> {
    for (let attempt = 1; ; attempt++) {
      try {
        for (const parent of this.#parentsOf(key).slice(1)) await makePrivateDirectory(parent);
        const value = await move();
        await this.#syncParents(key);
        return value;
      } catch (error) {
        if (systemCode(error) !== 'ENOENT' || attempt === attemptsMax) throw error;
        await this.#checkPresent();
      }
    }
  }

  async #withTemporary<Value>(use: (temporary: string) => Promise<Value>): Promise<Value> {
    await this.#sweep();
    const temporary = path.join(this.#staging, uniqueName());
    try {
      return await use(temporary);
    } finally {
      await discard(temporary);
    }
  }

  /** Removes temporary files left by killed processes. */
  async #sweep(): Promise<void> {
    const nowMs = Date.now();
    if (Math.abs(nowMs - this.#sweptAtMs) < temporaryAgeMsMax) return;
    this.#sweptAtMs = nowMs;
    const parent = path.dirname(this.#staging);
    for (const id of await stagingIds(parent)) {
      for (const name of await fs.promises.readdir(path.join(parent, id))) {
        const at = path.join(parent, id, name);
        const stats = await unless(missingCodes, fs.promises.stat(at));
        if (stats === undefined || nowMs - stats.mtimeMs < temporaryAgeMsMax) continue;
        // Renamed first, so that a paused writer cannot publish a half-removed directory.
        const trash = path.join(this.#staging, uniqueName());
        if (await isFound(rename(at, trash))) await discard(trash);
      }
    }
  }

  /** Yields the keys below `folder`, which is empty or ends in a slash, in ascending order. */
  async *#keys(folder: string, prefix: string, after: string): AsyncGenerator<string, void> {
    const at = path.join(this.#root, folder);
    const entries = await unless(missingCodes, fs.promises.readdir(at, { withFileTypes: true }));
    const found = (entries ?? []).flatMap((entry) => {
      const isVersioned = entry.name.endsWith(versioned);
      const name = isVersioned ? entry.name.slice(0, -versioned.length) : entry.name;
      const key = folder + name + (isVersioned || entry.isFile() ? '' : '/');
      const reaches = (text: string) => key.endsWith('/') && text.startsWith(key);
      const isInRange =
        (key.startsWith(prefix) || reaches(prefix)) && (key > after || reaches(after));
      return isInRange && isKeySegment(name) ? [{ key, isVersioned }] : [];
    });
    found.sort((a, b) => (a.key < b.key ? -1 : 1));
    for (let from = 0; from < found.length; from += checksAtOnce) {
      const batch = found.slice(from, from + checksAtOnce);
      const folderOf = (key: string) => this.#pathOf(key) + versioned;
      const conditions = await conditionsOf(
        batch.flatMap(({ key, isVersioned }) => (isVersioned ? [folderOf(key)] : [])),
      );
      for (const { key, isVersioned } of batch) {
        const condition = isVersioned ? conditions.get(folderOf(key)) : 'intact';
        if (key.endsWith('/')) yield* this.#keys(key, prefix, after);
        // A cleanup of old files leaves their folders. Such an object must show as a gap in a log, so
        // that the backup is repaired, but must not make the log look shorter.
        else if (condition === 'intact' || (condition === 'damaged' && key === found.at(-1)!.key))
          yield key;
      }
    }
  }
}

async function stagingIds(parent: string): Promise<string[]> {
  return (await fs.promises.readdir(parent)).filter((name) => /^[0-9a-f]{24}$/.test(name)).sort();
}

/** `ESTALE` is an error here: on NFS, it may mean that the file was replaced during the read. */
function readPlain(at: string) {
  return unless(['ENOENT', 'ENOTDIR', 'EISDIR'], fs.promises.readFile(at));
}

async function makeWithParents(at: string): Promise<void> {
  if (await unless(['ENOENT'], fs.promises.stat(at))) return;
  const parent = path.dirname(at);
  if (parent !== at) await makeWithParents(parent);
  await makePrivateDirectory(at);
  await unless(['EACCES'], syncDirectory(parent));
}

function failure(cause: unknown, doing: string, lasting: readonly string[] = []): QuorateError {
  if (cause instanceof QuorateError) return cause;
  const system = systemCode(cause);
  // On Windows, `EPERM` also means that another process has the file open.
  const isDenied =
    ['EACCES', 'EROFS'].includes(system) || (system === 'EPERM' && process.platform !== 'win32');
  const advice = isDenied ? '. All replicas must run as the user who owns the directory' : '';
  const code = isDenied || lasting.includes(system) ? 'bucket-rejected' : 'bucket-failed';
  const text = `${doing} failed: ${(cause as Error).message}${advice}`;
  return new QuorateError(code, text, { cause, details: { system } });
}
