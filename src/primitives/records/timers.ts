/** Replicated deadlines in cluster time. They use no heap and no CPU until they are due. */
import { type ByteString, leadingNumber, sortable, sortableLength } from '../byte-string.ts';
import type { Records } from './records.ts';
import { SortedSet } from './sorted-set.ts';

/** The letters are part of the stored format. */
export const timerKinds = {
  key: 'k',
  longKey: 'K',
  keyRevision: 'r',
  limit: 'l',
  item: 'i',
  dueItem: 'd',
  orphan: 'o',
  parents: 'p',
  stopping: 's',
  claims: 'c',
  timeoutScan: 'C',
  lostScan: 'L',
  groupScan: 'G',
  queue: 'q',
  topic: 't',
  ticket: 'w',
  notices: 'n',
  output: 'O',
  tenant: 'T',
  tenantScan: 'S',
  adoption: 'A',
} as const;
export type TimerKind = (typeof timerKinds)[keyof typeof timerKinds];

export interface Timer {
  readonly atMs: number;
  readonly kind: TimerKind;
  readonly subject: ByteString;
}

export class Timers {
  readonly #set: SortedSet;
  /** Caches `nextMs`, which every log entry reads twice. Null if it is not known. */
  #nextMs: number | undefined | null = null;

  constructor(records: Records, root = '#timers') {
    this.#set = new SortedSet(records, root);
  }

  /** When the earliest timer is due. */
  get nextMs(): number | undefined {
    if (this.#nextMs !== null) return this.#nextMs;
    const first = this.#set.first();
    this.#nextMs = first === undefined ? undefined : leadingNumber(first);
    return this.#nextMs;
  }

  /** Call it when the records are replaced. */
  reset(): void {
    this.#nextMs = null;
  }

  add(atMs: number, kind: TimerKind, subject: ByteString): void {
    this.#nextMs = null;
    this.#set.add(sortable(atMs) + kind + subject);
  }

  delete(atMs: number, kind: TimerKind, subject: ByteString): void {
    this.#nextMs = null;
    this.#set.delete(sortable(atMs) + kind + subject);
  }

  /**
   * Makes sure that the owner's one timer fires by `atMs`. An earlier timer stays, and its handler
   * sets a new one: that is cheaper than moving a deadline that is extended again and again.
   */
  arm(
    owner: { timerMs?: number | undefined },
    atMs: number,
    kind: TimerKind,
    subject: ByteString,
  ): void {
    if (owner.timerMs !== undefined) {
      if (owner.timerMs <= atMs) return;
      this.delete(owner.timerMs, kind, subject);
    }
    owner.timerMs = atMs;
    this.add(atMs, kind, subject);
  }

  /** Up to `limit` timers that are due by `untilMs`. `after` is empty, or the `next` of the previous page. */
  page(
    after: string,
    limit: number,
    untilMs: number,
  ): { timers: Timer[]; next: string | undefined } {
    const entries = this.#set.slice(after, limit).filter((each) => leadingNumber(each) <= untilMs);
    const timers = entries.map((entry) => ({
      atMs: leadingNumber(entry),
      kind: entry[sortableLength] as TimerKind,
      subject: entry.slice(sortableLength + 1),
    }));
    return { timers, next: entries[limit - 1] };
  }

  /** Removes and returns the earliest timer if it is due. */
  takeDue(nowMs: number): { kind: TimerKind; subject: ByteString } | undefined {
    const { nextMs } = this;
    if (nextMs === undefined || nextMs > nowMs) return undefined;
    const first = this.#set.first()!;
    this.#nextMs = null;
    this.#set.delete(first);
    return { kind: first[sortableLength] as TimerKind, subject: first.slice(sortableLength + 1) };
  }
}
