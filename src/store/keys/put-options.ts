/** The options that `put` and `compareAndSet` share. */

import { checkNumber, durationMsMax, wholeSeconds } from '../../base/check-number.ts';
import type { NamesOf } from '../../base/known-options.ts';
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

export const putOptionNames: NamesOf<PutOptions> = {
  ...writeOptionNames,
  ttlMs: true,
  keepMs: true,
};
export const lifetimeBounds = { min: 1, max: durationMsMax };

/** Validates a put's lifetime, and returns its changes. */
export function putOf(key: ByteString, { ttlMs, keepMs }: PutOptions): Changes {
  checkNumber('ttlMs', ttlMs, lifetimeBounds);
  checkNumber('keepMs', keepMs, lifetimeBounds);
  return { puts: [key], ttlMs: wholeSeconds(ttlMs), keepMs: wholeSeconds(keepMs) };
}
