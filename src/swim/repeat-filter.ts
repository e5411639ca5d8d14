/**
 * Drops exact duplicates of recent broadcasts. A member receives each about a dozen times in a
 * cluster of 200, and decoding the duplicates would dominate the cost of a mass join.
 *
 * Use it only for idempotent messages. They are identified by a 64-bit hash; a collision would have
 * to occur within seconds, and is repaired like packet loss. Entries expire after a few seconds, so
 * a member that has since dropped the record can learn it again.
 */
import { messageTypes } from './wire/messages.ts';
import { serfTypes } from './wire/serf-messages.ts';

/** A message is remembered for one to two times this duration. */
const generationMs = 2_000;

/** A generation ends early once it has this many entries. */
const generationMax = 8_192;

/** Detects duplicate gossip messages by remembering their hashes for a few seconds. */
export class RepeatFilter {
  #young = new Set<number>();
  #old = new Set<number>();
  #youngSinceMs = 0;

  /** Records these bytes and returns whether they were seen recently. */
  isRepeat(body: Uint8Array, nowMs: number): boolean {
    if (!isNews(body)) return false;
    if (nowMs - this.#youngSinceMs >= generationMs || this.#young.size >= generationMax) {
      // After a long idle period, both generations have expired.
      this.#old = nowMs - this.#youngSinceMs < 2 * generationMs ? this.#young : new Set();
      this.#young = new Set();
      this.#youngSinceMs = nowMs;
    }
    const hash = hashOf(body);
    if (this.#young.has(hash) || this.#old.has(hash)) return true;
    this.#young.add(hash);
    return false;
  }
}

/**
 * Whether the message is idempotent, so that duplicates can be dropped. Query responses are
 * excluded.
 */
function isNews(body: Uint8Array): boolean {
  switch (body[0]) {
    case messageTypes.alive:
    case messageTypes.suspect:
    case messageTypes.dead:
      return true;
    case messageTypes.user:
      return (
        body[1] === serfTypes.join ||
        body[1] === serfTypes.leave ||
        body[1] === serfTypes.userEvent ||
        body[1] === serfTypes.query
      );
    default:
      return false;
  }
}

/** Combines two FNV-1a hashes with different offset bases into a 53-bit integer. */
function hashOf(bytes: Uint8Array): number {
  let high = 0x811c9dc5;
  let low = 0x9747b28c;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    high = Math.imul(high ^ byte, 0x01000193);
    low = Math.imul((low ^ byte) + 0x7ed55d16, 0x85ebca6b) ^ (low >>> 13);
  }
  return (high & 0x1fffff) * 2 ** 32 + (low >>> 0);
}
