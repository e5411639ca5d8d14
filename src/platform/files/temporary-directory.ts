/** Temporary directories for tests, removed with their contents. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export interface TemporaryDirectory {
  readonly path: string;
  remove(): Promise<void>;
}

/** Creates a unique directory that only its owner can read. */
export async function temporaryDirectory(): Promise<TemporaryDirectory> {
  const path = await mkdtemp(join(tmpdir(), 'quorate-'));
  return { path, remove: () => rm(path, { recursive: true, force: true }) };
}
