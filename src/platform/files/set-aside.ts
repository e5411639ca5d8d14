/** Moves a member's files into `set-aside/`, which then is a data directory of its own. */
import fs from 'node:fs';
import path from 'node:path';
import { diskError } from '../system-errors.ts';
import { removeTree, rename, syncDirectory } from './durable-files.ts';
import { storeFiles, storeFolders } from './node-stores.ts';

const folder = 'set-aside';

/**
 * Replaces the directory that was set aside before. If it is interrupted, call it again.
 * @param files the member's files, relative to `root`. While the last one is there, the
 *   move is not complete.
 * @returns the new directory
 */
export async function setAside(root: string, files: readonly string[]): Promise<string> {
  const target = path.join(root, folder);
  const partial = `${target}.tmp`;
  try {
    const stores = (await Promise.all(storeFolders.map((name) => storesIn(root, name)))).flat();
    for (const name of [...stores, ...files]) {
      if (!fs.existsSync(path.join(root, name))) continue;
      const to = path.join(partial, name);
      await fs.promises.mkdir(path.dirname(to), { recursive: true });
      await rename(path.join(root, name), to);
      await syncDirectory(path.dirname(to));
    }
    await removeTree(target);
    await rename(partial, target);
    await syncDirectory(root);
    return target;
  } catch (error) {
    throw diskError(error, { doing: 'setting aside', path: folder, at: target });
  }
}

async function storesIn(root: string, name: string): Promise<string[]> {
  const at = path.join(root, name);
  if (fs.statSync(at, { throwIfNoEntry: false })?.isDirectory() !== true) return [];
  const all = await fs.promises.readdir(at, { recursive: true });
  return all
    .filter((each) => storeFiles.includes(path.basename(each)))
    .map((each) => path.join(name, each));
}
