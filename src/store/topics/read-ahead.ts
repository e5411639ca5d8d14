/**
 * The pages that a subscriber has read but not begun to deliver. Publishers keep running while it waits
 * for its turn, so it must keep reading, or they would push its next messages out of the retention.
 */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import type { Retention } from '../runtime/retention.ts';

/** Consecutive messages. There may be none. */
export interface Page {
  /** The offset before the first message. */
  readonly after: number;
  /** The same array for all subscribers that shared the poll. */
  readonly bodies: readonly Uint8Array[];
  readonly retention: Required<Retention>;
  /** Whether it reaches the offset at which the topic ended when the subscription started. */
  readonly isPastBacklog: boolean;
}

interface HeldPage {
  readonly page: Page;
  readonly bytes: number;
  /** Read while catching up. Closing the store does not deliver it. */
  readonly isBacklog: boolean;
}

/** For each subscriber. The last page may exceed these. */
export const readAheadBytesMax = 4 * 2 ** 20;
export const readAheadMessagesMax = 10_000;
/** For all subscribers of a store. Above it, each reads a page only in place of one that it took. */
export const storeReadAheadBytesMax = 64 * 2 ** 20;
/** The heap that a message's `Uint8Array` takes, which exceeds the size of a small message. */
export const messageOverheadBytes = 100;
/**
 * A read takes several turns, in each of which a publisher's timer can fire. So waiting is safe only if
 * the topic retains this many pages like the current one, and for this long.
 */
export const retainedPagesMin = 8;
const retainedMsMin = 1_000;
/** One wait covers this much, so that subscribers share the turns by bytes and not by messages. */
export const shareBytes = 64 * 1024;

/** The memory that a store's subscribers hold in pages read ahead. A shared page counts once. */
export class HeldPages {
  bytes = 0;
  readonly #holders = new WeakMap<Page['bodies'], number>();

  add({ bodies }: Page, bytes: number): void {
    const holders = this.#holders.get(bodies) ?? 0;
    this.#holders.set(bodies, holders + 1);
    if (holders === 0) this.bytes += bytes + bodies.length * messageOverheadBytes;
  }

  remove({ bodies }: Page, bytes: number): void {
    const holders = this.#holders.get(bodies)! - 1;
    this.#holders.set(bodies, holders);
    if (holders === 0) this.bytes -= bytes + bodies.length * messageOverheadBytes;
  }
}

export class ReadAhead {
  /** False while reading ahead cannot protect it from the retention. */
  mayWait = true;
  /** True until it takes a page that is past the backlog, or reads one with capacity to spare. */
  isCatchingUp = true;
  readonly #read: () => Promise<Page>;
  readonly #held: HeldPages;
  readonly #stop: CancelSignal;
  readonly #pages: HeldPage[] = [];
  #bytes = 0;
  #messages = 0;
  /** What is left of the page that `next` returned last. */
  #currentBytes = 0;
  /** What is left of the latest share. */
  #shareBytes = 0;
  /** Never rejects. */
  #reading: Promise<void> | undefined;
  #failure: { readonly error: unknown } | undefined;
  /** Set while the subscriber waits for its turn. */
  #endWait: (() => void) | undefined;

  constructor(read: () => Promise<Page>, held: HeldPages, stop: CancelSignal) {
    this.#read = read;
    this.#held = held;
    this.#stop = stop;
    whenFired([stop], () => {
      // The pages stay, because closing the store delivers them.
      for (const { page, bytes } of this.#pages) held.remove(page, bytes);
      this.#endWait?.();
    });
  }

  /** The next page, or undefined after the last. A read's error follows the pages read before it. */
  async next(): Promise<Page | undefined> {
    const wasAhead = this.#pages.length > 0;
    if (!wasAhead && this.#reading !== undefined) await this.#reading;
    const first = this.#pages.shift();
    if (first === undefined) {
      if (this.#stop.aborted) return undefined;
      if (this.#failure !== undefined) throw this.#failure.error;
      const page = await this.#read();
      this.#currentBytes = bytesOf(page);
      this.mayWait = isRetentionAmple(page, this.#currentBytes);
      this.isCatchingUp &&= !page.isPastBacklog;
      return page;
    }
    const { page, bytes, isBacklog } = first;
    if (isBacklog && this.#stop.aborted) return undefined;
    if (!this.#stop.aborted) this.#held.remove(page, bytes);
    this.#bytes -= bytes;
    this.#currentBytes = bytes;
    this.#messages -= page.bodies.length;
    this.mayWait = this.#hasCapacity();
    this.isCatchingUp &&= !page.isPastBacklog;
    // A slow consumer would otherwise read nothing until it has worked off the whole backlog.
    if (wasAhead) this.#readOn();
    return page;
  }

  /** The bytes to wait for before the next message, or 0 if the latest share covers it. */
  shareFor(bytes: number): number {
    if (bytes <= this.#shareBytes) return 0;
    this.#shareBytes = Math.max(bytes, Math.min(shareBytes, this.#currentBytes + this.#bytes));
    return this.#shareBytes;
  }

  delivered(bytes: number): void {
    this.#currentBytes -= bytes;
    this.#shareBytes = Math.max(0, this.#shareBytes - bytes);
  }

  /** Reads until `resume`. Calls `endWait` when it may no longer wait or the subscription stops. */
  pause(endWait: () => void): void {
    this.#endWait = endWait;
    this.#readOn();
  }

  resume(): void {
    this.#endWait = undefined;
  }

  #readOn(): void {
    if (this.#reading || this.#failure || !this.mayWait || this.#stop.aborted) return;
    this.#reading = this.#read().then(
      (page) => {
        this.#reading = undefined;
        if (page.bodies.length > 0 && !this.#stop.aborted) this.#add(page);
        this.isCatchingUp &&= !(page.isPastBacklog && this.mayWait);
        if (!this.mayWait && !this.isCatchingUp) this.#endWait?.();
        else if (this.#endWait !== undefined) this.#readOn();
      },
      (error: unknown) => {
        this.#reading = undefined;
        this.#failure = { error };
      },
    );
  }

  #add(page: Page): void {
    const bytes = bytesOf(page);
    this.#pages.push({ page, bytes, isBacklog: this.isCatchingUp });
    this.#held.add(page, bytes);
    this.#bytes += bytes;
    this.#messages += page.bodies.length;
    this.mayWait = this.#hasCapacity() && this.#held.bytes < storeReadAheadBytesMax;
  }

  #hasCapacity(): boolean {
    return this.#bytes < readAheadBytesMax && this.#messages < readAheadMessagesMax;
  }
}

function isRetentionAmple(page: Page, pageBytes: number): boolean {
  const { count, bytes, ageMs } = page.retention;
  return (
    count >= retainedPagesMin * page.bodies.length &&
    bytes >= retainedPagesMin * pageBytes &&
    ageMs >= retainedMsMin
  );
}

function bytesOf({ bodies }: Page): number {
  let bytes = 0;
  for (const body of bodies) bytes += body.length;
  return bytes;
}
