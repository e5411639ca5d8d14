/** Waits until the acknowledged writes are in the bucket. */
import { QuorateError } from '../base/errors.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import { ownPrefix } from './key-layout.ts';
import { aborted, type Limits } from './runtime/deadline.ts';
import type { RetryingClient } from './runtime/retrying-client.ts';

/** Bounds how long later calls wait behind an attempt whose callers may have given up. */
const attemptMsMax = 30_000;

/** One attempt is in flight, and the calls made meanwhile share the next. */
export class Flushes {
  readonly #client: RetryingClient;
  /** Settles when the latest attempt has. Never rejects. */
  #latest: Promise<unknown> = Promise.resolve();
  #next: Promise<number | undefined> | undefined;

  constructor(client: RetryingClient) {
    this.#client = client;
  }

  async flushAfter<Result>(write: () => Result | Promise<Result>, limits: Limits): Promise<Result> {
    if (limits.signal?.aborted) throw aborted(limits.signal.reason);
    const since = this.#client.unflushed.count;
    const result = await write();
    await this.flush(limits, since);
    return result;
  }

  async flush(limits: Limits, since?: number): Promise<void> {
    const mayBeLost = this.#client.unflushed.begin(since);
    const revision = await this.#client.retry(limits, () => this.#join());
    if (revision === undefined || !mayBeLost(revision)) return;
    const text =
      'the store was recovered after writes that had not been flushed, and may have lost them: read what is there, repeat what is missing, and flush again';
    throw new QuorateError('writes-lost', text);
  }

  #join(): Promise<number | undefined> {
    if (this.#next !== undefined) return this.#next;
    this.#next = this.#latest.then(() => this.#attempt());
    // The callers get any error.
    this.#latest = Promise.allSettled([this.#next]);
    return this.#next;
  }

  /** Resolves to the store's revision after the upload; to undefined if there is no bucket. */
  async #attempt(): Promise<number | undefined> {
    this.#next = undefined;
    const { backend, closed } = this.#client;
    const limits = { signal: closed, timeoutMs: attemptMsMax };
    if (!(await backend.flush(limits))) return undefined;
    return (await backend.call('range', rangeRequest(`${ownPrefix}flush`), limits)).revision;
  }
}
