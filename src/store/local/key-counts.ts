/** A limiter's counts in one window, which make space for new keys without forgetting the busy ones. */
import { ownText } from './own-text.ts';

type ActivityOf<Count> = (count: Count) => 'quiet' | 'reported' | 'busy';

/** The newest keys get this share of the table, so that a busy one stays long enough to show itself. */
const recentShare = 0.1;
/** Bounds the work of one eviction among the keys that are not quiet. */
const examinedMax = 16;

/** A map that is visited in order across calls, because a new iterator would skip every deleted entry again. */
class Rotation<Count> extends Map<string, Count> {
  #cursor: Iterator<[string, Count]> | undefined;

  /** The map must not be empty. */
  next(): [string, Count] {
    const step = this.#cursor?.next();
    if (step && !step.done) return step.value;
    this.#cursor = this.entries();
    return this.#cursor.next().value;
  }
}

export class KeyCounts<Count> {
  /** Oldest first. */
  readonly #recent = new Rotation<Count>();
  /** The keys that an eviction has spared. */
  readonly #active = new Rotation<Count>();

  get size(): number {
    return this.#recent.size + this.#active.size;
  }

  get(key: string): Count | undefined {
    return this.#recent.get(key) ?? this.#active.get(key);
  }

  add(key: string, count: Count): void {
    this.#recent.set(ownText(key), count);
  }

  /** Evicts the oldest quiet key or, once those are few, one that the store knows. False if all are busy. */
  evict(activityOf: ActivityOf<Count>): boolean {
    return (
      this.#evictQuiet(activityOf, Math.floor(this.size * recentShare)) ||
      this.#evictReported(activityOf) ||
      this.#evictQuiet(activityOf, 0)
    );
  }

  #evictQuiet(activityOf: ActivityOf<Count>, spared: number): boolean {
    while (this.#recent.size > spared) {
      const [key, count] = this.#recent.next();
      this.#recent.delete(key);
      if (activityOf(count) === 'quiet') return true;
      this.#active.set(key, count);
    }
    return false;
  }

  #evictReported(activityOf: ActivityOf<Count>): boolean {
    for (let left = Math.min(examinedMax, this.#active.size); left > 0; left--) {
      const [key, count] = this.#active.next();
      if (activityOf(count) !== 'busy') return this.#active.delete(key);
    }
    return false;
  }
}
