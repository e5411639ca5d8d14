/**
 * Continuously scrubs a live store's records and pages in small steps, to detect disk corruption
 * before the data is needed.
 */
import type { Span } from '../../base/record-sum.ts';
import { PageFile } from './page-file.ts';
import { Records } from './records.ts';
import { type TreeKind, walkTree } from './tree-walk.ts';

/** How long a step blocks the event loop: less than a request takes. */
const stepMs = 1;
const stepEveryMs = 250;
/** The pause between complete passes. */
const restMs = 600_000;

export class Scrubbing {
  readonly #path: string;
  readonly #name: string;
  /** Where the next step starts. Undefined means the first record. */
  #since: Span | undefined;

  /** @param name the store's name, for error messages */
  constructor(path: string, name: string) {
    this.#path = path;
    this.#name = name;
  }

  /** How long to wait before the next step. */
  get pauseMs(): number {
    return this.#since === undefined ? restMs : stepEveryMs;
  }

  /** No write may run concurrently. @throws QuorateError `store-damaged` */
  step(): void {
    const file = new PageFile(this.#path, this.#name);
    try {
      this.#since = this.#walk(file);
    } finally {
      file.close();
    }
  }

  /** Scans for one time slice. Returns the last key seen, or undefined at the end. */
  #walk(file: PageFile): Span | undefined {
    const endsMs = performance.now() + stepMs;
    const header = file.header();
    // A step visits few pages, and a table of all would take a megabyte for each 4 GiB stored.
    const met = new Set<number>();
    const pages = { file, ...header, visit: (page: number) => met.size < met.add(page).size };
    const records = new Records(file, 'all');
    let last: Span | undefined;
    const kind: TreeKind = {
      compare: (a, b) => records.compare(a, b),
      found(key, value) {
        records.found(key, value);
        last = key;
      },
    };
    for (const _ of walkTree(pages, header.records, kind, this.#since)) {
      // Check at least one record, so that the pass ends.
      if (last === undefined || performance.now() < endsMs) continue;
      const { bytes, from, end } = last;
      return { bytes: bytes.slice(from, end), from: 0, end: end - from };
    }
    return undefined;
  }
}
