/** Writes a backup to a temporary file and renames it when complete. Reads it in large chunks. */
import { QuorateError } from '../../base/errors.ts';
import type { DiskFile } from '../../ports/disk.ts';
import { settled, unlessMissing } from '../../ports/settled.ts';
import { filePlace } from './file-place.ts';

const readBytes = 256 * 2 ** 10;
const syncEveryBytes = 16 * 2 ** 20;

/** Durably writes a new file that only its owner can read. */
export async function writeWhole(file: string, bytes: AsyncIterable<Uint8Array>): Promise<number> {
  const { disk, name } = filePlace(file);
  const partial = `${name}.part`;
  const existing = await unlessMissing((then) => disk.stat(name, then));
  if (existing !== undefined)
    throw new QuorateError('file-exists', `the file ${file} already exists`);
  const open = await settled<DiskFile>((then) => disk.open(partial, 'create', then));
  let position = 0;
  let isOpen = true;
  try {
    let synced = 0;
    for await (const chunk of bytes) {
      await settled<null>((then) => open.write([chunk], position, then));
      position += chunk.length;
      if (position - synced < syncEveryBytes) continue;
      await settled<null>((then) => open.sync(then));
      synced = position;
    }
    await settled<null>((then) => open.sync(then));
    isOpen = false;
    await settled<null>((then) => open.close(then));
    await settled<null>((then) => disk.rename(partial, name, then));
    await settled<null>((then) => disk.syncDirectory('', then));
    return position;
  } catch (error) {
    if (isOpen) await new Promise<void>((resolve) => open.close(() => resolve()));
    await new Promise<void>((resolve) => disk.remove(partial, () => resolve()));
    throw error;
  }
}

/** Reads a file in large chunks. */
export async function* readWhole(file: string): AsyncGenerator<Uint8Array, void> {
  const { disk, name } = filePlace(file);
  const open = await settled<DiskFile>((then) => disk.open(name, 'read', then));
  try {
    for (let position = 0; ;) {
      const into = new Uint8Array(readBytes);
      const count = await settled<number>((then) => open.read(into, position, then));
      if (count === 0) return;
      position += count;
      yield into.subarray(0, count);
    }
  } finally {
    await new Promise<void>((resolve) => open.close(() => resolve()));
  }
}
