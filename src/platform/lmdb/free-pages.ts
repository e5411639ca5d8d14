/**
 * Checks LMDB's free list, which maps transactions to the pages they freed. A live page on that
 * list would eventually be overwritten.
 *
 * A value is a count followed by 64-bit numbers. 0 is an unused entry, a negative number is the
 * length of a run that starts at the next number, and any other is a page number.
 */
import type { Span } from '../../base/record-sum.ts';
import { type FoundValue, meet, type Pages } from './page.ts';
import type { TreeKind } from './tree-walk.ts';

const numberBytes = 8;

export class FreePages implements TreeKind {
  readonly #pages: Pages;
  /** Pairs of first page and page count. */
  readonly #runs: number[] = [];

  constructor(pages: Pages) {
    this.#pages = pages;
  }

  /** Keys are little-endian integers. */
  compare(a: Span, b: Span): number {
    for (let at = numberBytes - 1; at >= 0; at--) {
      const difference = a.bytes[a.from + at]! - b.bytes[b.from + at]!;
      if (difference !== 0) return difference;
    }
    return 0;
  }

  found(key: Span, { view, from, end }: FoundValue): void {
    const places = (end - from) / numberBytes;
    const count = places < 1 ? -1 : numberAt(view, from);
    if (key.end - key.from !== numberBytes || count < 0 || count >= places)
      throw this.#corruptError();
    for (let place = 1; place <= count; place++) {
      const number = numberAt(view, from + place * numberBytes);
      if (number > 0) this.#runs.push(number, 1);
      if (number >= 0) continue;
      if (++place > count) throw this.#corruptError();
      this.#runs.push(numberAt(view, from + place * numberBytes), -number);
    }
  }

  /** Call after visiting all live pages. @throws QuorateError `store-damaged` if one is free too */
  check(): void {
    const runs = this.#runs;
    for (let at = 0; at < runs.length; at += 2) meet(this.#pages, runs[at]!, runs[at + 1]);
  }

  #corruptError(): Error {
    return this.#pages.file.corruptError('its free page list is invalid');
  }
}

function numberAt(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getInt32(at + 4, true) * 2 ** 32;
}
