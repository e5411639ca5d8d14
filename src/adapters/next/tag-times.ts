/**
 * When revalidations reached this process. These times are of its own monotonic clock, as is the start of the
 * load that they are compared with, so no difference between machines' clocks can revive an entry.
 * Entries that others have left on the disk are compared by revision, and only the build's by date.
 */
import { LRUCache } from 'lru-cache';
import { idOf, isPath, type Revalidation, slotOf } from './revalidation.ts';

export type Verdict =
  | { readonly is: 'fresh' | 'expired' | 'unchecked' }
  | { readonly is: 'stale'; readonly tag: string; readonly sinceMs: number };

/** The arrival of a revalidation, and then one time for each level of {@link TagTimes.noteLoadEnd}. */
type TimesMs = number[];

/** A revalidation's place among the loads of other processes, and among builds. */
export interface Place {
  readonly revision: number;
  readonly dateMs: number;
}

interface Arrival extends Place {
  readonly timesMs: TimesMs;
}

/** What a process had seen when a load began. Revisions compare only within one history of the store. */
export interface Position {
  readonly history: string;
  readonly revision: number;
}

/** Who loaded an entry, and when the load began. */
export type Origin =
  | { readonly by: 'this process' | 'the build'; readonly beganMs: number }
  | { readonly by: 'another process'; readonly position: Position | undefined };

interface Times {
  readonly expired?: Arrival | undefined;
  readonly stale?: Arrival;
  /** When what is stale expires. */
  readonly deadlineMs: number;
}

/** Beyond it, the oldest tag expires its whole slot. */
export const exactTagsMax = 50_000;
/** Without a limit, loads that always overlap would expire each other for ever. */
const nestingMax = 3;
const recentPathsMax = 1_000;

const latestOf = ({ timesMs }: Arrival): number => Math.max(...timesMs);

function laterOf(one: Arrival | undefined, other: Arrival | undefined): Arrival | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return {
    timesMs: (latestOf(one) > latestOf(other) ? one : other).timesMs,
    revision: Math.max(one.revision, other.revision),
    dateMs: Math.max(one.dateMs, other.dateMs),
  };
}

export class TagTimes {
  /** Counts the revalidations, and the losses of them. */
  arrivals = 0;
  /** False until the tags have been listed once. */
  isKnown = false;
  /** Undefined while the store's history is in doubt. */
  position: Position | undefined;
  readonly #nowMs: () => number;
  readonly #slots = new Map<number, Arrival | undefined>();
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
  readonly #recentPaths: TimesMs[] = [];
  /** Expires what is older, whatever its tags. */
  #floor: Arrival | undefined;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  endListing(): void {
    this.arrivals++;
    this.isKnown = true;
  }

  /** Expires this process's entries, those of another history, and builds that began until `dateMs`. */
  expireAll(dateMs: number): void {
    this.arrivals++;
    this.#floor = laterOf(this.#floor, { timesMs: [this.#nowMs()], revision: 0, dateMs });
  }

  /** @param place by default, after everything that this process knows */
  note({ slot, id, deadlineMs }: Revalidation, place?: Place): void {
    const nowMs = this.#nowMs();
    const { revision = (this.position?.revision ?? 0) + 1, dateMs = Infinity } = place ?? {};
    const arrival = { timesMs: [nowMs], revision, dateMs };
    this.arrivals++;
    if (id === undefined) this.#slots.set(slot, arrival);
    else if (deadlineMs <= nowMs) {
      this.#tags.set(id, { expired: arrival, deadlineMs: 0 });
      if (isPath(id) && this.#recentPaths.push(arrival.timesMs) > recentPathsMax)
        this.#recentPaths.shift();
    } else {
      // It must neither undo nor postpone an earlier expiry.
      const earlier = this.#tags.peek(id) ?? { deadlineMs: 0 };
      const times =
        earlier.deadlineMs > nowMs
          ? { expired: earlier.expired, deadlineMs: Math.min(deadlineMs, earlier.deadlineMs) }
          : { expired: laterOf(earlier.expired, earlier.stale), deadlineMs };
      this.#tags.set(id, { ...times, stale: arrival });
    }
  }

  /**
   * Within a request, Next shares a `'use cache'` call that is in progress, without asking a handler. So if a
   * revalidation has overtaken that call, whatever began before its end may hold its old data too.
   */
  noteLoadEnd(tags: readonly string[], beganMs: number): void {
    const ofTags = tags.map(idOf).flatMap((id) => {
      const times = this.#tags.peek(id);
      return [times?.expired, times?.stale, this.#slots.get(slotOf(id))].map(
        (each) => each?.timesMs,
      );
    });
    for (const timesMs of [...ofTags, ...this.#recentPaths]) {
      const level = timesMs?.findIndex((atMs) => atMs >= beganMs) ?? -1;
      if (level >= 0 && level < nestingMax) timesMs![level + 1] = this.#nowMs();
    }
  }

  judge(tags: readonly string[], origin: Origin): Verdict {
    let verdict: Verdict = { is: this.isKnown ? 'fresh' : 'unchecked' };
    for (const tag of tags) {
      const id = this.#ids.memo(tag);
      const times = this.#tags.peek(id);
      const expiries = [this.#floor, times?.expired, this.#slots.get(slotOf(id))];
      if (expiries.some((each) => this.#follows(each, origin))) return { is: 'expired' };
      if (times?.stale === undefined || !this.#follows(times.stale, origin)) continue;
      if (times.deadlineMs <= this.#nowMs()) return { is: 'expired' };
      verdict = { is: 'stale', tag, sinceMs: latestOf(times.stale) };
    }
    return verdict;
  }

  /** Whether the entry's load may have begun before the revalidation. */
  #follows(arrival: Arrival | undefined, origin: Origin): boolean {
    if (arrival === undefined) return false;
    if (origin.by !== 'another process')
      return (origin.by === 'the build' ? arrival.dateMs : latestOf(arrival)) >= origin.beganMs;
    const { position } = origin;
    if (position === undefined || position.history !== this.position?.history) return true;
    return arrival.revision > position.revision;
  }
}
