/**
 * Sends one process's writes to a shared cache in call order, and bounds them. Whatever keeps a write from
 * withdrawing the old value is made up for by clearing the cache.
 */
import { QuorateError } from '../../base/errors.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import { Deadline, type Limits } from '../backends/calls/deadline.ts';
import { hasCode, withOutcome } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { Counters } from './counters.ts';
import type { Layout } from './layout.ts';

/** In counters that they write or read. */
export const pendingWritesMax = 10_000;
/** Each clear in a full store takes from the margin that lets queues finish their work. */
const fullPauseMs = 100;
/** Groups of overlapping writes leave this far apart. Each costs a flush of the log, which other calls wait for. */
const lingerMs = 8;
const lastingFailures = ['access-denied', 'native-store-required', 'closing'] as const;
const isLasting = (error: unknown): boolean => lastingFailures.some((code) => hasCode(error, code));
const ignore = (): void => {};
const both = (earlier: Promise<void>, later: Promise<unknown>): Promise<void> =>
  Promise.allSettled([earlier, later]).then(ignore);

interface Write {
  readonly weight: number;
  /** What must end before it is sent. Later writes wait too. */
  prepare(): Promise<unknown>;
  send(): Promise<unknown>;
}

export interface WritesInit {
  readonly core: Core;
  readonly name: string;
  readonly layout: Layout;
  readonly counters: Counters;
  open(): Promise<void>;
}

export class Writes {
  readonly #init: WritesInit;
  #pending = 0;
  /** Writes that have been sent. Without any, a burst leaves at once. */
  #inFlight = 0;
  /** Resolves when the latest write has been sent. */
  #turn = Promise.resolve();
  /** When the latest group of overlapping writes leaves, on the monotonic clock. */
  #groupAtMs = Number.NEGATIVE_INFINITY;
  /** The reads of the sets so far. An invalidation waits for them, or such a set would survive it. */
  #reading = Promise.resolve();
  /** The invalidations so far. A set waits for them, or it would be invalid from the start. */
  #invalidating = Promise.resolve();
  #unsentClear: Promise<unknown> | undefined;
  #mayClearAgain = Promise.resolve();
  /** Failed writes that no clear has made up for. */
  #failures = 0;

  constructor(init: WritesInit) {
    this.#init = init;
  }

  /**
   * @param stamp resolves to 0 to delete the key, and to undefined to write nothing
   * @param onStored gets the value's proof, unless the value was not stored
   */
  set(
    { key, tags }: { readonly key: string; readonly tags: readonly string[] },
    stamp: Promise<number | undefined>,
    limits: Limits,
    onStored: (proof: string) => void,
  ): Promise<void> {
    const { counters, layout } = this.#init;
    let known: number | undefined;
    const prepare = async (): Promise<void> => {
      known = await stamp;
      await this.#invalidating;
    };
    const send = async (): Promise<void> => {
      if (known === undefined) return;
      const { count, era } = counters;
      const counter = layout.ofKey(key, count);
      const written = counters.write(counter, known);
      const read = counters.versionsOf(tags, count);
      this.#reading = both(this.#reading, read);
      const [isWritten, versions] = await Promise.all([written, read]);
      if (versions === undefined) await this.#clearSoon();
      else if (isWritten) onStored(`${era} ${versions}`);
      else if ((await counters.read(counter)) !== 0) await this.#clearSoon();
    };
    return this.#enqueue({ weight: 1 + tags.length, prepare, send }, limits);
  }

  invalidate(keys: readonly string[], tags: readonly string[], stamp: number, limits: Limits) {
    const { counters, layout } = this.#init;
    const write = async (): Promise<void> => {
      const { count } = counters;
      const [versions, ...areWritten] = await Promise.all([
        counters.versionsOf([], count),
        ...keys.map((key) => counters.write(layout.ofKey(key, count), 0)),
        ...tags.map((tag) => counters.write(layout.ofTag(tag, count), stamp)),
      ]);
      if (versions === undefined || areWritten.includes(false)) await this.#clearSoon();
    };
    return this.#enqueue(this.#invalidation(keys.length + tags.length, write), limits);
  }

  clear(limits: Limits): Promise<void> {
    const write = () => this.#init.counters.rewriteHead();
    return this.#enqueue(this.#invalidation(1, write), limits);
  }

