/**
 * The loads of `getOrSet()`. Each begins with a **ticket** (`key-counters.ts`), which tells whether the key or
 * its tags have been written since. A caller joins a load only if its own read shows no such write, and the
 * store takes the value only then.
 *
 * In a full store, a write of any key ends all tickets, or none are issued. Callers that cannot join then share a
 * **queued** load, which begins after their calls.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import { getter } from '../../base/prototypes.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import { waitAtMost } from '../../ports/sleep.ts';
import { aborted, Deadline, storeClosed } from '../backends/calls/deadline.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import type { Windows } from './counters.ts';
import type { Found, KeyCounters, Ticket } from './key-counters.ts';
import type { Values } from './write-part.ts';
import { pendingWritesMin } from './writes.ts';

export interface LoadsInit {
  readonly core: Core;
  readonly windows: Windows;
  readonly values: Values;
  readonly waitMs: number;
  keyCounters(): KeyCounters;
  report(error: unknown): void;
}

type Loaded = Uint8Array | undefined;

export interface Call<Value> {
  readonly key: string;
  readonly tags: readonly string[];
  readonly ttlMs: number;
  readonly signal: AbortSignal | undefined;
  read(decode: Call<Value>['decode'], onFound?: (found: Found) => void): Promise<Value | undefined>;
  /** Never fails. Undefined if the bytes don't match the caller's format. */
  decode(bytes: Uint8Array): Value | undefined | Promise<Value | undefined>;
  load(context: { readonly signal: AbortSignal }): Promise<Loaded>;
}

interface Outcome<Value> {
  readonly hit?: Value;
  readonly loaded?: Loaded;
}

interface Caller {
  /** Orders the starts of calls and loads. */
  readonly number: number;
  offer(hit: Uint8Array): Promise<void>;
}

interface Load {
  readonly key: string;
  /** Its key and tags. */
  readonly name: string;
  readonly ticket: Ticket | undefined;
  state: 'queued' | 'loading' | 'returned';
  /** As for a caller. Infinity while it is queued, like `overdueAtMs`. */
  number: number;
  /** From then on, it may never return, so the next caller starts another. */
  overdueAtMs: number;
  patienceMs: number;
  readonly result: PromiseWithResolvers<Loaded>;
  /** Resolves when it has ended, or has no caller left. */
  readonly detached: PromiseWithResolvers<void>;
  readonly abort: AbortController;
  hasTakenSignal: boolean;
  /** The loads that it is queued behind, or that its loader has asked for, at any depth. */
  readonly awaited: Set<Load>;
  readonly callers: Set<Caller>;
}

/** In a full store, a load is queued behind this many. With two, a lone further call need not wait. */
const unsharedMax = 2;
const patienceMsMin = 5_000;

export class Loads {
  readonly #init: LoadsInit;
  /** The latest load of each name. */
  readonly #running = new Map<string, Load>();
  /** The loads that callers wait for. */
  readonly #byKey = new Map<string, Set<Load>>();
  #starts = 0;

  constructor(init: LoadsInit) {
    this.#init = init;
  }

