/**
 * Continuously scrubs a live store's records and pages in small steps, to detect disk corruption
 * before the data is needed.
 */
import { PageFile } from './page-file.ts';
import type { Span } from './record-form.ts';
import { Records } from './records.ts';
import { type TreeKind, walkTree } from './tree-walk.ts';

/** A step holds everybody up for so long. */
const stepMs = 4;
const stepEveryMs = 1_000;
/** Between the end of the store and its beginning. */
const restMs = 600_000;

export class Scrubbing {
  readonly #path: string;
  readonly #name: string;
  /** Where the next step begins; undefined: with the first record. */
  #since: Span | undefined;

  /** @param name of the store, for errors */
  constructor(path: string, name: string) {
    this.#path = path;
    this.#name = name;
  }

  /** How long to wait before the next step. */
  get pauseMs(): number {
    return this.#since === undefined ? restMs : stepEveryMs;
  }

  /** Nothing may be written meanwhile. @throws QuorateError `store-damaged` */
  step(leavesMin = 2): void {
    const file = new PageFile(this.#path, this.#name);
    try {
      this.#since = this.#walk(file, leavesMin);
    } finally {
      file.close();
    }
  }

  /** Goes on for a while; returns the last key that was seen, or undefined at the end. */
  #walk(file: PageFile, leavesMin: number): Span | undefined {
    const endsMs = performance.now() + stepMs;
    const header = file.header();
    const pages = { file, ...header, met: new Uint8Array(header.lastPage + 1) };
    const records = new Records(file, 'all');
    let last: Span | undefined;
    const kind: TreeKind = {
      compare: (a, b) => records.compare(a, b),
      found(key, value) {
        records.found(key, value);
        last = key;
      },
    };
    let leaves = 0;
    for (const _ of walkTree(pages, header.records, kind, this.#since)) {
      // The leaf in which it begins was seen before.
      if (++leaves < leavesMin || performance.now() < endsMs) continue;
      const { bytes, from, end } = last!;
      return { bytes: bytes.slice(from, end), from: 0, end: end - from };
    }
    return undefined;
  }
}
