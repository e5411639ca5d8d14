/**
 * What an idempotency key does for one call, and how long its outcome is kept.
 *
 * A job can be retried days later, so a key that it uses is *held*: it is stored for 30 days, and rewritten
 * with the usual lifetime once the job has succeeded (see `key-release.ts`).
 */

import { checkNumber, durationMsMax, wholeSeconds } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { Outcome } from '../../engine/group/machine.ts';
import { decodeOutcome, encodeOutcome } from '../../machine/outcome-wire.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { wireName } from '../backends/key-layout.ts';
import type { Batch } from './batch.ts';
import { inputDigest } from './input-digest.ts';
import type { Kept } from './kept-results.ts';
import { folders } from './layout.ts';
import type { Slips } from './slips.ts';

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
  replay(batch: Batch, slips: Slips): Outcome | undefined {
    const kept = batch.result(this.resultKey);
    if (kept === undefined) return undefined;
    const isSame = this.#digests.some((digest) => kept.digests.includes(digest));
    if (!isSame && kept.digests.length > 0) {
      const error = this.#reused();
      if (slips.isStrict) return { ok: false, error };
      slips.tolerate(error);
    }
    const outcome = decodeOutcome(kept.outcome);
    if (outcome.ok) this.#hold(batch, isSame ? { ...kept, digests: this.#digests } : kept);
    return outcome;
  }

  /** @throws QuorateError `unsupported-value`, `value-too-large` */
  keep(batch: Batch, outcome: Outcome, { isStrict }: Slips): void {
    const { ttlMs } = this;
    const holders = outcome.ok ? this.holders : [];
    batch.keepResult(this.resultKey, {
      outcome: encodeOutcome(outcome),
      digests: this.#digests,
      holders: ttlMs === undefined ? holders : undefined,
      ttlMs,
      isStrict,
    });
  }

  /** The first call may have come from a request, another job, or release 0.7. */
  #hold(batch: Batch, kept: Kept): void {
    if (kept.holders === undefined) return;
    const holders = [...new Set([...kept.holders, ...this.holders])];
    if (holders.length > kept.holders.length)
      batch.rewriteResult(this.resultKey, { ...kept, holders });
  }

  #reused(): QuorateError {
    const text = `an idempotencyKey of the command ${this.#command} was reused with another input, so the command did not run: give each request its own key`;
    return new QuorateError('invalid-input', text, { details: { idempotencyKey: this.text } });
  }
}