  async getOrLoad<Value>(call: Call<Value>): Promise<Outcome<Value>> {
    const { core, values } = this.#init;
    const name = JSON.stringify(call.tags.length ? [call.key, ...call.tags.toSorted()] : call.key);
    const number = ++this.#starts;
    const earlier = this.#running.get(name);
    const deadline = new Deadline(core.client, { signal: call.signal });
    const decode = (bytes: Uint8Array) => {
      this.shareHit(call.key, bytes, number);
      return call.decode(bytes);
    };
    try {
      let found: Found | undefined;
      let hit = await deadline.for(call.read(decode, (each) => (found = each)));
      if (hit !== undefined) return { hit };
      // A read that ends later may follow the loader's start, so it gives no ticket.
      const seen = found;
      let issued = seen && this.#ticket(call, seen);
      if (issued instanceof Promise) issued = await deadline.for(this.#briefly(issued));
      const ticket = issued === 'refused' ? undefined : issued;
      const isFull = issued === 'refused' || ticket?.isFull === true;
      // Another load may have ended meanwhile.
      const id = ticket?.writeId ?? 0;
      if (id > 0 ? id !== seen!.writeId : values.entries.peek(id))
        hit = await deadline.for(call.read(decode));
      if (hit !== undefined) return { hit };
      const own = ownLoads();
      const mayJoin = (load: Load | undefined): boolean =>
        load !== undefined &&
        !load.abort.signal.aborted &&
        core.clock.monotonicMs() < load.overdueAtMs &&
        !waitsForAny(load, own) &&
        (load.state === 'queued'
          ? isFull
          : load.number > number ||
            (ticket !== undefined && load.ticket?.holdsAt(ticket) === true));
      const load =
        [this.#running.get(name), earlier].find(mayJoin) ?? this.#start(name, call, ticket, isFull);
      for (const { awaited } of own) awaited.add(load);
      return await this.#wait(load, call, number).finally(() => {
        for (const { awaited } of own) awaited.delete(load);
      });
    } finally {
      deadline.end();
    }
  }

  /**
   * Answers the callers that wait for the key's loads.
   * @param number that of the call that found the value. A later call may follow a write that replaced it.
   */
  shareHit(key: string, value: Uint8Array, number = Number.POSITIVE_INFINITY): void {
    const loads = this.#byKey.get(key);
    if (loads === undefined) return;
    for (const load of loads) {
      // A loader that reads its own key has yet to make its result of that.
      if (load.state === 'returned' || waitsForAny(load, ownLoads())) continue;
      for (const caller of load.callers) if (caller.number < number) void caller.offer(value);
    }
  }

