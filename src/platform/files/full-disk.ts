/** Lets a store restart on a full disk. It writes small files before its log could release the ballast file. */
import fs from 'node:fs';
import { join } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { identityPath } from '../../engine/log/identity.ts';
import { isFull, reservePath } from '../../engine/log/reserve.ts';

/** Repeats `open` once without the ballast file, which the log recreates when there is room. */
export async function openOnFullDisk<Opened>(
  dataDir: string | undefined,
  open: () => Promise<Opened>,
): Promise<Opened> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await open();
    } catch (cause) {
      if (dataDir === undefined || !(cause instanceof QuorateError && isFull(cause))) throw cause;
      // In a directory without a member, a file of that name is the application's.
      const reserve = join(dataDir, reservePath);
      if (!isFirst || !fs.existsSync(reserve) || !fs.existsSync(join(dataDir, identityPath))) {
        const text = `${cause.message}. The disk of ${dataDir} is full: free some space, or enlarge the volume`;
        throw new QuorateError('disk-full', text, { cause, details: cause.details });
      }
      await fs.promises.rm(reserve, { force: true });
    }
  }
}
