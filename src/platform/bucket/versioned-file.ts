/**
 * Compare-and-swap on a file system, without locks.
 *
 * An object is a directory with exactly one entry: a directory named after the current version,
 * which holds the content in a file of the same name. Every change takes effect in one rename:
 *
 * - Replace: write `OLD/NEW`, then rename `OLD` to `NEW`.
 * - Delete: rename `OLD` out of the object's directory.
 * - Create: rename a prepared directory to the object's, which fails unless that is missing or empty.
 *
 * Versions are random and never return, so only one rename of `OLD` can ever succeed, however long a
 * process pauses. A process that dies leaves only files that nobody reads.
 */

import path from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { BucketObject } from '../../ports/bucket.ts';
import { outsideFs as fs, outsideBatches } from '../io/system.ts';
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

const versionPattern = /^\d{1,15}-[0-9a-f]{24}$/;

/**
 * A version starts with a counter, which distinguishes old content from that of a swap in progress.
 */
const serialOf = (version: string): number => Number.parseInt(version, 10);

/** Calls `use` with the current version until it returns a value. Undefined if there is no object. */
async function withVersion<Value>(
  at: string,
  use: (version: string) => Promise<Value | undefined>,
): Promise<Value | undefined> {
  const listings = new Set<string>();
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const names = await unless(missingCodes, fs.promises.readdir(at));
    if (names === undefined) return undefined;
    const versions = names.filter((name) => versionPattern.test(name));
    listings.add(names.toSorted().join(', '));
    // A listing can miss an entry that is being renamed, so only `rmdir` proves that there is none.
    if (versions.length === 0 && (await removeIfEmpty(at))) return undefined;
    const value = versions.length === 1 ? await use(versions[0]!) : undefined;
    if (value !== undefined) return value;
  }
  if (listings.size > 1 || listings.has(''))
    throw new Error(`${at} changed during ${attemptsMax} attempts to read it`);
  // A copy onto an earlier copy leaves two versions, and an interrupted one leaves no content.
  const text = `${at} is damaged: it must hold one complete version, but has ${[...listings][0]}`;
  throw new QuorateError('backup-damaged', text);
}

/** Undefined if there is no object. */
type Condition = 'intact' | 'damaged' | undefined;

/**
 * Each file call takes a turn of the event loop, and two can show that all the objects are intact.
 * If they don't, each object is checked alone: that tells damage from a change, and reports a read error.
 */
export async function conditionsOf(objects: readonly string[]): Promise<Map<string, Condition>> {
  const areAllIntact = objects.length === 0 || (await areIntact(objects).catch(() => false));
  const checks = objects.map(
    async (at) => [at, areAllIntact ? 'intact' : await conditionOf(at)] as const,
  );
  return new Map(await Promise.all(checks));
}

async function areIntact(objects: readonly string[]): Promise<boolean> {
  const listings = await outsideBatches.readdir(objects);
  const contents: string[] = [];
  for (const [index, at] of objects.entries()) {
    const [version, another] = listings[index]!.filter((name) => versionPattern.test(name));
    if (version === undefined || another !== undefined) return false;
    contents.push(path.join(at, version, version));
  }
  await outsideBatches.stat(contents);
  return true;
}

function conditionOf(at: string): Promise<Condition> {
  return withVersion<'intact' | 'damaged'>(at, async (version) => {
    if (await isFound(fs.promises.stat(path.join(at, version, version)))) return 'intact';
    // A version never returns, so if it is still there, it was not being replaced.
    return (await isFound(fs.promises.stat(path.join(at, version)))) ? 'damaged' : undefined;
  }).catch((error: unknown) => {
    if (!hasCode(error, 'backup-damaged')) throw error;
    return 'damaged' as const;
  });
}

export function currentVersion(at: string): Promise<string | undefined> {
  return withVersion(at, async (version) => version);
}

export function readVersioned(at: string): Promise<BucketObject | undefined> {
  return withVersion(at, async (version) => {
    const bytes = await unless(missingCodes, fs.promises.readFile(path.join(at, version, version)));
    return bytes && { bytes, version };
  });
}

/** Builds a new object at a temporary path, and resolves to its version. */
export async function prepareVersioned(temporary: string, bytes: Uint8Array): Promise<string> {
  const version = `1-${uniqueName()}`;
  const inner = path.join(temporary, version);
  await makePrivateDirectory(temporary);
  await makePrivateDirectory(inner);
  await writePrivateFile(path.join(inner, version), bytes);
  await syncDirectory(inner);
  await syncDirectory(temporary);
  return version;
}

/** Moves a prepared object into place. Resolves to false if one exists. */
export async function publishVersioned(temporary: string, at: string): Promise<boolean> {
  // Windows never renames over a directory, even an empty one.
  const isWindows = process.platform === 'win32';
  if (isWindows && (await currentVersion(at)) !== undefined) return false;
  const renamed = rename(temporary, at).then(() => true);
  return (await unless(['ENOTEMPTY', 'EEXIST'], renamed)) ?? false;
}

/** Resolves to the new version, or to undefined if `expected` is not the current one. */
export async function replaceVersioned(
  at: string,
  bytes: Uint8Array,
  expected: string,
): Promise<string | undefined> {
  if (!versionPattern.test(expected)) return undefined;
  const version = `${serialOf(expected) + 1}-${uniqueName()}`;
  const [before, after] = [path.join(at, expected), path.join(at, version)];
  const content = path.join(before, version);
  try {
    if (!(await isFound(writePrivateFile(content, bytes)))) return undefined;
  } catch (error) {
    await discard(content);
    throw error;
  }
  await syncDirectory(before);
  // NFS may repeat a rename whose reply was lost, and report the second attempt's failure.
  if (!(await isFound(rename(before, after))) && !(await isFound(fs.promises.stat(after))))
    return undefined;
  await syncDirectory(at);
  for (const name of (await unless(missingCodes, fs.promises.readdir(after))) ?? [])
    if (name !== version && serialOf(name) <= serialOf(version))
      await discard(path.join(after, name));
  return version;
}

/** Deletes an object by moving its content to `trash`, a temporary path. */
export async function deleteVersioned(at: string, trash: string): Promise<void> {
  const isMoved = await withVersion(
    at,
    async (version) => (await isFound(rename(path.join(at, version), trash))) || undefined,
  ).catch((error: unknown) => {
    if (!hasCode(error, 'backup-damaged')) throw error;
    return isFound(rename(at, trash));
  });
  if (!isMoved) return;
  await syncDirectory(at);
  await removeIfEmpty(at);
}
