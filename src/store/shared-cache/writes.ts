/**
 * Sends one process's writes to a shared cache in call order (`write-order.ts`), and bounds them. If a write
 * may have left the old value in place, the cache is cleared instead, as often as it takes.
 */

import { QuorateError } from '../../base/errors.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import { Deadline, type Limits } from '../backends/calls/deadline.ts';
import { hasCode, withOutcome } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { Counters } from './counters.ts';
import type { Layout } from './layout.ts';
import { WriteOrder } from './write-order.ts';

/** In counters that they write or read. */
export const pendingWritesMax = 10_000;
/** Each clear in a full store takes from the margin that lets queues finish their work. */
const fullPauseMs = 100;
const lastingFailures = ['access-denied', 'native-store-required', 'closing'] as const;
const isLasting = (error: unknown): boolean => lastingFailures.some((code) => hasCode(error, code));
const ignore = (): void => {};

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
  readonly #order: WriteOrder;
  /** The clear that callers can still join. */
  #unsentClear: Promise<unknown> | undefined;
  /** Resolves when the previous clear has ended, and a full store has had its pause. */
  #mayClearAgain = Promise.resolve();
  /** Failed writes that no clear has made up for. */
  #failures = 0;

  constructor(init: WritesInit) {
    this.#init = init;
    this.#order = new WriteOrder(init.core);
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
      await this.#order.invalidations;
    };
    const send = async (): Promise<void> => {
      if (known === undefined) return;
      const { count, era } = counters;
      const counter = layout.ofKey(key, count);
      const written = counters.write(counter, known);
      const read = counters.versionsOf(tags, count);
      this.#order.noteTagRead(read);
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
    return {
      weight,
      prepare: () => this.#order.tagReads,
      send: () => this.#order.noteInvalidation(write()),
    };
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
    const { open, counters } = this.#init;
    const prepareAll = () =>
      open()
        .then(() => counters.create())
        .then(prepare);
    this.#pending += weight;
    try {
      await this.#order.inTurn(prepareAll, send);
    } catch (error) {
      if (!isLasting(error)) this.#clearLater();
      throw error;
    } finally {
      this.#pending -= weight;
    }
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
      await this.#order.tagReads;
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
    this.#unsentClear = this.#order.noteInvalidation(cleared);
    return cleared;
  }
}

const storeIsFull = (): QuorateError =>
  new QuorateError('no-space', 'the store is full, so the cache was cleared: free some space');
