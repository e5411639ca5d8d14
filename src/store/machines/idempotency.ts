/**
 * What an idempotency key does for one call, and how long its outcome is kept.
 *
 * A job can be retried days later, so a key that it uses is *held*: it is stored for 30 days, and rewritten
 * with the usual lifetime once the job has succeeded (see `key-release.ts`).
 */

import { checkNumber, durationMsMax, wholeSeconds } from '../../base/check-number.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { Outcome } from '../../engine/group/machine.ts';
import { inputDigest, reusedKey } from '../../machine/input-digest.ts';
import { decodeOutcome, encodeOutcome } from '../../machine/outcome-wire.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { wireName } from '../backends/key-layout.ts';
import type { Batch } from './batch.ts';
import type { Kept } from './kept-results.ts';
import { folders } from './layout.ts';

interface KeyOptions {
  readonly idempotencyKey?: string | undefined;
  readonly idempotencyTtlMs?: number | undefined;
}

export class IdempotencyKey {
  readonly text: string;
  /** Where the outcome is kept. */
  readonly resultKey: ByteString;
  /** Set if the caller has chosen the lifetime. */
  readonly ttlMs: number | undefined;
  /** The names of the running jobs that need it. */
  readonly holders: string[] = [];
  /** Whether a running job, step or the like makes the call. */
  isOfWork = false;
  readonly #command: string;
  readonly #digests: number[] = [];

  private constructor(command: string, text: string, ttlMs: number | undefined) {
    this.#command = command;
    this.text = text;
    this.resultKey = `${folders.result}${wireName(command)}/${wireName(text)}`;
    this.ttlMs = ttlMs;
  }

  /** @throws QuorateError `invalid-config`, `invalid-name` */
  static of(command: string, options: KeyOptions): IdempotencyKey | undefined {
    const text = options.idempotencyKey ?? undefined;
    const ttlMs = options.idempotencyTtlMs ?? undefined;
    if (text === undefined && ttlMs === undefined) return undefined;
    if (typeof text !== 'string' || text === '')
      throw wrongValue('idempotencyKey', text, 'a string that is not empty');
    checkNumber('idempotencyTtlMs', ttlMs, { min: 1, max: durationMsMax - 1_000 });
    return new IdempotencyKey(command, text, wholeSeconds(ttlMs));
  }

  /** A schema may add a generated default or drop a timestamp, so a match before or after it counts. */
  noteInput(input: unknown): void {
    const digest = inputDigest(this.resultKey, input);
    if (digest !== undefined && !this.#digests.includes(digest)) this.#digests.push(digest);
  }

  /** The outcome for a repeat, or undefined for the first call. */
  replay(batch: Batch): Outcome | undefined {
    const kept = batch.result(this.resultKey);
    if (kept === undefined) return undefined;
    const isSame = this.#digests.some((digest) => kept.digests.includes(digest));
    if (!isSame && kept.digests.length > 0 && !this.#resumes(kept))
      return { ok: false, error: reusedKey(this.#command, { idempotencyKey: this.text }) };
    const outcome = decodeOutcome(kept.outcome);
    if (outcome.ok) this.#hold(batch, isSame ? { ...kept, digests: this.#digests } : kept);
    return outcome;
  }

  /** @throws QuorateError `unsupported-value`, `value-too-large` */
  keep(batch: Batch, outcome: Outcome): void {
    const { ttlMs } = this;
    const holders = outcome.ok ? this.holders : [];
    batch.keepResult(this.resultKey, {
      outcome: encodeOutcome(outcome),
      digests: this.#digests,
      holders: ttlMs === undefined ? holders : undefined,
      ttlMs,
      isLenient: false,
    });
  }

  /** The first call may have come from a request, another job, or release 0.7. */
  #hold(batch: Batch, kept: Kept): void {
    if (kept.holders === undefined) return;
    const holders = [...new Set([...kept.holders, ...this.holders])];
    if (holders.length > kept.holders.length)
      batch.rewriteResult(this.resultKey, { ...kept, holders });
  }

  /** Release 0.8 let a job's input vary between its attempts, and such a job must still finish. */
  #resumes({ isLenient, holders = [] }: Kept): boolean {
    const isOwn = holders.length === 0 || holders.some((holder) => this.holders.includes(holder));
    return isLenient && this.isOfWork && isOwn;
  }
}
