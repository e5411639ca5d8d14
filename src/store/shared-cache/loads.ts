/**
 * The loads of `getOrSet()`. Each begins with a **ticket**: what its key's counter holds, and the proof for its tags.
 * Any write changes one of them for good. So a caller joins a load that has the ticket that it has just
 * read, and the value replaces only the ticket's stamp.
 *
 * A counter can return to 0, so an absent key first gets a negative stamp. Loads in all processes share it:
 * with one each, they could cancel each other for ever.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import { waitAtMost } from '../../ports/sleep.ts';
import { aborted, Deadline, storeClosed } from '../backends/calls/deadline.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import type { Counters, Windows } from './counters.ts';
import type { Entries, Entry } from './entries.ts';
import { pendingWritesMin, ttlOf } from './writes.ts';

export interface LoadsInit {
  readonly core: Core;
  readonly counters: Counters;
  readonly windows: Windows;
  readonly entries: Entries;
  readonly waitMs: number;
  newStamp(): number;
  /** @returns the stamp, or 0 if the value cannot be cached */
  keep(
    about: Pick<Entry, 'key' | 'tags' | 'expiresAtMs'>,
    value: Uint8Array,
    proof: Entry['proof'],
    stamp?: number,
  ): number;
  report(error: unknown): void;
}

type Loaded = Uint8Array | undefined;

export interface Call<Value> {
  readonly key: string;
  readonly tags: readonly string[];
  readonly ttlMs: number;
  readonly signal: AbortSignal | undefined;
  get(onStamp?: (stamp: number) => void): Promise<Value | undefined>;
  load(signal: AbortSignal): Promise<Loaded>;
}

interface Ticket {
  readonly stamp: number;
  readonly proof: string;
}

interface Load {
  /** Its key and tags. */
  readonly name: string;
  readonly number: number;
  readonly ticket: Ticket | undefined;
  readonly startedMs: number;
  /** After this time, it may never return, so the next caller starts another. */
  readonly patienceMs: number;
  readonly result: PromiseWithResolvers<Loaded>;
  readonly abort: AbortController;
  /** The running loads that its loader has asked for, at any depth. */
  readonly awaited: Set<Load>;
  callers: number;
}

const patienceMsMin = 5_000;
/** For a load whose process crashes. Afterwards, the counter is among the first to be freed. */
const claimMs = 600_000;

export class Loads {
  readonly #init: LoadsInit;
  readonly #running = new Map<string, Load>();
  readonly #claims = new Map<string, Promise<unknown>>();
  #started = 0;

  constructor(init: LoadsInit) {
    this.#init = init;
  }

  async getOrLoad<Value>(call: Call<Value>): Promise<{ hit?: Value; loaded?: Loaded }> {
    const { core, entries } = this.#init;
    const name = JSON.stringify([call.key, ...call.tags.toSorted()]);
    const startedBefore = this.#started;
    const earlier = this.#running.get(name);
    const deadline = new Deadline(core.client, { signal: call.signal });
    try {
      let seen: number | undefined;
      let hit = await deadline.for(call.get((stamp) => (seen = stamp)));
      if (hit !== undefined) return { hit };
      const ticket =
        seen === undefined
          ? undefined
          : await deadline.for(this.#briefly(this.#ticket(call, seen)));
      // Another load may have ended meanwhile.
      if (ticket && (ticket.stamp > 0 ? ticket.stamp !== seen : entries.peek(ticket.stamp)))
        hit = await deadline.for(call.get());
      if (hit !== undefined) return { hit };
      const own = (handlerContext.current.loads ?? []) as readonly Load[];
      const mayJoin = (load: Load | undefined): boolean =>
        load !== undefined &&
        !load.abort.signal.aborted &&
        !waitsForAny(load, own) &&
        (load.number > startedBefore || isSame(load.ticket, ticket));
      const known = [this.#running.get(name), earlier].find(mayJoin);
      const isFresh = known && core.clock.monotonicMs() - known.startedMs < known.patienceMs;
      const load = isFresh ? known : this.#start(name, call, ticket, known);
      for (const { awaited } of own) awaited.add(load);
      return {
        loaded: await this.#wait(load, call.signal).finally(() => {
          for (const { awaited } of own) awaited.delete(load);
        }),
      };
    } finally {
      deadline.end();
    }
  }

