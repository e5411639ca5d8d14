/** Lets a store restart on a full disk. It writes small files before its log could release the ballast file. */
import { QuorateError } from '../../../base/errors.ts';
import { identityPath } from '../../../engine/log/identity.ts';
import { isFull, reservePath } from '../../../engine/log/reserve.ts';
import type { Disk } from '../../../ports/disk.ts';
import { unlessMissing } from '../../../ports/settled.ts';

/**
 * After `open` has failed for lack of space, repeats it without the ballast file, which the log recreates
 * when there is room. Rethrows any other failure.
 */
export async function reopenOnFullDisk<Opened>(
  cause: unknown,
  directory: { readonly dataDir: string; disk(): Promise<Disk> },
  open?: () => Promise<Opened>,
): Promise<Opened> {
  if (!(cause instanceof QuorateError && isFull(cause))) throw cause;
  const { dataDir } = directory;
  const disk = await directory.disk();
  const names = await unlessMissing<readonly string[]>((done) => disk.list('', done));
  // In a directory without a member, a file of that name is the application's.
  if (open === undefined || !names?.includes(reservePath) || !names.includes(identityPath)) {
    const text = `${cause.message}. The disk of ${dataDir} is full: free some space, or enlarge the volume or \`diskBytesMax\``;
    throw new QuorateError('disk-full', text, { cause, details: cause.details });
  }
  await unlessMissing<null>((done) => disk.remove(reservePath, done));
  return open().catch((error: unknown) => reopenOnFullDisk<Opened>(error, directory));
}
