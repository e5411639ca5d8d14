/**
 * The tree of free pages: by transaction, the pages that it let go of. If one of them were in use
 * all the same, it would be overwritten sooner or later.
 *
 * A value is a list of numbers of 64 bits. The first says how many follow. Of those, 0 is an empty
 * place, a negative one says how many pages in a row begin at the number behind it, and any other is a page.
 */
import { type FoundValue, meet, type Pages } from './page.ts';
import type { Span } from './record-form.ts';
import type { TreeKind } from './tree-walk.ts';

const numberBytes = 8;

export class FreePages implements TreeKind {
  readonly #pages: Pages;
  /** First page and count, in turn. */
  readonly #runs: number[] = [];

  constructor(pages: Pages) {
    this.#pages = pages;
  }

  /** Keys are numbers, their lowest byte first. */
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
    if (key.end - key.from !== numberBytes || count < 0 || count >= places) throw this.#damaged();
    for (let place = 1; place <= count; place++) {
      const number = numberAt(view, from + place * numberBytes);
      if (number > 0) this.#runs.push(number, 1);
      if (number >= 0) continue;
      if (++place > count) throw this.#damaged();
      this.#runs.push(numberAt(view, from + place * numberBytes), -number);
    }
  }

  /** Once all pages in use are known. @throws QuorateError `store-damaged` if one of these is */
  check(): void {
    const runs = this.#runs;
    for (let at = 0; at < runs.length; at += 2) meet(this.#pages, runs[at]!, runs[at + 1]);
  }

  #damaged(): Error {
    return this.#pages.file.damaged('its free page list is invalid');
  }
}

function numberAt(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getInt32(at + 4, true) * 2 ** 32;
}
