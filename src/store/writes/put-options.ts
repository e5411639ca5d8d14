/** The options that `put` and `compareAndSet` share. */

import { checkNumber, durationMsMax, wholeSeconds } from '../../base/check-number.ts';
import { type NamesOf, readNumber } from '../../base/known-options.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import { type WriteOptions, writeOptionNames } from '../runtime/options.ts';

/** Options of `put()`. */
export interface PutOptions extends WriteOptions {
  /** Deletes the key after this time, rounded up to whole seconds. Default: no expiry. */
  readonly ttlMs?: number;
  /**
   * On plain etcd, an approximate TTL that is much cheaper than `ttlMs`: keys share leases, and expire
   * after one to four times this duration. On a native store it is the same as `ttlMs`. Default: no expiry.
   */
  readonly keepMs?: number | undefined;
}

function readLifetime(name: string, given: unknown): number {
  const durationMs = readNumber(name, given);
  checkNumber(name, durationMs, { min: 1, max: durationMsMax });
  return durationMs;
}

/** In a transaction's put and beside the value of `compareAndSet()`, `null` stands for no TTL. */
export const lifetimeNames: NamesOf<Pick<PutOptions, 'ttlMs'>> = {
  ttlMs: (name, given) => (given === null ? undefined : readLifetime(name, given)),
};

export const putOptionNames: NamesOf<PutOptions> = {
  ...writeOptionNames,
  ttlMs: readLifetime,
  keepMs: readLifetime,
};

/** Validates a put's lifetime, and returns its changes. */
export function putOf(
  key: ByteString,
  { ttlMs, keepMs }: { readonly ttlMs?: number | undefined; readonly keepMs?: number | undefined },
): Changes {
  return { puts: [key], ttlMs: wholeSeconds(ttlMs), keepMs: wholeSeconds(keepMs) };
}
