/** Where a shared cache keeps what. All of it is a format: processes that disagree would miss each other's deletes. */
import { QuorateError } from '../../base/errors.ts';
import { textHash, wideTextHash } from '../../base/text-hash.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { addressOf, headOf, slotKey, tagKey } from '../../primitives/cache-rows.ts';
import { counterPrefix, internalMark } from '../../primitives/record-keys.ts';
import { wireName } from '../backends/key-layout.ts';

/** Leaves space for suffixes within the limit of a channel's name. */
const nameLengthMax = 256;

/** A write id names one `set()` for ever: it is a writer's number, followed by a serial number. */
export const serialsPerWriter = 2 ** 22;
export const writerOf = (writeId: number): number => Math.floor(writeId / serialsPerWriter);

/** Ends a key that has its own counter, but the slot of the key without it, so that 0.8's writes of that key remove it. */
export const twinMark = '\0\udc00';
export const plainKey = (key: string): string =>
  key.endsWith(twinMark) ? key.slice(0, -twinMark.length) : key;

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
    this.counterPrefix = counterPrefix + this.channel;
    this.head = headOf(this.counterPrefix);
  }

  /** The key's slot. Below the level of 0.9, the keys of a slot share one counter. */
  ofKey(key: string, counters: number): ByteString {
    return slotKey(this.counterPrefix, slotOfKey(key, counters));
  }

  ofTag(tag: string, counters: number): ByteString {
    return tagKey(this.counterPrefix, slotOfTag(tag, counters));
  }
}

export const addressOfKey = (key: string, counters: number): number =>
  addressOf(slotOfKey(key, counters), wideTextHash(key));
export const slotOfTag = (tag: string, counters: number): number =>
  textHash(tag) % tagCounters(counters);
const slotOfKey = (key: string, counters: number): number =>
  textHash(plainKey(key)) % (counters - tagCounters(counters));

/** Tags have their own, or setting one key could invalidate a whole tag. */
const tagCounters = (counters: number): number => counters >> 3;
