/** Resolves a file path to a Disk port and a name on it. */
import path from 'node:path';
import { NodeDisk } from './node-disk.ts';

/** Returns a Disk rooted at the file's directory, and the file's name. */
export function filePlace(filePath: string): { readonly disk: NodeDisk; readonly name: string } {
  const absolute = path.resolve(filePath);
  return { disk: new NodeDisk(path.dirname(absolute)), name: path.basename(absolute) };
}
