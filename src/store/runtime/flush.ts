/** Waits until the acknowledged writes are in the bucket. */
import { QuorateError } from '../../base/errors.ts';
import { spansRestore } from '../../member/backup/restore-bumps.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { AttemptLimits } from '../backends/backend.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { afterCallback } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { ownPrefix } from '../backends/key-layout.ts';
import { handlerContext } from './handler-context.ts';
import type { StoreWork } from './work.ts';

/** Bounds how long later calls wait behind an attempt whose callers may have given up. */
const attemptMsMax = 30_000;

/**
 * Only a `flush` reads a revision, for which a worker's user may lack the permission. A `paced-upload` may
 * wait, so that others share it.
 */
type Purpose = 'flush' | 'upload' | 'paced-upload';

/** A paced attempt mostly waits for its upload to begin, so the next one can still share that. */
const pacedGapMs = 100;

/** The calls made during an attempt share the next. */
export class Flushes {
  readonly #client: RetryingClient;
  readonly #purpose: Purpose;
  /** Settles when the latest attempt has. Never rejects. */
  #latest: Promise<unknown> = Promise.resolve();
  #next: Promise<number | undefined> | undefined;
  #reading: Promise<number> | undefined;

  constructor(client: RetryingClient, purpose: Purpose = 'flush') {
    this.#client = client;
    this.#purpose = purpose;
  }

  /** Any recovery counts as a loss, because the callback may have skipped a write that it found done. */
  async flushAfter<Result>(write: () => Result | Promise<Result>, limits: Limits): Promise<Result> {
    const before = await this.#client.retry(limits, () => this.#recentRevision());
    try {
      const result = await write();
      // A store without a bucket may have been restored from a file.
      const after = await this.#client.retry(
        limits,
        async () => (await this.#join()) ?? this.#revision(),
      );
      if (spansRestore(before, after)) throw writesLost();
      return result;
    } catch (error) {
      throw afterCallback(error);
    }
  }

  /** Covers the calling handler from its start. Other callers' writes cannot be told apart. */
  async flush(limits: Limits, jobs: StoreWork): Promise<void> {
    const { work } = handlerContext.current;
    const own = [work?.job, work].filter((each) => each?.init.start.client === this.#client);
    let caller = own.find((each) => each?.isRunning);
    // A pool lends the context of a job that has ended to any other, and the oldest covers them all.
    if (caller === undefined && own.length > 0)
      for (const job of jobs.filter(({ isRunning }) => isRunning))
        if (!caller || job.init.start.revision < caller.init.start.revision) caller = job;
    if (caller === undefined) {
      const text =
        'outside a job, step, scheduled run or once() of this store, flush() cannot know which writes to confirm: pass them as a callback, as in flush(() => store.put(key, value))';
      throw new QuorateError('invalid-config', text);
    }
    const after = await this.#client.retry(limits, () => this.#join());
    if (after !== undefined && spansRestore(caller.init.start.revision, after)) throw writesLost();
  }

  /** Like `flush`, for a caller that notices a recovery by itself. */
  async upload(limits: Limits): Promise<void> {
    await this.#client.retry(limits, () => this.#join());
  }

  /** Callers share a read in flight: a stale revision can only cause a false alarm. */
  #recentRevision(): Promise<number> {
    this.#reading ??= this.#revision().finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  #join(): Promise<number | undefined> {
    if (this.#next !== undefined) return this.#next;
    const gap = this.#purpose === 'paced-upload' ? [this.#client.rest(pacedGapMs)] : [];
    this.#next = Promise.race([this.#latest, ...gap]).then(() => this.#attempt());
    // The callers get any error.
    this.#latest = Promise.allSettled([this.#next]);
    return this.#next;
  }

  /** Resolves to the store's revision after the upload; to undefined if there is no bucket, or it is not read. */
  async #attempt(): Promise<number | undefined> {
    this.#next = undefined;
    const { backend } = this.#client;
    const hasBucket = await backend.flush(this.#limits, this.#purpose === 'paced-upload');
    return hasBucket && this.#purpose === 'flush' ? this.#revision() : undefined;
  }

  async #revision(): Promise<number> {
    const request = rangeRequest(`${ownPrefix}flush`);
    return (await this.#client.backend.call('range', request, this.#limits)).revision;
  }

  get #limits(): AttemptLimits {
    return { signal: this.#client.closed, timeoutMs: attemptMsMax };
  }
}

function writesLost(): QuorateError {
  const text =
    'the store was recovered after writes that had not been flushed, and may have lost them: read what is there, repeat what is missing, and flush again';
  return new QuorateError('writes-lost', text, { maybeApplied: true });
}
