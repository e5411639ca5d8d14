/** bcrypt (Provos and Mazières, 1999), used only to verify passwords that etcd has hashed. */
import type { Answer } from './callbacks.ts';

/** The highest supported cost, which takes about a second. Each increment doubles the time. */
export const bcryptCostMax = 14;

/** Checks passwords. */
export interface Bcrypt {
  /**
   * Verifies a password off the event loop. The caller limits concurrency, and must not pass a hash
   * whose cost exceeds {@link bcryptCostMax}.
   */
  matches(password: string, hash: string, answer: Answer<boolean>): void;
}

/** Returns a hash's cost, or undefined if it is not a bcrypt hash. */
export function bcryptCost(hash: Uint8Array): number | undefined {
  // 60 ASCII characters: `$2a$`, a two-digit cost, `$`, salt and hash.
  if (hash.length !== 60) return undefined;
  const text = new TextDecoder().decode(hash);
  const cost = /^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$/.exec(text)?.[1];
  return cost === undefined ? undefined : Number(cost);
}