  async #ticket({ key, tags }: Call<unknown>, seen: number): Promise<Ticket | undefined> {
    const { counters, windows } = this.#init;
    const isUsable = (stamp: number): boolean => (counters.arePerKey ? stamp !== 0 : stamp < 0);
    if (windows.writes.waiting >= pendingWritesMin) return undefined;
    if (!isUsable(seen)) await this.#claims.getOrInsertComputed(key, () => this.#claim(key));
    const { count } = counters;
    const [[stamp], proof] = await Promise.all([
      counters.readKey(key, count),
      this.#proof(tags, count),
    ]);
    return isUsable(stamp) && proof !== undefined ? { stamp, proof } : undefined;
  }

  async #claim(key: string): Promise<void> {
    const { counters, newStamp } = this.#init;
    try {
      await counters.create();
      const change = { key, stamp: -newStamp(), ttlMs: claimMs, expected: 0 };
      await counters.writeKey(change, counters.count);
    } finally {
      this.#claims.delete(key);
    }
  }

  async #proof(tags: readonly string[], count: number): Promise<string | undefined> {
    const { counters } = this.#init;
    const versions = await counters.versionsOf(tags, count);
    return versions && `${counters.era} ${versions}`;
  }

  /** @param overdue a load whose callers take this one's value too */
  #start(name: string, call: Call<unknown>, ticket: Ticket | undefined, overdue?: Load): Load {
    const load: Load = {
      ...{ name, ticket, number: ++this.#started, callers: 0 },
      startedMs: this.#init.core.clock.monotonicMs(),
      patienceMs: overdue ? 2 * overdue.patienceMs : patienceMsMin,
      result: Promise.withResolvers(),
      abort: new AbortController(),
      awaited: new Set(),
    };
    const run = async (): Promise<Loaded> => {
      const loads = [...(handlerContext.current.loads ?? []), load];
      let loaded: Loaded;
      try {
        const value = await handlerContext.extend({ loads }, () => call.load(load.abort.signal));
        // A loader that has seen its signal may have stopped halfway.
        if (!load.abort.signal.aborted) loaded = value;
      } finally {
        if (ticket) await this.#briefly(this.#store(call, ticket, loaded));
        this.#detach(load);
      }
      if (!load.abort.signal.aborted) overdue?.result.resolve(loaded);
      return loaded;
    };
    this.#running.set(name, load);
    run().then(load.result.resolve, load.result.reject);
    return load;
  }

  #wait(load: Load, signal: AbortSignal | undefined): Promise<Loaded> {
    load.callers++;
    return new Promise((resolve, reject) => {
      const unlisten = whenFired([signal, this.#init.core.client.closed], (reason) => {
        const error = signal?.aborted ? aborted(reason) : storeClosed();
        reject(error);
        if (--load.callers > 0) return;
        this.#detach(load);
        load.abort.abort(error);
      });
      load.result.promise.finally(unlisten).then(resolve, reject);
    });
  }

  #detach(load: Load): void {
    if (this.#running.get(load.name) === load) this.#running.delete(load.name);
  }

  async #store(call: Call<unknown>, { stamp: expected, proof }: Ticket, value: Loaded) {
    const { core, counters, entries, keep } = this.#init;
    const { key, tags, ttlMs } = call;
    const { count, arePerKey } = counters;
    if (value === undefined) {
      // Otherwise misses of keys that don't exist would displace values. Other loads can still use the stamp.
      if (arePerKey && expected < 0)
        await counters.writeKey({ key, stamp: expected, ttlMs: 1, expected }, count);
      return;
    }
    const about = { key, tags, expiresAtMs: core.clock.wallMs() + ttlMs };
    // An invalid value would take the place of a later load's.
    if ((await this.#proof(tags, count)) !== proof) return;
    if (!arePerKey) {
      // A shared counter has no conditional write, so each process keeps its own load under the ticket's stamp.
      if (expected > 0) return;
      entries.drop(expected);
      return void keep(about, value, proof, expected);
    }
    const outcome = Promise.withResolvers<void>();
    const stamp = keep(about, value, outcome.promise);
    if (stamp === 0) return;
    let isStored = false;
    try {
      const change = { key, stamp, ttlMs: ttlOf(ttlMs, 0), expected };
      isStored = (await counters.writeKey(change, count)) === 'done';
    } finally {
      const entry = entries.peek(stamp);
      if (isStored && entry !== undefined) entry.proof = proof;
      entries.drop(isStored ? expected : stamp);
      outcome.resolve();
    }
  }

  /** The store's failures and delays only cost a hit. */
  #briefly<Result>(work: Promise<Result>): Promise<Result | undefined> {
    const { core, waitMs, report } = this.#init;
    const reported = work.catch((error: unknown) => void report(error));
    return waitAtMost(core.clock, Math.min(waitMs, timerDelayMsMax), reported);
  }
}

/** A loader that joined such a load would wait for itself. */
function waitsForAny(load: Load, others: readonly Load[]): boolean {
  if (others.length === 0) return false;
  const reached = new Set([load]);
  for (const { awaited } of reached) for (const each of awaited) reached.add(each);
  return others.some((each) => reached.has(each));
}

function isSame(one: Ticket | undefined, other: Ticket | undefined): boolean {
  return one !== undefined && one.stamp === other?.stamp && one.proof === other.proof;
}
