/** Where a shared cache keeps what. All of it is a format: processes that disagree would miss each other's deletes. */
import { QuorateError } from '../../base/errors.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { cacheHeadPrefix, counterPrefix, internalMark } from '../../primitives/record-keys.ts';
import { wireName } from '../backends/key-layout.ts';

export const countersRange = { min: 8, default: 2 ** 18, max: 2 ** 24 } as const;
/** Leaves space for suffixes within the limit of a channel's name. */
const nameLengthMax = 256;

/** A stamp names one `set()` for ever: it is a writer's number, followed by a serial number. */
export const serialsPerWriter = 2 ** 22;
export const writerOf = (stamp: number): number => Math.floor(stamp / serialsPerWriter);

export class Layout {
  /** The key that holds the number of counters. Each revision of it invalidates every value. */
  readonly head: ByteString;
  readonly counterPrefix: ByteString;
  /** The channel of all processes. Followed by a process's id, it is the channel of that one. */
  readonly channel: ByteString;

  constructor(name: string) {
    this.channel = wireName(name) + internalMark;
    if (name.length > nameLengthMax) {
      const text = `a shared cache's name has ${name.length} characters, but the limit is ${nameLengthMax}`;
      throw new QuorateError('invalid-name', text, { details: { name } });
    }
    this.head = cacheHeadPrefix + this.channel;
    this.counterPrefix = counterPrefix + this.channel;
  }

  ofKey(key: string, counters: number): ByteString {
    return `${this.counterPrefix}k${(hashOf(key) % (counters - tagCounters(counters))).toString(36)}`;
  }

  ofTag(tag: string, counters: number): ByteString {
    return `${this.counterPrefix}t${(hashOf(tag) % tagCounters(counters)).toString(36)}`;
  }
}

/** Tags have their own, or setting one key could invalidate a whole tag. */
const tagCounters = (counters: number): number => counters >> 3;

/** FNV-1a over UTF-16 code units, with a final mix so that the low bits depend on all of them. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
