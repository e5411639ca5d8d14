/**
 * Verifies an LMDB file before LMDB opens it: the headers, every live page, that the free list has
 * no live pages, and every record's checksum. A million small records take about a second, so the
 * check yields to the event loop regularly.
 */
import fs from 'node:fs';
import { sliceUs } from '../../ports/scheduler.ts';
import { slices } from '../process/slice-scheduler.ts';
import { FreePages } from './free-pages.ts';
import type { Pages } from './page.ts';
import { PageFile, type TreeHeader } from './page-file.ts';
import { Records } from './records.ts';
import { walkTree } from './tree-walk.ts';

/** The flag of a tree with integer keys. Only the free list has it. */
const numberedFlag = 8;
/** The tree flags that are checked. */
const knownFlags = 0xff;

/**
 * A missing or empty file is valid.
 * @param name the store's name, for error messages
 * @throws QuorateError `store-damaged`, `format-too-new`
 */
export async function checkFile(path: string, name: string): Promise<void> {
  const size = fs.statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size === 0) return;
  const file = new PageFile(path, name);
  try {
    let turnEndsMs = performance.now() + sliceUs / 1000;
    for (const _ of checkPages(file)) {
      if (performance.now() < turnEndsMs) continue;
      await slices.next();
      turnEndsMs = performance.now() + sliceUs / 1000;
    }
  } finally {
    file.close();
  }
}

function* checkPages(file: PageFile): Generator<void, void> {
  const header = file.header();
  const { free, records, lastPage } = header;
  checkTree(file, free, { flags: numberedFlag, lastPage });
  checkTree(file, records, { flags: 0, lastPage });
  const met = new Uint8Array(lastPage + 1);
  const pages: Pages = { file, ...header, visit: (page) => met[page]!++ === 0 };
  yield* walkTree(pages, records, new Records(file));
  const numbers = new FreePages(pages);
  yield* walkTree(pages, free, numbers);
  numbers.check();
}

function checkTree(
  file: PageFile,
  { flags, pages }: TreeHeader,
  right: { readonly flags: number; readonly lastPage: number },
): void {
  if ((flags & knownFlags) !== right.flags)
    throw file.corruptError('a B-tree has an unexpected type');
  if (pages > right.lastPage) throw file.corruptError('a B-tree has more pages than the file');
}
