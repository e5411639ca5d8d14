/**
 * The keys' counters from level 0.10 on (`primitives/cache-rules.ts`). Reads that begin together are one query, and
 * writes one command. Each response also has the versions of its tags, so no further read is needed.
 */
import {
  type CacheRead,
  type CacheRow,
  type CacheVersions,
  type CacheWritten,
  cacheCallMax,
  readCache,
  type TagSet,
  writeCache,
} from '../../primitives/cache-rules.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { Reply } from '../runtime/calls.ts';
import {
  type Found,
  type Issued,
  isSame,
  type KeyCounters,
  type KeyCountersInit,
  type Ticket,
  ttlOf,
  type Written,
} from './key-counters.ts';
import { addressOfKey, slotOfTag } from './layout.ts';
import { partSize } from './parts.ts';
import type { Change, Described } from './write-part.ts';

/** A value with more is too large to be cached. */
const tagsMax = cacheCallMax.tags - partSize;
/** The loads of one response all begin in its turn, so this bounds how long they block the event loop. */
const readSize = 100;

interface Response<Result> {
  readonly result: Result;
  /** For each tag set. Empty if the cache has another number of counters, or no head. */
  readonly proofs: readonly string[];
  readonly isValid: boolean;
}

/** One call of a rule, which takes further rows until it leaves in the next microtask. */
class Request<Row, Result> {
  readonly rows: Row[] = [];
  readonly tagSets: TagSet[] = [];
  readonly count: number;
  /** From before it is sent, so that no proof has a later era than its versions. */
  readonly era: number;
  readonly response: Promise<Response<Result>>;
  readonly #places = new Map<string, number>();
  #tags = 0;
  #isSent = false;

  constructor(
    count: number,
    era: number,
    send: (request: Request<Row, Result>) => Promise<Response<Result>>,
  ) {
    this.count = count;
    this.era = era;
    this.response = Promise.resolve().then(() => {
      this.#isSent = true;
      return send(this);
    });
  }

  get size(): number {
    return this.rows.length + this.#tags;
  }

  takes(count: number, sizeMax: number): boolean {
    return !this.#isSent && this.size < sizeMax && count === this.count;
  }

  /** The position of the tag set. @param versions those that a load depends on */
  placeOf(tags: readonly string[], versions: string | null = null): number {
    const slots = tags.map((tag) => slotOfTag(tag, this.count));
    const name = slots.length === 0 ? (versions ?? '') : `${slots}/${versions}`;
    let place = this.#places.get(name);
    if (place !== undefined) return place;
    place = this.tagSets.push([slots, versions]) - 1;
    this.#places.set(name, place);
    this.#tags += slots.length;
    return place;
  }
}

type Read = Request<number, CacheRead>;
type Write = Request<CacheRow, CacheWritten>;

/** A load's read. Its key has not been written since while the key's last write is at most `lastOrder`. */
class RowTicket implements Ticket {
  readonly writeId: number;
  readonly proof: string;
  readonly isFull: boolean;
  readonly lastWrite: number;
  readonly lastOrder: number;
  readonly versions: string;
  readonly #counters: RowCounters;

  constructor(
    counters: RowCounters,
    { result, proofs }: Response<CacheRead>,
    at: number,
    tagSet: number,
  ) {
    [this.writeId, , this.lastWrite] = result.rows[at]!;
    this.proof = proofs[tagSet]!;
    this.isFull = result.isFull;
    this.lastOrder = result.lastOrder!;
    this.versions = result.versions[tagSet]!;
    this.#counters = counters;
  }

  holdsAt(later: Ticket): boolean {
    return (
      later instanceof RowTicket &&
      later.proof === this.proof &&
      later.lastWrite <= this.lastOrder &&
      later.lastOrder >= this.lastOrder
    );
  }

  store(about: Described, writeId: number): Promise<boolean> {
    return this.#counters.store(about, writeId, this);
  }
}

export class RowCounters implements KeyCounters {
  readonly #init: KeyCountersInit;
  #read: Read | undefined;
  #write: Write | undefined;

  constructor(init: KeyCountersInit) {
    this.#init = init;
  }

