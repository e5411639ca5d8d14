/** Finds the pages of a long journal that hold a given step, a pending wait or a due timer. */
import { type ByteString, leadingNumber, sortable, sortableLength } from '../byte-string.ts';
import type { Records } from '../records/records.ts';
import { SortedSet } from '../records/sorted-set.ts';
import { keyOf, type Step, type StepRef } from './step-record.ts';

/** An entry is a letter, a hash or time, and a page. This is part of the stored format. */
const stepPrefix = (ref: StepRef): string => `k${sortable(hashOf(keyOf(ref)))}`;
const waitPrefix = (name: string): string => `w${sortable(hashOf(name))}`;
const pageOf = (entry: string): number => leadingNumber(entry.slice(1 + sortableLength));

export class JournalIndex {
  readonly #set: SortedSet;

  constructor(records: Records, queue: ByteString, id: ByteString) {
    this.#set = new SortedSet(records, `#step-index/${queue}/${id}`);
  }

  add(step: Step, page: number): void {
    this.#set.add(stepPrefix(step) + sortable(page));
    if (step.endedMs !== undefined) return;
    if (step.kind === 'wait') this.#set.add(waitPrefix(step.name) + sortable(page));
    if (step.wakeMs !== undefined) this.#set.add(`t${sortable(step.wakeMs)}${sortable(page)}`);
  }

  pagesWithStep(ref: StepRef): Iterable<number> {
    return this.#pages(stepPrefix(ref));
  }

  /** The pages that had a pending wait with this name, or with one of the same hash, oldest first. */
  pagesWithWait(name: string): Iterable<number> {
    return this.#pages(waitPrefix(name));
  }

  /** Call it with the names that still wait in the page, once none of them is `name`. */
  dropWait(name: string, page: number, waiting: readonly string[]): void {
    const prefix = waitPrefix(name);
    if (waiting.every((other) => waitPrefix(other) !== prefix))
      this.#set.delete(prefix + sortable(page));
  }

  /** Removes the timers that are due, and returns their pages. */
  takeDue(nowMs: number): Set<number> {
    const pages = new Set<number>();
    for (;;) {
      const entry = this.#set.first('t');
      if (entry?.[0] !== 't' || leadingNumber(entry.slice(1)) > nowMs) return pages;
      this.#set.delete(entry);
      pages.add(pageOf(entry));
    }
  }

  clear(): void {
    this.#set.clear();
  }

  *#pages(prefix: string): Generator<number> {
    const set = this.#set;
    for (let entry = set.first(prefix); entry?.startsWith(prefix); entry = set.first(entry))
      yield pageOf(entry);
  }
}

/** FNV-1a, cut to a small integer. A collision only costs reading a page. */
export function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash >>> 8;
}
