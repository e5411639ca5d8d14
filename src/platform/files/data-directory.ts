/** Detects whether a data directory belongs to Quorate, belongs to etcd or is unused. */
import fs from 'node:fs';
import { join } from 'node:path';

/** Detects `<data-dir>/member`, where etcd keeps its log and database. Quorate never creates it. */
export function isEtcdDirectory(path: string): boolean {
  return ['snap', 'wal'].some((name) => fs.existsSync(join(path, 'member', name)));
}

/** The `identity` file is written last when a member initializes its directory. */
export async function holdsMember(path: string): Promise<boolean> {
  return fs.existsSync(join(path, 'identity'));
}

/** A small file of a data directory, if it exists. */
export function readSmallFile(directory: string, name: string): Uint8Array | undefined {
  const path = join(directory, name);
  return fs.existsSync(path) ? fs.readFileSync(path) : undefined;
}

/** A member creates `vote` before the other two files, and fills it in whole blocks. */
const voteUnitBytes = 4096;

/** A file of the application that a member would replace with one of its own. */
export function foreignFile(directory: string): string | undefined {
  const exists = (name: string) => fs.existsSync(join(directory, name));
  if (exists('identity') || exists('cluster/state.json')) return undefined;
  const stat = (name: string) => (exists(name) ? fs.statSync(join(directory, name)) : undefined);
  const vote = stat('vote');
  if (vote?.isFile() && vote.size % voteUnitBytes === 0) return undefined;
  return stat('quarantine')?.isFile() ? 'quarantine' : ['vote', 'reserve'].find(exists);
}