  read(key: string, tags: readonly string[], count: number): Promise<Found> {
    const { core, counters } = this.#init;
    if (!this.#read?.takes(count, readSize))
      this.#read = new Request(count, counters.era, this.#sendRead);
    const request = this.#read;
    const at = request.rows.push(addressOfKey(key, count)) - 1;
    const tagSet = tags.length > tagsMax ? -1 : request.placeOf(tags);
    return request.response.then((response) => {
      const { result, proofs } = response;
      const [writeId, leftMs] = result.rows[at]!;
      // After a restore, the versions may belong to either era.
      const proof = request.era === counters.era ? proofs[tagSet] : undefined;
      const isTicket = proof !== undefined && result.lastOrder !== null;
      // Members answer this query at any level, so missing rows are the only sign of a restore from below it.
      if (result.lastOrder === null) core.executor.cluster.refreshFeatures();
      const ticket = isTicket ? new RowTicket(this, response, at, tagSet) : undefined;
      return { writeId, leftMs: leftMs ?? Number.POSITIVE_INFINITY, tags, proof, ticket };
    });
  }

  async write(changes: readonly Change[]): Promise<Written> {
    const nowMs = this.#init.core.clock.wallMs();
    const requests: Write[] = [];
    const places = changes.map(({ key, aliases, tags, expiresAtMs, writeId }) => {
      if (writeId === undefined) return undefined;
      const request = this.#openWrite();
      const { rows, count } = request;
      if (requests.at(-1) !== request) requests.push(request);
      const tagSet = request.placeOf(writeId === 0 ? [] : tags);
      for (const alias of aliases ?? [])
        rows.push([addressOfKey(alias, count), 0, 0, tagSet, null]);
      rows.push([addressOfKey(key, count), writeId, ttlOf(expiresAtMs, nowMs), tagSet, null]);
      return [requests.length - 1, tagSet, writeId] as const;
    });
    const responses = await Promise.all(requests.map(({ response }) => response));
    let trouble: Written['trouble'];
    const proofs = places.map((place) => {
      if (place === undefined) return undefined;
      const { result, proofs } = responses[place[0]]!;
      if (!result.isFull || place[2] === 0) return proofs[place[1]];
      trouble = 'full';
      return undefined;
    });
    return { proofs, trouble: responses.every(({ isValid }) => isValid) ? trouble : 'stale' };
  }

  ticket(key: string, tags: readonly string[], seen: Found): Issued | Promise<Issued> {
    if (seen.ticket !== undefined && isSame(seen.tags, tags)) return seen.ticket;
    return tags.length > tagsMax ? undefined : this.#readTicket(key, tags, seen);
  }

  async store(about: Described, writeId: number, ticket: RowTicket): Promise<boolean> {
    if (writeId === 0) return false;
    const request = this.#openWrite();
    const tagSet = request.placeOf(about.tags, ticket.versions);
    const address = addressOfKey(about.key, request.count);
    const ttlMs = ttlOf(about.expiresAtMs, this.#init.core.clock.wallMs());
    const at = request.rows.push([address, writeId, ttlMs, tagSet, ticket.lastOrder]) - 1;
    const { result, isValid } = await request.response;
    return isValid && !result.isFull && !result.rejected.includes(at);
  }

  async #readTicket(key: string, tags: readonly string[], seen: Found): Promise<Issued> {
    const { counters } = this.#init;
    if (seen.ticket === undefined) {
      await counters.create();
      // Even an empty write begins the rows, in which later ones leave a trace.
      await this.#openWrite().response;
    }
    return (await this.read(key, tags, counters.count)).ticket ?? 'refused';
  }

  #openWrite(): Write {
    const { count, era } = this.#init.counters;
    if (!this.#write?.takes(count, partSize))
      this.#write = new Request(count, era, this.#sendWrite);
    return this.#write;
  }

  readonly #sendRead = (request: Read): Promise<Response<CacheRead>> => {
    const { layout, windows } = this.#init;
    const args = [layout.counterPrefix, request.tagSets, request.rows] as const;
    return this.#responseOf(request, windows.reads.run(readCache, args, undefined, request.size));
  };

  readonly #sendWrite = (request: Write): Promise<Response<CacheWritten>> => {
    const { layout, counters, windows } = this.#init;
    const args = [layout.counterPrefix, request.tagSets, request.rows, request.count] as const;
    counters.sweepOnce();
    const reply = windows.writes.run(writeCache, args, undefined, request.size || 1);
    return this.#responseOf(request, reply);
  };

  async #responseOf<Result extends CacheVersions>(
    { count, era }: Read | Write,
    reply: Promise<Reply<Result>>,
  ): Promise<Response<Result>> {
    const { core, counters } = this.#init;
    const { value: result } = await reply.catch((error: unknown) => {
      // A restore may have taken the level back.
      if (hasCode(error, 'unknown-command')) core.executor.cluster.refreshFeatures();
      throw error;
    });
    const isValid = counters.learn(result.head, count);
    const proofs = isValid ? result.versions.map((versions) => `${era} ${versions}`) : [];
    return { result, proofs, isValid };
  }
}
