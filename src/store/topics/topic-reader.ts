/** A subscriber's position in a topic, and the long polls that advance it. */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import { followTopic, lastOffset, type TopicPage } from '../../primitives/topic.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';
import { SharedPolls } from '../runtime/shared-polls.ts';

type Page = Reply<TopicPage | null>;

const pollsOf = perStore(() => new SharedPolls<Page, number>());
/** Keeps a subscriber from spinning on a deposed leader. */
const staleRetryMs = 100;

export class TopicReader {
  /** The topic offset up to which messages have been read. */
  offset: number;
  /** The topic's retention as of the last page. */
  retention: TopicPage['retention'];
  readonly #core: Core;
  readonly #topic: string;
  readonly #stop: CancelSignal;
  #mark: string | undefined;
  /** A cluster time at which the topic was known to have no message after `offset`. */
  #seenMs: number | undefined;

  constructor(core: Core, topic: string, stop: CancelSignal, offset: number, seenMs?: number) {
    this.offset = offset;
    this.#core = core;
    this.#topic = topic;
    this.#stop = stop;
    this.#seenMs = seenMs;
  }

  /**
   * Fetches the fingerprint of the message at the offset, by which a restore is detected.
   * @throws QuorateError `out-of-range`, `subscriber-behind`
   */
  async anchor(): Promise<void> {
    const args = { ...this.#args(), peek: true };
    this.#advance(await this.#core.executor.run(followTopic, args, { signal: this.#stop }));
  }

  skipTo(offset: number): void {
    this.offset = offset;
    this.#mark = undefined;
  }

  /** Waits for messages, and returns those that end at the new `offset`. There may be none. */
  async read(): Promise<readonly Uint8Array[]> {
    const page = await this.#poll().catch((error: unknown) => this.#confirm(error));
    if (page === undefined) return [];
    this.#advance(page);
    return page.blobs;
  }

  #args() {
    return { topic: this.#topic, after: this.offset, mark: this.#mark, seenMs: this.#seenMs };
  }

  #advance({ value, blobs, nowMs }: Page): void {
    if (value === null || value.isEnd) this.#seenMs = nowMs;
    if (value === null) return;
    this.offset = value.from + blobs.length;
    this.#mark = value.mark;
    this.retention = value.retention;
  }

  /**
   * Verifies a poll's error with a linearizable read before it ends the subscription, because a
   * long poll may be served from stale state.
   */
  async #confirm(error: unknown): Promise<Page | undefined> {
    const { executor, client } = this.#core;
    const limits = { signal: this.#stop };
    // A recreated cluster supports topics only after its first command, so send one.
    if (hasCode(error, 'native-store-required'))
      await executor.run(lastOffset, this.#topic, limits);
    else if (!hasCode(error, 'out-of-range') && !hasCode(error, 'subscriber-behind')) throw error;
    const page = await executor.run(followTopic, this.#args(), limits);
    if (page.value === null) await client.rest(staleRetryMs, this.#stop);
    return page;
  }

  /** Subscribers of one store that are at the same position share one long poll. */
  #poll(): Promise<Page | undefined> {
    const running = pollsOf(this.#core);
    const seenMs = this.#seenMs;
    let key = `${this.#topic}/${this.offset}/${this.#mark}`;
    // Without a message fingerprint (`mark`), do not share a poll with a later `seenMs`: it would
    // miss that the topic was removed since this reader last saw it.
    if (this.#mark === undefined && (running.noteOf(key) ?? -1) > (seenMs ?? -1))
      key += `/${seenMs}`;
    const poll = (unused: CancelSignal) =>
      this.#core.executor.poll(followTopic, this.#args(), unused);
    return running.join(key, this.#stop, poll, seenMs);
  }
}
