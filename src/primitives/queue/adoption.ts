/**
 * A tenant's group waits for the older items of its name that have no tenant, so that a queue can adopt tenants
 * without reordering its groups. Newer ones do not hold it, or they could starve it.
 */
import { type ByteString, leadingNumber, sortable, sortableLength } from '../byte-string.ts';
import { firstUnder, SortedSet } from '../records/sorted-set.ts';
import { timerKinds } from '../records/timers.ts';
import type { NativeView } from '../view.ts';
import { firstPlaces, type Group, type OrderIndexes, slotsOf } from './order-indexes.ts';
import type { QueueState } from './queue-state.ts';

/** Any number of tenants can use one name. */
const releasedAtOnce = 256;
/** A group with more priorities holds its namesakes whatever its items' age. */
const prioritiesMax = 64;

const sequenceOf = (place: string): number => leadingNumber(place.slice(sortableLength));

export class Adoption {
  readonly #view: NativeView;
  readonly #queue: ByteString;
  readonly #tenantless: OrderIndexes;
  /** The groups that wait. Entries: group, `/`, the sequence of its next item, tenant. */
  readonly #behind: SortedSet;

  constructor(view: NativeView, queue: ByteString, tenantless: OrderIndexes) {
    this.#view = view;
    this.#queue = queue;
    this.#tenantless = tenantless;
    this.#behind = new SortedSet(view.records, `#behind/${queue}`);
  }

  /** Whether a tenant's item must wait. */
  holds(queue: Readonly<QueueState>, name: ByteString, sequence: number): boolean {
    return this.#oldest(queue, name) < sequence;
  }

  /** Notes whether a tenant's group waits, and returns that. */
  refresh(queue: QueueState, indexes: OrderIndexes, name: ByteString, group: Group): boolean {
    const oldest = this.#oldest(queue, name);
    const next =
      oldest === Infinity ? 0 : Math.max(0, ...firstPlaces(indexes, name, group).map(sequenceOf));
    const entry = oldest < next ? `${name}/${sortable(next)}${indexes.tenant}` : undefined;
    if (entry !== group.behind) {
      if (entry !== undefined) this.#behind.add(entry);
      if (group.behind !== undefined) this.#behind.delete(group.behind);
      group.behind = entry;
    }
    return entry !== undefined;
  }

  /** The tenants whose group of this name need no longer wait. A timer asks again if there may be more. */
  released(queue: QueueState, name: ByteString): ByteString[] {
    const prefix = `${name}/`;
    if (firstUnder(this.#behind, prefix) === undefined) return [];
    const oldest = this.#oldest(queue, name);
    const tenants: ByteString[] = [];
    for (const entry of this.#behind.slice(prefix, this.#view.isOverBudget ? 1 : releasedAtOnce)) {
      if (!entry.startsWith(prefix) || leadingNumber(entry.slice(prefix.length)) > oldest)
        return tenants;
      tenants.push(entry.slice(prefix.length + sortableLength));
    }
    this.#view.timers.add(this.#view.nowMs + 1, timerKinds.adoption, `${this.#queue}/${name}`);
    return tenants;
  }

  /** The sequence of the oldest item without a tenant that waits in the group, or has one of its slots. */
  #oldest(queue: Readonly<QueueState>, name: ByteString): number {
    if (name === '' || queue.groups === 0) return Infinity;
    const { groups, ready } = this.#tenantless;
    const group = groups.get(name);
    if (group === undefined) return Infinity;
    // Without `latestSequence`, its items started before the queue had tenants.
    const hasStarted = slotsOf(group, queue.settings.groupConcurrency) > 0;
    let oldest = hasStarted ? (group.latestSequence ?? 0) : Infinity;
    for (const place of firstPlaces(this.#tenantless, name, group))
      oldest = Math.min(oldest, sequenceOf(place));
    const prefix = `${name}/`;
    for (let left = prioritiesMax, after = prefix; left > 0; left--) {
      const entry = ready.first(after);
      if (!entry?.startsWith(prefix)) return oldest;
      oldest = Math.min(oldest, sequenceOf(entry.slice(prefix.length)));
      after = `${entry.slice(0, prefix.length + sortableLength)}\xff`;
    }
    return 0;
  }
}