  #invalidation(weight: number, write: () => Promise<unknown>): Write {
    return { weight, prepare: () => this.#reading, send: () => this.#beforeLaterSets(write()) };
  }

  #beforeLaterSets(invalidation: Promise<unknown>): Promise<unknown> {
    this.#invalidating = both(this.#invalidating, invalidation);
    return invalidation;
  }

  async #enqueue(write: Write, { signal, timeoutMs }: Limits): Promise<void> {
    const { client } = this.#init.core;
    if (this.#pending >= pendingWritesMax) return this.#rejectOverload();
    const deadline = new Deadline(client, { signal, timeoutMs: timeoutMs ?? client.timeoutMs });
    const isSent = deadline.over === undefined;
    try {
      await (isSent ? deadline.for(this.#run(write)) : deadline.fail());
    } catch (error) {
      if (error !== deadline.over) throw error;
      throw withOutcome(client.explain(deadline.over!, undefined), isSent);
    } finally {
      deadline.end();
    }
  }

  async #run({ weight, prepare, send }: Write): Promise<void> {
    if (this.#inFlight > 0) this.#linger();
    this.#pending += weight;
    const sent = this.#turn
      .then(this.#init.open)
      .then(() => this.#init.counters.create())
      .then(prepare)
      .then(() => ({ outcome: this.#send(send) }));
    this.#turn = sent.then(ignore, ignore);
    try {
      await (await sent).outcome;
    } catch (error) {
      if (!isLasting(error)) this.#clearLater();
      throw error;
    } finally {
      this.#pending -= weight;
    }
  }

  #send(send: Write['send']): Promise<unknown> {
    this.#inFlight++;
    return send().finally(() => this.#inFlight--);
  }

  /** Makes this write and those that follow it wait for the next group. */
  #linger(): void {
    const { clock, client } = this.#init.core;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#groupAtMs || client.backend.hasManualClock) return;
    const leftMs = Math.max(0, this.#groupAtMs + lingerMs - nowMs);
    const due = leftMs === 0 ? endOfTurn(clock) : client.rest(leftMs);
    this.#groupAtMs = nowMs + leftMs;
    this.#turn = both(this.#turn, due);
  }

  /** Rejects in a later turn, so that a caller that retries at once cannot starve the event loop. */
  async #rejectOverload(): Promise<never> {
    const { core, name } = this.#init;
    this.#clearLater();
    await endOfTurn(core.clock);
    const text = `the shared cache ${JSON.stringify(name)} has ${pendingWritesMax} pending writes: await earlier calls before you make more`;
    throw new QuorateError('store-overloaded', text);
  }

  #clearLater(): void {
    if (this.#failures++ > 0) return;
    const { core, name, open } = this.#init;
    const task = { action: 'clear a shared cache after a failed write', fields: { name } };
    void core.client.persist(task, async () => {
      await open();
      while (this.#failures > 0) await this.#clearSoon();
    });
  }

  /** Callers share a clear until it is sent. In a full store, it also gives the counters' space back. */
  #clearSoon(): Promise<unknown> {
    if (this.#unsentClear !== undefined) return this.#unsentClear;
    const { core, name, counters } = this.#init;
    const cleared = this.#mayClearAgain.then(async () => {
      this.#unsentClear = undefined;
      await this.#reading;
      const covered = this.#failures;
      const outcome = await counters.rewriteHead();
      this.#failures -= covered;
      return outcome;
    });
    const makeSpace = async ({ isFull }: { isFull: boolean }): Promise<void> => {
      if (!isFull) return;
      core.client.report({ action: 'write to a shared cache', fields: { name } }, storeIsFull());
      await counters.free({}).catch((error: unknown) => {
        core.client.report({ action: "free a shared cache's counters", fields: { name } }, error);
      });
      if (!core.client.backend.hasManualClock) await core.client.rest(fullPauseMs);
    };
    this.#mayClearAgain = cleared.then(makeSpace, ignore);
    this.#unsentClear = this.#beforeLaterSets(cleared);
    return cleared;
  }
}

const storeIsFull = (): QuorateError =>
  new QuorateError('no-space', 'the store is full, so the cache was cleared: free some space');
