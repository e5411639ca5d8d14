/** Finds the bytes in use in a stopped member's files, for corruption tests. */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SeededRandom } from '../../src/base/seeded-random.ts';

/** A file offset that holds data. */
export interface Place {
  /** Relative to the member's directory. */
  readonly path: string;
  readonly at: number;
  readonly bit: number;
}

const zeros = Buffer.alloc(64);

/** The offsets in use in each file, without preallocated empty regions. */
function usedPlaces(directory: string): ReadonlyMap<string, readonly number[]> {
  const used = new Map<string, readonly number[]>();
  for (const path of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const file = join(directory, path);
    if (!statSync(file).isFile() || statSync(file).size === 0) continue;
    const content = readFileSync(file);
    const blocks: number[] = [];
    for (let at = 0; at < content.length; at += 64) {
      const length = Math.min(64, content.length - at);
      if (content.compare(zeros, 0, length, at, at + length) !== 0) blocks.push(at);
    }
    if (blocks.length > 0) used.set(path, blocks);
  }
  return used;
}

/** Cycles through the files, so that small ones get their share. */
export function* places(
  directory: string,
  seed: number,
  /** Only files whose paths have this suffix are used. */
  ending = '',
): Generator<Place, never> {
  const random = new SeededRandom(seed);
  const used = usedPlaces(directory);
  for (;;) {
    for (const [path, blocks] of used) {
      if (!path.endsWith(ending)) continue;
      const size = statSync(join(directory, path)).size;
      const at = blocks[random.below(blocks.length)]! + random.below(64);
      yield { path, at: Math.min(at, size - 1), bit: random.below(8) };
    }
  }
}

export function flip(directory: string, { path, at, bit }: Place): void {
  const file = join(directory, path);
  const content = readFileSync(file);
  content[at]! ^= 1 << bit;
  writeFileSync(file, content);
}
