/** Detects whether a data directory belongs to Quorate, belongs to etcd or is unused. */
import fs from 'node:fs';
import { join } from 'node:path';
import { crc32c } from '../../base/crc32c.ts';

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

/** Larger than any of the files that are recognized by their content. */
const ownBytesMax = 2 ** 21;
const hasChecksum = (bytes: Buffer) =>
  bytes.length > 4 && bytes.readUInt32LE(0) === crc32c(bytes.subarray(4));
const markerKey = /^(storeId|claimsAfter|archive|lacksBackup|isObsolete|sealedTerm|hasDiverged)$/;

function mayBeMarker(bytes: Buffer): boolean {
  try {
    const keys = Object.keys(JSON.parse(bytes.toString()));
    return keys.length === 0 || keys.some((key) => markerKey.test(key));
  } catch {
    // The replica reports it as corrupt, and leaves it alone.
    return true;
  }
}

type Recognizers = Readonly<Record<string, (bytes: Buffer) => boolean>>;

/** These files are written atomically, and may exist before `identity` does. */
const earlyFiles: Recognizers = {
  joining: hasChecksum,
  'first-view': hasChecksum,
  'kv-clock': (bytes) => /^\S+ -?\d+\n$/.test(bytes.toString()),
};
/** A member may switch to `cluster` long after its first start. */
const clusterFiles: Recognizers = {
  'cluster/state.json': mayBeMarker,
  'cluster/bootstrap': (bytes) => bytes.toString().trim() === '',
};

/**
 * A file of the application that a member would replace with one of its own.
 * @param locked the folder that is about to be used, relative to the data directory
 */
export function foreignFile(directory: string, locked: string): string | undefined {
  const exists = (name: string) => fs.existsSync(join(directory, name));
  const stat = (name: string) => (exists(name) ? fs.statSync(join(directory, name)) : undefined);
  const unrecognized = (files: Recognizers) =>
    Object.keys(files).find((name) => {
      const found = stat(name);
      if (found === undefined) return false;
      const isSmall = found.isFile() && found.size <= ownBytesMax;
      return !isSmall || !files[name]!(fs.readFileSync(join(directory, name)));
    });
  const inCluster = unrecognized(clusterFiles);
  if (locked === 'cluster' && inCluster !== undefined) return inCluster;
  if (exists('identity') || (exists('cluster/state.json') && !inCluster)) return undefined;
  const vote = stat('vote');
  if (vote?.isFile() && vote.size % voteUnitBytes === 0) return undefined;
  if (stat('quarantine')?.isFile()) return 'quarantine';
  return ['vote', 'reserve'].find(exists) ?? unrecognized(earlyFiles);
}
