/** A live view of an agent's members. Every access reads from the core; nothing is cached. */
import { readOptions } from '../base/known-options.ts';
import type { GossipMachine, Member } from '../swim/api.ts';
import type { Members } from './api.ts';
import type { MemberEvent } from './events.ts';
import { BoundedQueue } from './queue.ts';

/** The maximum number of unread changes per consumer. */
const changesMax = 10_000;

/** Implements {@link Members}. */
export class MembersView implements Members {
  readonly #core: () => GossipMachine;
  readonly #readers = new Set<BoundedQueue<MemberEvent>>();

  /** @param core Returns the core, or throws `gossip-stopped` once the agent has stopped. */
  constructor(core: () => GossipMachine) {
    this.#core = core;
  }

  get size(): number {
    return this.#core().members().length;
  }

  get(name: string): Member | undefined {
    return this.#core().member(name);
  }

  alive(): Member[] {
    return this.#core()
      .members()
      .filter((member) => member.status === 'alive');
  }

  [Symbol.iterator](): Iterator<Member> {
    return this.#core().members()[Symbol.iterator]();
  }

  changes(options: { readonly signal?: AbortSignal } = {}): AsyncIterableIterator<MemberEvent> {
    options = readOptions(options, { signal: 'signal' });
    const { signal } = options;
    this.#core();
    const queue = new BoundedQueue<MemberEvent>({
      itemsMax: changesMax,
      signal,
      onEnd: () => this.#readers.delete(queue),
    });
    if (!signal?.aborted) this.#readers.add(queue);
    return queue;
  }

  /** Delivers a change to all consumers. */
  publish(event: MemberEvent): void {
    for (const queue of [...this.#readers]) queue.push(event);
  }

  /** Ends all iterators after their queued changes. */
  close(): void {
    for (const queue of [...this.#readers]) queue.end();
  }
}
