/** Syncs an open file. Yarn's Plug'n'Play replaces Node's file handles with ones that cannot. */
import fs from 'node:fs';
import { promisify } from 'node:util';

export function syncHandle(
  handle: fs.promises.FileHandle,
  method: 'sync' | 'datasync' = 'sync',
): Promise<void> {
  if (!Object.hasOwn(process.versions, 'pnp')) return handle[method]();
  return promisify(method === 'sync' ? fs.fsync : fs.fdatasync)(handle.fd);
}
