/**
 * The revalidations in the store. Each overwrites the key of its slot, and the head in the same write, so it
 * needs no read and may be repeated. A watch that has reached the head's revision has seen them all.
 */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { prefixEnd } from '../../base/compare-bytes.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { getKey, write } from '../../primitives/keys.ts';
import { hasCode } from '../../store/backends/calls/failures.ts';
import { keyBytes } from '../../store/backends/key-layout.ts';
import { eraOf } from '../../store/keys/seen-history.ts';
import { Feed } from '../../store/local/feed.ts';
import { writePastQuota } from '../../store/local/past-quota.ts';
import type { Core } from '../../store/runtime/core.ts';
import { partsOf } from '../../store/shared-cache/parts.ts';
import type { Store } from '../../store/store.ts';
import { LeasedCheck } from './leased-check.ts';
import { bytesOf, head, keyOf, parse, type Revalidation, wholeSlot } from './revalidation.ts';
import type { TagTimes } from './tag-times.ts';

const range = { key: keyBytes(head), rangeEnd: prefixEnd(keyBytes(head))! };
/** etcd's transactions take 128 operations. */
const writtenAtOnce = 50;
/** One after another, a burst of tags would hold up the revalidations behind it for seconds. */
const writesInFlight = 20;
const listedAtOnce = 1_000;
const checkMsMax = 2_000;

export class StoredTags {
  readonly core: Core;
  readonly #times: TagTimes;
  readonly #leased: LeasedCheck;
  readonly #readLeases: boolean;
  /** `#times` has every revalidation up to this revision. */
  #applied = -1;
  #advanced = new CancelController();
  /** The build precedes every restore, so a new process starts from 0 too. */
  #era = 0;

  constructor(store: Store, times: TagTimes, readLeases: boolean) {
    this.core = store.core;
    this.#times = times;
    this.#readLeases = readLeases;
    this.#leased = new LeasedCheck(store, readLeases, () => this.catchUp());
    const feed: Feed = new Feed(this.core.client, {
      range,
      isSingleKey: true,
      staleMs: 10_000,
      action: "follow Next.js's revalidations",
      reset: ({ revision }) => this.#list(revision),
      apply: ({ kv }) => this.#note(kv, false),
      onApplied: () => this.#advance(feed.applied),
    });
    feed.start();
  }

  /** Resolves once this process has every acknowledged revalidation. Undefined if it has already. */
  check(): Promise<void> | undefined {
    return this.#readLeases ? this.#leased.run() : this.catchUp();
  }

  /** Like {@link StoredTags.check}, and always asks the cluster. */
  catchUp(): Promise<void> {
    const { client, executor } = this.core;
    return client.retry({ timeoutMs: checkMsMax }, async (limits) => {
      const known = this.#applied;
      const { value, revision } = await executor.run(getKey, head, limits);
      if (revision < known) this.#times.expireAll();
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
      for (const writes of partsOf(partsOf(revalidations, writtenAtOnce), writesInFlight))
        await Promise.all(writes.map((each) => client.supervise(task, () => this.#put(each))));
      await client.supervise(task, () => this.#leased.withdraw());
    } catch (err) {
      logger.error(
        { err, tags: revalidations.length },
        'the store closed before a revalidation of Next.js was acknowledged; other replicas may serve old data until it is repeated',
      );
    }
  }

  async #put(revalidations: readonly Revalidation[]): Promise<void> {
    const args = { changes: { puts: [head, ...revalidations.map(keyOf)] } };
    const values = [new Uint8Array(), ...revalidations.map(bytesOf)];
    try {
      await this.core.executor.run(write, args, {}, values);
    } catch (error) {
      if (!hasCode(error, 'no-space')) throw error;
      await writePastQuota(this.core, head, args, values, {});
    }
  }

  async #list(revision: number): Promise<void> {
    const options = { end: range.rangeEnd, limit: listedAtOnce, revision };
    this.#times.beginListing();
    for (let from = range.key; ;) {
      const { kvs, more } = await this.core.client.page(rangeRequest(from, options));
      // A key that was overwritten no longer shows its earlier revalidations.
      for (const kv of kvs) this.#note(kv, kv.version > 1);
      if (!more) break;
      from = Uint8Array.of(...kvs.at(-1)!.key, 0);
    }
    this.#times.endListing();
    // The watch has lost its history, perhaps to a new cluster that lacks some revalidations.
    if (this.#applied >= 0) this.#times.expireAll();
    this.#noteEra(revision);
    this.#advance(revision);
  }

  /** A restore may have lost revalidations that were acknowledged. */
  #noteEra(revision: number): void {
    if (eraOf(revision) !== this.#era) this.#times.expireAll();
    this.#era = eraOf(revision);
  }

  #note(kv: KeyValue, isWholeSlot: boolean): void {
    if (kv.key.length === head.length) return;
    const revalidation = parse(kv);
    this.#times.note(isWholeSlot ? wholeSlot(revalidation.slot) : revalidation);
  }

  #advance(revision: number): void {
    const waiting = this.#advanced;
    this.#applied = revision;
    this.#advanced = new CancelController();
    waiting.fire(undefined);
  }
}
