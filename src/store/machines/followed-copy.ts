/**
 * One copy of a machine, from its load until it misses changes or the machine is deleted.
 *
 * The watch starts first, and each page is then read at the current revision, so compaction cannot
 * overtake a long load. A key that the watch has delivered is left to the watch. The copy is therefore
 * consistent once the watch has passed the last page.
 *
 * A restore may reuse revisions, so the copy is matched with the store by the ids of commits.
 */
import { CancelController, type CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyEvent, KeyValue } from '../../mvcc/request.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { Pager } from '../keys/pager.ts';
import { Feed } from '../local/feed.ts';
import type { Core } from '../runtime/core.ts';
import type { Conditions } from './conditions.ts';
import { Copy } from './copy.ts';
import { currentHead, headAt } from './head.ts';
import {
  controlFolder,
  generationPrefix,
  type Head,
  headKey,
  isSameHead,
  rangeOf,
} from './layout.ts';

export interface CopyOwner {
  readonly prefix: ByteString;
  readonly conditions: Conditions;
  pageLoaded(copy: Copy): void;
  /** Called when the load is complete, and after each commit from then on. */
  changed(followed: FollowedCopy): void;
}

export const followAction = 'follow a machine';
/** Makes the feed prove the copy's age every second. */
const staleMs = 10_000;
const pageKeysMax = 2_000;
const keysPerSlice = 250;

export class FollowedCopy {
  readonly copy: Copy;
  /** Fires when the copy stops following: with an error, or with undefined to be replaced at once. */
  readonly ended = new CancelController();
  readonly #core: Core;
  readonly #owner: CopyOwner;
  readonly #feed: Feed;
  /** During the load, the keys that are left to the watch. */
  #watched: Set<ByteString> | undefined = new Set([headKey]);
  #reportedHead: Head | undefined;

  constructor(core: Core, owner: CopyOwner) {
    this.#core = core;
    this.#owner = owner;
    this.copy = new Copy(owner.prefix);
    this.#feed = new Feed(core.client, {
      range: rangeOf(owner.prefix),
      isSingleKey: false,
      staleMs,
      action: followAction,
      reset: ({ revision }) => this.#startAt(revision),
      apply: (event) => this.#apply(event),
      onApplied: () => this.#applied(),
      verify: (signal) => this.#verify(signal),
    });
    this.ended.subscribe(() => owner.conditions.check());
    this.#feed.follow(this.ended).catch((error: unknown) => this.ended.fire(error));
  }

  /** The time since the copy was last proven current. */
  get ageMs(): number {
    return this.#feed.ageMs;
  }

  hasReached(revision: number): boolean {
    return this.#feed.applied >= revision;
  }

  /** Waits for a commit's revision, and resolves to whether the copy has it and is still following. */
  async reach(revision: number, limits: Parameters<Conditions['until']>[1]): Promise<boolean> {
    await this.#owner.conditions.until(
      () => this.ended.aborted || this.hasReached(revision),
      limits,
    );
    return this.hasReached(revision) && !this.ended.aborted;
  }

  /** Resolves to whether the copy has every commit that was acknowledged before the call. */
  async confirm(signal: CancelSignal): Promise<boolean> {
    const [known, applied] = [this.copy.head, this.#feed.applied];
    const head = await this.#currentHead(signal);
    if (isSameHead(head, known)) return !this.ended.aborted;
    const wasDeletedOrRestored = head === undefined || head.revision <= applied;
    if (wasDeletedOrRestored) {
      this.ended.fire(undefined);
      return false;
    }
    return (await this.reach(head.revision, { signal })) && this.copy.includes(head);
  }

  async #startAt(revision: number): Promise<void> {
    this.copy.head = await headAt(this.#core, this.#owner.prefix, { revision, signal: this.ended });
    this.#load().catch((error: unknown) => this.ended.fire(error));
  }

  async #load(): Promise<void> {
    const first = this.copy.head;
    // Without a head there are no entries, and the watch delivers all that follow.
    if (first !== undefined) {
      await this.#readPages(this.#owner.prefix + controlFolder);
      await this.#readPages(generationPrefix(this.#owner.prefix, first.generation));
      const last = await this.#currentHead(this.ended);
      const wasDeleted = last?.generation !== first.generation;
      if (wasDeleted) return this.ended.fire(undefined);
      await this.reach(last.revision, {});
    }
    if (this.ended.aborted) return;
    this.copy.sortCommits();
    this.#watched = undefined;
    this.#reportChange();
  }

  async #readPages(folder: ByteString): Promise<void> {
    const { client, keyListings } = this.#core;
    const { key, rangeEnd: end } = rangeOf(folder);
    const pager = new Pager(pageKeysMax);
    for (let from = key; ;) {
      const { kvs, more } = await pager.read(pageKeysMax, (limit) =>
        client.page(rangeRequest(from, { end, limit }), { signal: this.ended }),
      );
      for (let at = 0; at < kvs.length; at += keysPerSlice)
        await keyListings.run(() => this.#takeUnwatched(kvs.slice(at, at + keysPerSlice)));
      this.#owner.pageLoaded(this.copy);
      if (!more) return;
      from = joinBytes([kvs.at(-1)!.key, Uint8Array.of(0)]);
    }
  }

  #takeUnwatched(kvs: readonly KeyValue[]): void {
    if (this.ended.aborted) return;
    for (const kv of kvs) if (!this.#watched!.has(this.#keyOf(kv))) this.copy.take(kv, true);
  }

  #apply({ type, kv }: KeyEvent): void {
    if (this.ended.aborted) return;
    const hadHead = this.copy.head !== undefined;
    this.#watched?.add(this.#keyOf(kv));
    try {
      this.copy.take(kv, type === 'put');
    } catch (error) {
      // Only a raw write has a key that cannot be read.
      this.ended.fire(error);
    }
    const isDeleted = hadHead && this.copy.head === undefined;
    if (isDeleted) this.ended.fire(undefined);
  }

  #applied(): void {
    const isServed = this.#watched === undefined && !this.ended.aborted;
    if (isServed && this.copy.head !== this.#reportedHead) this.#reportChange();
    else this.#owner.conditions.check();
  }

  #reportChange(): void {
    this.#reportedHead = this.copy.head;
    this.#owner.changed(this);
    this.#owner.conditions.check();
  }

  async #verify(signal: CancelSignal): Promise<void> {
    const at = { revision: this.#feed.applied, signal };
    if (isSameHead(await headAt(this.#core, this.#owner.prefix, at), this.copy.head)) return;
    throw new QuorateError('compacted', 'the store was restored, so the machine is loaded again');
  }

  #currentHead(signal: CancelSignal): Promise<Head | undefined> {
    const limits = { signal, timeoutMs: Number.POSITIVE_INFINITY };
    return currentHead(this.#core, this.#owner.prefix, limits);
  }

  #keyOf({ key }: KeyValue): ByteString {
    return latin1(key, this.#owner.prefix.length);
  }
}
