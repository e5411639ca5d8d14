/** Finds a folder in memory, where the long tests install and delete packages much faster. */
import { readFileSync, statfsSync, statSync } from 'node:fs';
import { freemem } from 'node:os';

const folder = '/dev/shm';
/** More than the tests' files and processes need together. */
const neededBytes = 8 * 2 ** 30;

/** Undefined if the machine has no such folder, or it is too small or cannot hold programs. */
export function memoryFolder() {
  if (process.platform !== 'linux') return undefined;
  const mount = readFileSync('/proc/self/mounts', 'utf8')
    .split('\n')
    .map((line) => line.split(' '))
    .findLast(([, path]) => path === folder);
  if (mount?.[2] !== 'tmpfs' || /\b(noexec|ro)\b/.test(mount[3] ?? '')) return undefined;
  // Only the usual mode lets every user write.
  if ((statSync(folder).mode & 0o777) !== 0o777) return undefined;
  const { bavail, bsize } = statfsSync(folder);
  // A container's limit is 0 or undefined if there is none.
  const freeBytes = Math.min(bavail * bsize, freemem(), process.constrainedMemory() || Infinity);
  return freeBytes >= neededBytes ? folder : undefined;
}
