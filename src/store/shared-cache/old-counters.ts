/**
 * The keys' counters below level 0.10: one call for each key, and further reads for the proof. Below level 0.9,
 * the keys of a slot share one counter.
 *
 * A load's ticket is what the counter holds. That can return to 0, so an absent key first gets a negative write id.
 * Loads in all processes share it: with one each, they could cancel each other for ever.
 */
import { wideTextHash } from '../../base/text-hash.ts';
import { getCacheKey, setCacheKey } from '../../primitives/cache-keys.ts';
import type { Entries } from './entries.ts';
import {
  type Found,
  type Issued,
  type KeyCounters,
  type KeyCountersInit,
  type Ticket,
  ttlOf,
  type Written,
} from './key-counters.ts';
import type { Change, Described } from './write-part.ts';

interface KeyWrite {
  readonly key: string;
  readonly writeId: number;
  /** When its counter may be freed. With 0, never. */
  readonly ttlMs: number;
  /** Ignored, like `expected`, while keys share counters. */
  readonly aliases?: readonly string[] | undefined;
  /** The write id that the key must have. */
  readonly expected?: number;
}

/** For a load whose process crashes. Afterwards, the counter is among the first to be freed. */
const claimMs = 600_000;

export class OldCounters implements KeyCounters {
  readonly #init: KeyCountersInit;
  readonly #entries: Entries;
  readonly #newWriteId: () => number;
  readonly #claims = new Map<string, Promise<unknown>>();

  constructor(init: KeyCountersInit, entries: Entries, newWriteId: () => number) {
    this.#init = init;
    this.#entries = entries;
    this.#newWriteId = newWriteId;
  }

  async read(key: string, tags: readonly string[], count: number): Promise<Found> {
    const [[writeId, leftMs = Number.POSITIVE_INFINITY], proof] = await Promise.all([
      this.#readKey(key, count),
      this.#proof(tags, count),
    ]);
    return { writeId, leftMs, tags, proof };
  }

  async write(changes: readonly Change[]): Promise<Written> {
    const { core, counters } = this.#init;
    const { count, era } = counters;
    const nowMs = core.clock.wallMs();
    const written = changes.map(({ key, aliases, expiresAtMs, writeId }) =>
      writeId === undefined
        ? undefined
        : this.#writeKey({ key, aliases, writeId, ttlMs: ttlOf(expiresAtMs, nowMs) }, count),
    );
    const byTags = new Map<string, Promise<string | undefined>>();
    const read = changes.map(({ tags }) =>
      byTags.getOrInsertComputed(JSON.stringify(tags), () => this.#proof(tags, count, era)),
    );
    const [outcomes, proofs] = await Promise.all([Promise.all(written), Promise.all(read)]);
    const isStale = proofs.includes(undefined) || outcomes.includes('stale');
    return {
      proofs: proofs.map((proof, at) => (outcomes[at] === 'done' ? proof : undefined)),
      trouble: isStale ? 'stale' : outcomes.find((each) => each === 'full'),
    };
  }

  async ticket(key: string, tags: readonly string[], seen: Found): Promise<Issued> {
    const { counters } = this.#init;
    const isUsable = (writeId: number) => (counters.arePerKey ? writeId !== 0 : writeId < 0);
    if (!isUsable(seen.writeId))
      await this.#claims.getOrInsertComputed(key, () => this.#claim(key));
    const { writeId, proof } = await this.read(key, tags, counters.count);
    if (!isUsable(writeId)) return 'refused';
    if (proof === undefined) return undefined;
    const ticket: Ticket = {
      ...{ writeId, proof, isFull: false },
      holdsAt: (later) => later.writeId === writeId && later.proof === proof,
      store: (about, loaded) => this.#store(about, loaded, ticket),
    };
    return ticket;
  }

  async #claim(key: string): Promise<void> {
    const { counters } = this.#init;
    try {
      await counters.create();
      const change = { key, writeId: -this.#newWriteId(), ttlMs: claimMs, expected: 0 };
      await this.#writeKey(change, counters.count);
    } finally {
      this.#claims.delete(key);
    }
  }

  async #store(about: Described, writeId: number, { writeId: expected, proof }: Ticket) {
    const { core, counters } = this.#init;
    const { key, tags, expiresAtMs } = about;
    const { count, arePerKey } = counters;
    if (writeId === 0) {
      // Otherwise misses of keys that don't exist would displace values. Other loads can still use the write id.
      if (arePerKey && expected < 0)
        await this.#writeKey({ key, writeId: expected, ttlMs: 1, expected }, count);
      return false;
    }
    // An invalid value would take the place of a later load's.
    if ((await this.#proof(tags, count)) !== proof) return false;
    const ttlMs = ttlOf(expiresAtMs, core.clock.wallMs());
    if (arePerKey)
      return (await this.#writeKey({ key, writeId, ttlMs, expected }, count)) === 'done';
    // A shared counter has no conditional write, so each process keeps its own load under the ticket's write id.
    const entry = this.#entries.peek(writeId);
    if (expected > 0 || entry === undefined) return false;
    for (const each of [writeId, expected]) this.#entries.drop(each);
    this.#entries.add({ ...entry, writeId: expected, proof });
    return false;
  }

  /** @param era default: the one after the read */
  async #proof(tags: readonly string[], count: number, era?: number): Promise<string | undefined> {
    const { counters } = this.#init;
    const versions = await counters.versionsOf(tags, count);
    return versions && `${era ?? counters.era} ${versions}`;
  }

  async #readKey(key: string, count: number): Promise<readonly [number, leftMs?: number]> {
    const { counters, layout, windows } = this.#init;
    if (!counters.arePerKey) return [await counters.read(layout.ofKey(key, count))];
    return (await windows.reads.run(getCacheKey, this.#nameOf(key, count))).value;
  }

  /** @returns `stale` if the store is full, and has kept the old write id */
  async #writeKey(change: KeyWrite, count: number): Promise<'done' | 'changed' | 'full' | 'stale'> {
    const { counters, windows } = this.#init;
    const { key, writeId, ttlMs, aliases = [], expected = null } = change;
    const [slot, id] = this.#nameOf(key, count);
    if (!counters.arePerKey) {
      if (await counters.write(slot, writeId)) return 'done';
      return (await counters.read(slot)) === 0 ? 'full' : 'stale';
    }
    counters.sweepOnce();
    const others = aliases.map((alias) => this.#nameOf(alias, count));
    const args = [slot, id, writeId, ttlMs, count, expected, others] as const;
    return (await windows.writes.run(setCacheKey, args)).value;
  }

  /** Names the key's own counter. */
  #nameOf(key: string, count: number) {
    return [this.#init.layout.ofKey(key, count), wideTextHash(key)] as const;
  }
}
