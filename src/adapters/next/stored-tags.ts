/**
 * The revalidations in the store. Each overwrites the key of its slot, and the head in the same write.
 * A watch that has reached the head's revision has seen them all.
 */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { prefixEnd } from '../../base/compare-bytes.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { getKey } from '../../primitives/keys.ts';
import { keyBytes } from '../../store/backends/key-layout.ts';
import { eraOf } from '../../store/keys/seen-history.ts';
import { Feed } from '../../store/local/feed.ts';
import type { Core } from '../../store/runtime/core.ts';
import type { Store } from '../../store/store.ts';
import { DateMarks } from './date-marks.ts';
import { LeasedCheck, withdrawLeases } from './leased-check.ts';
import { putRevalidations } from './put-revalidations.ts';
import {
  head,
  parseWithHistory,
  type Revalidation,
  type Written,
  wholeSlot,
} from './revalidation.ts';
import type { TagTimes } from './tag-times.ts';

const range = { key: keyBytes(head), rangeEnd: prefixEnd(keyBytes(head))! };
const listedAtOnce = 1_000;
const checkMsMax = 2_000;

export class StoredTags {
  readonly core: Core;
  /** Counts the revalidations that the watch has delivered. */
  received = 0;
  readonly #times: TagTimes;
  readonly #marks: DateMarks;
  readonly #listed = Promise.withResolvers<void>();
  /** Resolves once the tags are known. */
  readonly listed = this.#listed.promise;
  readonly #store: Store;
  readonly #leased: LeasedCheck | undefined;
  /** `#times` has every revalidation up to this revision. */
  #applied = -1;
  #advanced = new CancelController();
  /** The build precedes every restore, so a new process starts from 0 too. */
  #era = 0;
  #history: string | undefined;

  constructor(store: Store, times: TagTimes, readLeases: boolean) {
    this.core = store.core;
    this.#times = times;
    this.#marks = new DateMarks(this.core);
    this.#store = store;
    this.#leased = readLeases ? new LeasedCheck(store, () => this.catchUp()) : undefined;
    const feed: Feed = new Feed(this.core.client, {
      range,
      isSingleKey: true,
      staleMs: 10_000,
      action: "follow Next.js's revalidations",
      reset: ({ revision }) => this.#list(revision),
      apply: ({ kv }) => this.#noteChange(kv),
      onApplied: () => this.#advance(feed.applied),
    });
    feed.start();
  }

  /** Resolves once this process has every acknowledged revalidation. Undefined if it has already. */
  check(): Promise<void> | undefined {
    return this.#leased ? this.#leased.run() : this.catchUp();
  }

  /** Like {@link StoredTags.check}, and always asks the cluster. */
  catchUp(): Promise<void> {
    const { client, executor } = this.core;
    return client.retry({ timeoutMs: checkMsMax }, async (limits) => {
      const known = this.#applied;
      const { value, revision } = await executor.run(getKey, head, limits);
      if (revision < known) this.#times.expireAll(Infinity);
      if (known >= 0) this.#noteEra(revision);
      while (this.#applied < (value?.[0] ?? 0) && !limits.signal?.aborted)
        await new Promise((resolve) => whenFired([this.#advanced, limits.signal], resolve));
    });
  }

  /** Repeats the write until it is acknowledged, or the store has closed. */
  async write(revalidations: readonly Revalidation[]): Promise<void> {
    const { client, logger } = this.core;
    const task = { action: 'send a revalidation of Next.js' };
    try {
      await putRevalidations(this.core, revalidations, (put) => client.supervise(task, put));
      await client.supervise(task, () => withdrawLeases(this.#store));
    } catch (err) {
      logger.error(
        { err, tags: revalidations.length },
        'the store closed before a revalidation of Next.js was acknowledged; other replicas may serve old data until it is repeated',
      );
    }
  }

  async #list(revision: number): Promise<void> {
    const options = { end: range.rangeEnd, limit: listedAtOnce, revision };
    const isRepeat = this.#applied >= 0;
    this.#times.position = undefined;
    this.#marks.clear();
    for (let from = range.key; ;) {
      const { kvs, more } = await this.core.client.page(rangeRequest(from, options));
      for (const kv of kvs) this.#noteListed(kv);
      if (!more) break;
      from = Uint8Array.of(...kvs.at(-1)!.key, 0);
    }
    // The watch has lost its history, perhaps to a new cluster that lacks some revalidations.
    if (isRepeat) this.#times.expireAll(this.#history === this.#historyNow() ? -1 : Infinity);
    this.#noteEra(revision);
    this.#advance(revision);
    this.#times.endListing();
    this.#listed.resolve();
  }

  /** A recovery may have lost any revalidation, so it counts as one of everything. */
  #noteEra(revision: number): void {
    const era = eraOf(revision);
    if (era === this.#era) return;
    this.#era = era;
    this.#locate(this.#applied);
    this.#times.expireAll(this.#marks.beganMs(era) ?? Infinity);
    this.#marks.complete(revision);
  }

  #noteListed(kv: KeyValue): void {
    if (kv.key.length === head.length || this.#marks.note(kv)) return;
    const stored = parseWithHistory(kv);
    const placeOf = (each: Written) => ({
      revision: each.revision,
      dateMs: this.#marks.dateOf(each),
    });
    if (stored.earlier) this.#times.note(wholeSlot(stored.slot), placeOf(stored.earlier));
    this.#times.note(stored, placeOf(stored.written));
  }

  /** This build began before any change that its replica watches, whatever the clocks say. */
  #noteChange(kv: KeyValue): void {
    if (kv.key.length === head.length || this.#marks.note(kv)) return;
    const stored = parseWithHistory(kv);
    this.received++;
    this.#marks.expect(stored.written);
    this.#times.note(stored, { revision: kv.modRevision, dateMs: Infinity });
  }

  #historyNow(): string | undefined {
    const beganMs = this.#marks.beganMs(this.#era);
    return beganMs === undefined ? undefined : `${this.#era}@${beganMs}`;
  }

  #locate(revision: number): void {
    const history = this.#historyNow();
    this.#history = history;
    this.#times.position = history === undefined ? undefined : { history, revision };
  }

  #advance(revision: number): void {
    const waiting = this.#advanced;
    this.#locate(revision);
    this.#marks.complete(revision);
    this.#applied = revision;
    this.#advanced = new CancelController();
    waiting.fire(undefined);
  }
}
