/** Records what the instances did, and checks it against the store's guarantees. */
import { json, type Store } from '../../../../src/store.ts';

/** A handler that believes it holds a lock. */
export interface Holder {
  readonly who: string;
  readonly fencingToken: number;
  /** Whether it may overlap with the next holder: it was signalled, has crashed, or is paused. */
  excused(): boolean;
}

export class Invariants {
  readonly violations: string[] = [];
  readonly #holders = new Map<string, Holder>();
  readonly #results = new Map<string, string>();
  readonly counter = { added: 0, unsure: 0 };
  readonly pushed = new Set<string>();
  /** The changes that each listener received, as `revision key`. */
  readonly watchers = new Map<string, { next: number; readonly changes: string[] }>();
  /** Points that were taken, by the end of their window. */
  readonly #windows = new Map<string, number>();

  /** Records that a handler has started under a lock. */
  held(name: string, holder: Holder): void {
    const before = this.#holders.get(name);
    if (before !== undefined && before.fencingToken >= holder.fencingToken) {
      this.violations.push(`${name}: token ${holder.fencingToken} after ${before.fencingToken}`);
    }
    if (before !== undefined && !before.excused()) {
      this.violations.push(`${name}: ${holder.who} holds it, and ${before.who} was not told`);
    }
    this.#holders.set(name, holder);
  }

  released(name: string, fencingToken: number): void {
    const holder = this.#holders.get(name);
    if (holder?.fencingToken !== fencingToken) return;
    this.#holders.set(name, { ...holder, excused: () => true });
  }

  /** Records the result that a caller of `once` received. */
  result(name: string, result: string): void {
    const before = this.#results.get(name) ?? result;
    if (before !== result) this.violations.push(`${name} came to ${before}, and to ${result}`);
    this.#results.set(name, result);
  }

  allowed(resetAt: Date, points: number): void {
    const key = resetAt.toISOString();
    const taken = (this.#windows.get(key) ?? 0) + 1;
    this.#windows.set(key, taken);
    if (taken > points) this.violations.push(`${taken} points were taken until ${key}`);
  }

  /** Call it after all work has ended. */
  async check(store: Store): Promise<void> {
    try {
      await this.#checkOnce(store);
      const sum = await store.counter('count').get();
      const { added, unsure } = this.counter;
      if (sum < added || sum > added + unsure) {
        this.violations.push(`the count is ${sum}: ${added} were added, and perhaps ${unsure}`);
      }
      let total = 0;
      for await (const { value } of store.keyspace('accounts/', json<number>()).entries()) {
        total += value;
      }
      if (total !== 0) this.violations.push(`the accounts sum up to ${total}`);
      await this.#checkTold(store);
    } catch (error) {
      this.violations.push(`the last checks failed: ${String(error)}`);
    }
  }

  /** Completion writes are committed once, and every pushed item was processed. */
  async #checkOnce(store: Store): Promise<void> {
    for (const prefix of ['effects/', 'ticks/', 'items/']) {
      const done = new Set<string>();
      for await (const { key, value, revision, createRevision } of store.entries({ prefix })) {
        done.add(key);
        if (revision !== createRevision) this.violations.push(`${key} was written twice`);
        const result = this.#results.get(key);
        if (result !== undefined && result !== value) {
          this.violations.push(`${key} is ${value}, and was told to be ${result}`);
        }
      }
      if (prefix !== 'items/') continue;
      for (const item of this.pushed) {
        if (!done.has(`items/${item}`))
          this.violations.push(`item ${item} was pushed, and not done`);
      }
    }
  }

  /** All listeners received the same changes, except for those still in flight. */
  async #checkTold(store: Store): Promise<void> {
    const all = new Map<string, string>();
    for (const [who, { changes }] of this.watchers) {
      for (const [at, change] of changes.entries()) {
        const before = all.get(String(at)) ?? change;
        all.set(String(at), before);
        if (before !== change) {
          this.violations.push(`${who} was told ${change} in the place of ${before}`);
          return;
        }
      }
    }
    let last = 0;
    for await (const { revision, value } of store.entries({ prefix: 'guard/' })) {
      last = Math.max(last, revision);
      if (!/^\d+$/.test(value)) this.violations.push(`a guard is ${value}`);
    }
    const latest = all.get(String(all.size - 1)) ?? '0';
    if (Number(latest.split(' ')[0]) > last)
      this.violations.push(`${latest} was told, and is not there`);
  }
}
