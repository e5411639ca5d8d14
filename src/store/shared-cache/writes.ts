/**
 * Sends one process's writes to a shared cache in call order (`write-order.ts`), and bounds them. If a write
 * may have left the old value in place, the cache is cleared instead, as often as it takes.
 */

import { durationMsMax } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import { Deadline, type Limits } from '../backends/calls/deadline.ts';
import { hasCode, withOutcome } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { Counters } from './counters.ts';
import type { Layout } from './layout.ts';
import { partSize, partsOf } from './parts.ts';
import { WriteOrder } from './write-order.ts';

/** Each tag of a value counts as one more, and a part of a batch like its first value. */
export const pendingWritesMax = 10_000;
/** Each clear in a full store takes from the margin that lets queues finish their work. */
const fullPauseMs = 100;
/** Of one batch. */
const partsInFlight = 2;
const lastingFailures = ['access-denied', 'native-store-required', 'closing'] as const;
const isLasting = (error: unknown): boolean => lastingFailures.some((code) => hasCode(error, code));
const ignore = (): void => {};

export interface Change {
  readonly key: string;
  readonly aliases?: readonly string[] | undefined;
  readonly tags: readonly string[];
  readonly expiresAtMs: number;
  /** 0 deletes the key, and undefined writes nothing. */
  readonly stamp: number | Promise<number | undefined>;
}

interface Part {
  readonly held: Promise<{ readonly changes: readonly Change[] }>;
  readonly weight: number;
}

/** Gets the proofs of a part's values; undefined for one that was not stored. */
type OnEnd = (part: number, proofs: readonly (string | undefined)[]) => void;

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

  /** The parts take their places among the writes at once, and `limits` applies to each. */
  async set(parts: readonly Part[], limits: Limits, onEnd: OnEnd): Promise<void> {
    const sent: Promise<unknown>[] = [];
    const writes = parts.map(({ held, weight }, at): Write => {
      let changes: readonly Change[];
      let stamps: (number | undefined)[];
      const prepare = async (): Promise<void> => {
        ({ changes } = await held);
        stamps = await Promise.all(changes.map(({ stamp }) => stamp));
        await sent[at - partsInFlight];
        await this.#order.invalidations;
      };
      const send = (): Promise<void> => {
        const outcome = this.#send(changes, stamps).then((proofs) => onEnd(at, proofs));
        sent[at] = outcome.catch(ignore);
        return outcome;
      };
      return { weight, prepare, send };
    });
    await this.#enqueue(writes, limits);
  }

  invalidate(tags: readonly string[], stamp: number, limits: Limits): Promise<void> {
    const { counters, layout } = this.#init;
    let previous: Promise<unknown> | undefined;
    const writes = partsOf(tags, partSize).map((part): Write => {
      const write = async (): Promise<void> => {
        const { count } = counters;
        const [versions, ...areWritten] = await Promise.all([
          counters.versionsOf([], count),
          ...part.map((tag) => counters.write(layout.ofTag(tag, count), stamp)),
        ]);
        if (versions === undefined || areWritten.includes(false)) await this.#clearSoon();
      };
      const { prepare, send } = this.#invalidation(write);
      return {
        weight: 1,
        prepare: () => Promise.allSettled([previous]).then(prepare),
        send: () => (previous = send()),
      };
    });
    return this.#enqueue(writes, limits);
  }

  clear(limits: Limits): Promise<void> {
    return this.#enqueue([this.#invalidation(() => this.#init.counters.rewriteHead())], limits);
  }

  /** @returns the proof of each value that was stored */
  async #send(changes: readonly Change[], stamps: readonly (number | undefined)[]) {
    const { core, counters } = this.#init;
    const { count, era } = counters;
    const nowMs = core.clock.wallMs();
    const written = changes.map(({ key, aliases, expiresAtMs }, at) => {
      const [stamp, ttlMs] = [stamps[at], ttlOf(expiresAtMs, nowMs)];
      return stamp === undefined
        ? undefined
        : counters.writeKey({ key, aliases, stamp, ttlMs }, count);
    });
    const read = Promise.all(changes.map(({ tags }) => counters.versionsOf(tags, count)));
    this.#order.noteTagRead(read);
    const [outcomes, versions] = await Promise.all([Promise.all(written), read]);
    if (versions.includes(undefined) || outcomes.includes('stale')) await this.#clearSoon();
    else if (outcomes.includes('full')) this.#reportFull();
    return versions.map((each, at) =>
      outcomes[at] === 'done' ? each && `${era} ${each}` : undefined,
    );
  }

  #invalidation(write: () => Promise<unknown>): Write {
    return {
      weight: 1,
      prepare: () => this.#order.tagReads,
      send: () => this.#order.noteInvalidation(write()),
    };
  }

  async #enqueue(writes: readonly Write[], { signal, timeoutMs }: Limits): Promise<void> {
    const { client } = this.#init.core;
    if (this.#pending >= pendingWritesMax) return this.#rejectOverload();
    const limits = { signal, timeoutMs: timeoutMs ?? client.timeoutMs };
    let deadline = new Deadline(client, limits);
    const isSent = deadline.over === undefined;
    try {
      if (!isSent) await deadline.fail();
      const outcomes = writes.map((write) => this.#run(write));
      // The first failure ends the wait, and `#run` makes up for each.
      for (const outcome of outcomes) outcome.catch(ignore);
      for (const [at, outcome] of outcomes.entries()) {
        if (at > 0) deadline = new Deadline(client, limits);
        await deadline.for(outcome);
        deadline.end();
      }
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
      this.#reportFull();
      await counters.free({}).catch((error: unknown) => {
        core.client.report({ action: "free a shared cache's counters", fields: { name } }, error);
      });
      if (!core.client.backend.hasManualClock) await core.client.rest(fullPauseMs);
    };
    this.#mayClearAgain = cleared.then(makeSpace, ignore);
    this.#unsentClear = this.#order.noteInvalidation(cleared);
    return cleared;
  }

  #reportFull(): void {
    const { core, name } = this.#init;
    const text = 'the store is full, so the cache drops values and stores none: free some space';
    const task = { action: 'write to a shared cache', fields: { name } };
    core.client.report(task, new QuorateError('no-space', text));
  }
}

/** Undefined for a value that never expires, whose time is only a stand-in. */
export function ttlOf(expiresAtMs: number, nowMs: number): number | undefined {
  return expiresAtMs - nowMs > durationMsMax / 2 ? undefined : expiresAtMs - nowMs;
}