  #ticket({ key, tags }: Call<unknown>, seen: Found) {
    const { keyCounters, windows } = this.#init;
    if (windows.writes.waiting >= pendingWritesMin) return undefined;
    return keyCounters().ticket(key, tags, seen);
  }

  #start(name: string, call: Call<unknown>, ticket: Ticket | undefined, mayQueue: boolean): Load {
    const { key } = call;
    const load: Load = {
      key,
      name,
      ticket,
      state: 'queued',
      patienceMs: patienceMsMin,
      number: Number.POSITIVE_INFINITY,
      overdueAtMs: Number.POSITIVE_INFINITY,
      result: Promise.withResolvers(),
      detached: Promise.withResolvers(),
      abort: new AbortController(),
      hasTakenSignal: false,
      awaited: new Set(),
      callers: new Set(),
    };
    const ahead = mayQueue ? this.#loadingBeside(load) : [];
    this.#running.set(name, load);
    this.#byKey.getOrInsertComputed(key, () => new Set()).add(load);
    const result =
      ahead.length < unsharedMax ? this.#run(load, call) : this.#runAfter(ahead, load, call);
    result.then(load.result.resolve, load.result.reject);
    return load;
  }

  /** The running loads of the same name, except those that wait for the calling code. */
  #loadingBeside({ key, name }: Load): Load[] {
    const own = ownLoads();
    return [...(this.#byKey.get(key) ?? [])].filter(
      (each) => each.name === name && each.state === 'loading' && !waitsForAny(each, own),
    );
  }

  /** Waits until one of the loads has ended, or all are overdue. */
  async #runAfter(ahead: readonly Load[], load: Load, call: Call<unknown>): Promise<Loaded> {
    const { clock } = this.#init.core;
    const untilMs = ahead.reduce((latest, each) => Math.max(latest, each.overdueAtMs), 0);
    const waitMs = Math.min(Math.ceil(untilMs - clock.monotonicMs()), timerDelayMsMax);
    const ends = [load, ...ahead].map(({ detached }) => detached.promise);
    for (const each of ahead) load.awaited.add(each);
    if (waitMs > 0) await waitAtMost(clock, waitMs, Promise.race(ends));
    load.awaited.clear();
    return load.abort.signal.aborted ? undefined : this.#run(load, call);
  }

  async #run(load: Load, call: Call<unknown>): Promise<Loaded> {
    const nowMs = this.#init.core.clock.monotonicMs();
    // Nobody joins these any more, so this load begins after all their calls, and can answer them.
    const overdue = this.#loadingBeside(load).filter((each) => nowMs >= each.overdueAtMs);
    for (const each of overdue) load.patienceMs = Math.max(load.patienceMs, 2 * each.patienceMs);
    load.state = 'loading';
    load.number = ++this.#starts;
    load.overdueAtMs = nowMs + load.patienceMs;
    let whole: { readonly value: Loaded } | undefined;
    try {
      const loads = [...ownLoads(), load];
      const value = await handlerContext.extend({ loads }, () => call.load(contextOf(load)));
      // A loader that has seen its signal may have stopped halfway.
      if (!load.hasTakenSignal || !load.abort.signal.aborted) whole = { value };
    } finally {
      load.state = 'returned';
      if (load.ticket) await this.#briefly(this.#store(call, load.ticket, whole?.value));
      this.#detach(load);
    }
    if (whole) for (const { result } of overdue) result.resolve(whole.value);
    return whole?.value;
  }

  #wait<Value>(load: Load, call: Call<Value>, number: number): Promise<Outcome<Value>> {
    const { promise, resolve, reject } = Promise.withResolvers<Outcome<Value>>();
    const { signal } = call;
    const leave = (error?: unknown): void => {
      if (!load.callers.delete(caller) || load.callers.size > 0) return;
      this.#detach(load);
      if (load.state !== 'returned')
        load.abort.abort(error ?? aborted('its callers have got another value'));
    };
    const offer = async (bytes: Uint8Array): Promise<void> => {
      const hit = await call.decode(bytes);
      if (hit !== undefined) resolve({ hit });
    };
    const caller: Caller = { number, offer };
    load.callers.add(caller);
    const unlisten = whenFired([signal, this.#init.core.client.closed], (reason) => {
      const error = signal?.aborted ? aborted(reason) : storeClosed();
      reject(error);
      leave(error);
    });
    load.result.promise.then((loaded) => resolve({ loaded }), reject);
    return promise.finally(() => {
      unlisten();
      leave();
    });
  }

  #detach(load: Load): void {
    if (this.#running.get(load.name) === load) this.#running.delete(load.name);
    const ofKey = this.#byKey.get(load.key);
    if (ofKey?.delete(load) && ofKey.size === 0) this.#byKey.delete(load.key);
    load.detached.resolve();
  }

  async #store({ key, tags, ttlMs }: Call<unknown>, ticket: Ticket, value: Loaded): Promise<void> {
    const { core, values } = this.#init;
    const about = { key, tags, expiresAtMs: core.clock.wallMs() + ttlMs };
    const outcome = Promise.withResolvers<void>();
    const writeId = value === undefined ? 0 : values.keep(about, value, outcome.promise);
    let isStored = false;
    try {
      isStored = await ticket.store(about, writeId);
    } finally {
      const entry = values.entries.peek(writeId);
      if (isStored && entry !== undefined) entry.proof = ticket.proof;
      values.entries.drop(isStored ? ticket.writeId : writeId);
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

const source = Symbol('load');
/** One descriptor for all loads: V8 makes an object with its own getter function a slow dictionary. */
const signalProperty = getter(function (this: { [source]: Load }) {
  this[source].hasTakenSignal = true;
  return this[source].abort.signal;
});

/** A loader's argument. Spreading it takes the signal. */
function contextOf(load: Load): { readonly signal: AbortSignal } {
  const context = Object.defineProperty({}, source, { value: load });
  return Object.defineProperty(context, 'signal', signalProperty) as { signal: AbortSignal };
}

/** The loads whose loaders have called the running code. */
function ownLoads(): readonly Load[] {
  return (handlerContext.current.loads ?? []) as readonly Load[];
}

/** A loader that joined such a load would wait for itself. */
function waitsForAny(load: Load, others: readonly Load[]): boolean {
  if (others.length === 0) return false;
  const reached = new Set([load]);
  for (const { awaited } of reached) for (const each of awaited) reached.add(each);
  return others.some((each) => reached.has(each));
}
