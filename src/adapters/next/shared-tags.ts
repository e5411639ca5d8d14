/**
 * What a request does with the store: it catches up before it trusts an entry, and sends its revalidations.
 *
 * The store is `responsive` until a check takes too long. It is then `late`, and nothing waits for it until a
 * check in the background succeeds. So an outage delays a request once, however many entries it reads.
 * A new replica has no tags to go by, so its first requests wait longer.
 */

import { wrongValue } from '../../base/known-options.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { sleep, waitAtMost } from '../../ports/sleep.ts';
import type { Store } from '../../store/store.ts';
import { idOf, merged, type Revalidation, slotOf } from './revalidation.ts';
import { StoredTags } from './stored-tags.ts';
import { TagTimes } from './tag-times.ts';

export interface SharedTagsInit {
  readonly open: () => Store | Promise<Store>;
  readonly onOpen?: (store: Store) => void;
  readonly readLeases: boolean;
  readonly clock: Pick<Clock, 'after'>;
  /** The clock by which Next dates its entries. */
  readonly nowMs: () => number;
  /** For the time before a store has opened. */
  readonly logger: Logger;
  /** Leaves the request's async context, in which reading the time or a random number aborts a prerender. */
  readonly detached: <Result>(work: () => Result) => Result;
}

/** Waits are counted in slices, so that a render that blocks the event loop is not taken for an outage. */
const sliceMs = 25;
const checkSlices = 8;
/** If revalidations arrive meanwhile, a slow check is behind a burst of them, and the cluster is up. */
const burstSlices = 40;
/** While the cluster responds to reads, a write may still wait for a disk or a lease. */
const acknowledgementSlices = 80;
const reopenMs = 5_000;
const startMsMax = 10_000;

export class SharedTags {
  readonly times: TagTimes;
  readonly nowMs: () => number;
  readonly #init: SharedTagsInit;
  #state: 'responsive' | 'late' = 'responsive';
  #opened: Promise<StoredTags> | undefined;
  #stored: StoredTags | undefined;
  /** Resolves when the tags are known, or requests no longer wait for them. */
  #started: Promise<unknown> | undefined;
  readonly #setups: (() => void)[] = [];
  /** By slot, which bounds it. */
  readonly #unsent = new Map<number, Revalidation>();
  /** Resolves when what is unsent now has been acknowledged. */
  #acknowledged = Promise.withResolvers<void>();
  #sending: Promise<void> | undefined;

  constructor(init: SharedTagsInit) {
    this.#init = init;
    this.nowMs = init.nowMs;
    this.times = new TagTimes(init.nowMs);
  }

  /** The first request calls it. An error fails that request, and the next one calls it again. */
  onStart(setup: () => void): void {
    this.#setups.push(setup);
  }

  /** Opens the store on the first call. It never rejects. */
  open(): Promise<StoredTags> {
    for (; this.#setups.length > 0; this.#setups.shift()) this.#setups[0]!();
    this.#opened ??= this.#init.detached(() => this.#keepOpening());
    return this.#opened;
  }

  /** Resolves once `times` has every acknowledged revalidation, or the store is late. */
  refresh(): Promise<void> {
    return this.#init.detached(() => (this.times.isKnown ? this.#check() : this.#start()));
  }

  #check(): Promise<void> {
    return this.#await((stored) => stored.check());
  }

  async #start(): Promise<void> {
    this.#started ??= waitAtMost(
      this.#init.clock,
      startMsMax,
      this.open().then(({ listed }) => listed),
    );
    await this.#started;
    if (this.times.isKnown) await this.#check();
  }

  /** Takes effect here at once. Resolves when it is acknowledged, or the store is late. */
  revalidate(tags: readonly string[], expireSeconds: number): Promise<void> {
    const deadlineMs = expireSeconds > 0 ? this.#init.nowMs() + expireSeconds * 1_000 : 0;
    for (const id of tags.map(idOf)) {
      const slot = slotOf(id);
      this.times.note({ slot, id, deadlineMs });
      this.#unsent.set(slot, merged(this.#unsent.get(slot), { slot, id, deadlineMs }));
    }
    return tags.length === 0 ? Promise.resolve() : this.#init.detached(() => this.#send());
  }

  async #send(): Promise<void> {
    const acknowledged = this.#acknowledged.promise.then(() => true);
    this.#sending ??= this.open().then((stored) => {
      // As a task, `close()` waits for it. Only that closing rejects it.
      void stored.core.tasks.run(() => this.#drain(stored));
    });
    for (let slice = 0; slice < acknowledgementSlices && this.#state === 'responsive'; slice++) {
      const isDone = await waitAtMost(this.#init.clock, sliceMs, acknowledged);
      // After the write, this awaits its echo, which would otherwise expire what the action renders next.
      await this.#await((stored) => stored.catchUp());
      if (isDone) return;
    }
  }

  async #drain(stored: StoredTags): Promise<void> {
    while (this.#unsent.size > 0) {
      const batch = [...this.#unsent.values()];
      const { resolve } = this.#acknowledged;
      this.#unsent.clear();
      this.#acknowledged = Promise.withResolvers();
      await stored.write(batch);
      resolve();
    }
    this.#sending = undefined;
  }

  async #await(check: (stored: StoredTags) => Promise<void> | undefined): Promise<void> {
    if (this.#state === 'late') return;
    const checking = this.#stored ? check(this.#stored) : this.open().then(check);
    if (checking === undefined) return;
    const outcome = checking.then(
      () => 'done',
      // The check in the background meets the same error, and logs it.
      () => 'failed',
    );
    let result: string | undefined;
    const received = () => this.#stored?.received ?? 0;
    const before = received();
    const slices = () => (received() === before ? checkSlices : burstSlices);
    for (let slice = 0; slice < slices() && result === undefined; slice++)
      result = await waitAtMost(this.#init.clock, sliceMs, outcome);
    if (result !== 'done' && this.#state === 'responsive') void this.#recover();
  }

  async #recover(): Promise<void> {
    this.#state = 'late';
    const stored = await this.open();
    const task = { action: "check Next.js's revalidations, so pages may be out of date" };
    await stored.core.client.persist(task, async () => {
      await stored.catchUp();
      this.#state = 'responsive';
    });
  }

  async #keepOpening(): Promise<StoredTags> {
    const { open, readLeases, clock, logger } = this.#init;
    for (;;) {
      try {
        const store = await open();
        if (typeof store?.sharedCache !== 'function')
          throw wrongValue('the result of the function given to cacheHandler()', store, 'a store');
        this.#init.onOpen?.(store);
        this.#stored = new StoredTags(store, this.times, readLeases);
        return this.#stored;
      } catch (err) {
        logger.error({ err }, 'could not open the store, so Next.js may serve old data; retrying');
      }
      await sleep(clock, reopenMs);
    }
  }
}
