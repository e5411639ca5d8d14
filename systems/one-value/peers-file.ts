/**
 * Remembers the other members across a restart. A member that has left is not contacted again, so
 * without this the first member, which has no address to join, would come back alone.
 */
import { randomUUID } from 'node:crypto';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';

/** Returns the saved gossip addresses. */
export function readPeers(path: string): string[] {
  try {
    return readFileSync(path, 'utf8').split(/\s+/).filter(Boolean);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT') console.error(`Reading the peers failed: ${message}`);
    return [];
  }
}

export function writePeers(path: string, addresses: readonly string[]): void {
  const draft = `${path}.${randomUUID()}`;
  try {
    writeFileSync(draft, addresses.join('\n'), { flag: 'wx' });
    renameSync(draft, path);
  } catch (error) {
    console.error(`Saving the peers failed: ${(error as Error).message}`);
  }
}
