/**
 * When revalidations reached this process. These times are of its own monotonic clock, as is the start of the
 * load that they are compared with, so no difference between machines' clocks can revive an entry.
 */
import { LRUCache } from 'lru-cache';
import { idOf, isPath, type Revalidation, slotOf } from './revalidation.ts';

export type Verdict =
  | { readonly is: 'fresh' | 'expired' }
  | { readonly is: 'stale'; readonly tag: string; readonly sinceMs: number };

/** The arrival of a revalidation, and then one time for each level of {@link TagTimes.noteLoadEnd}. */
type Stamps = number[];

interface Times {
  readonly expired?: Stamps | undefined;
  readonly stale?: Stamps;
  /** When what is stale expires. */
  readonly deadlineMs: number;
}

/** Beyond it, the oldest tag expires its whole slot. */
export const exactTagsMax = 50_000;
/** Without a limit, loads that always overlap would expire each other for ever. */
const nestingMax = 3;
const recentPathsMax = 1_000;

const latestOf = (stamps: Stamps = []): number => Math.max(-1, ...stamps);
const laterOf = (one: Stamps | undefined, other: Stamps | undefined): Stamps | undefined =>
  latestOf(one) > latestOf(other) ? one : other;

export class TagTimes {
  /** Counts the revalidations, and the losses of them. */
  arrivals = 0;
  readonly #nowMs: () => number;
  readonly #slots = new Map<number, Stamps | undefined>();
  readonly #tags = new LRUCache<number, Times>({
    maxSize: exactTagsMax,
    sizeCalculation: () => 1,
    noDisposeOnSet: true,
    dispose: ({ expired, stale }, id) => {
      const slot = slotOf(id);
      this.#slots.set(slot, laterOf(this.#slots.get(slot), laterOf(expired, stale)));
    },
  });
  /** Every hit on a page looks up the same few tags. */
  readonly #ids = new LRUCache<string, number>({ max: 1_000, memoMethod: idOf });
  /** Any call may be part of a path, although it lacks the path's tag. */
  readonly #recentPaths: Stamps[] = [];
  /** Loads that began until then are expired, whatever their tags. Infinity while the tags are unknown. */
  #floorMs = Number.POSITIVE_INFINITY;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  beginListing(): void {
    this.#floorMs = Number.POSITIVE_INFINITY;
  }

  endListing(): void {
    this.#floorMs = -1;
  }

  expireAll(): void {
    this.arrivals++;
    this.#floorMs = Math.max(this.#floorMs, this.#nowMs());
  }

  note({ slot, id, deadlineMs }: Revalidation): void {
    const nowMs = this.#nowMs();
    this.arrivals++;
    if (id === undefined) this.#slots.set(slot, [nowMs]);
    else if (deadlineMs <= nowMs) {
      const expired = [nowMs];
      this.#tags.set(id, { expired, deadlineMs: 0 });
      if (isPath(id) && this.#recentPaths.push(expired) > recentPathsMax) this.#recentPaths.shift();
    } else {
      // It must neither undo nor postpone an earlier expiry.
      const earlier = this.#tags.peek(id) ?? { deadlineMs: 0 };
      const times =
        earlier.deadlineMs > nowMs
          ? { expired: earlier.expired, deadlineMs: Math.min(deadlineMs, earlier.deadlineMs) }
          : { expired: laterOf(earlier.expired, earlier.stale), deadlineMs };
      this.#tags.set(id, { ...times, stale: [nowMs] });
    }
  }

  /**
   * Within a request, Next shares a `'use cache'` call that is in progress, without asking a handler. So if a
   * revalidation has overtaken that call, whatever began before its end may hold its old data too.
   */
  noteLoadEnd(tags: readonly string[], beganMs: number): void {
    const ofTags = tags.map(idOf).flatMap((id) => {
      const times = this.#tags.peek(id);
      return [times?.expired, times?.stale, this.#slots.get(slotOf(id))];
    });
    for (const stamps of [...ofTags, ...this.#recentPaths]) {
      const level = stamps?.findIndex((atMs) => atMs >= beganMs) ?? -1;
      if (level >= 0 && level < nestingMax) stamps![level + 1] = this.#nowMs();
    }
  }

  /** @param beganMs when the entry's load began, or 0 if another process loaded it */
  judge(tags: readonly string[], beganMs: number): Verdict {
    let verdict: Verdict = { is: 'fresh' };
    for (const tag of tags) {
      const id = this.#ids.memo(tag);
      const times = this.#tags.peek(id);
      const expiredMs = latestOf(laterOf(times?.expired, this.#slots.get(slotOf(id))));
      if (Math.max(this.#floorMs, expiredMs) >= beganMs) return { is: 'expired' };
      const sinceMs = latestOf(times?.stale);
      if (sinceMs < beganMs) continue;
      if (times!.deadlineMs <= this.#nowMs()) return { is: 'expired' };
      verdict = { is: 'stale', tag, sinceMs };
    }
    return verdict;
  }
}
