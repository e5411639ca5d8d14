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

/** The limit of pending writes, unless `pendingBytesMax` affords more. */
export const pendingWritesMin = 10_000;
/** A waiting write takes about a quarter of this. */
const allowancePerWrite = 2 ** 13;
/** This many entries and tags of one call count as one write. */
const itemsPerWrite = 10;
/** Each clear in a full store takes from the margin that lets queues finish their work. */
const fullPauseMs = 100;
const lastingFailures = ['access-denied', 'native-store-required', 'closing'] as const;
const isLasting = (error: unknown): boolean => lastingFailures.some((code) => hasCode(error, code));
const ignore = (): void => {};

export interface Change {
  readonly key: string;
  readonly aliases?: readonly string[] | undefined;
  readonly tags: readonly string[];
  readonly expiresAtMs: number;
  /** 0 deletes the key, and undefined writes nothing. */
  readonly writeId: number | undefined;
  /** A read that must end first. It neither rejects nor takes long, so the change can join a group. */
  readonly earlier?: Promise<unknown> | undefined;
}

/** Up to `partSize` changes of one call. */
export interface Part {
  readonly changes: Change[] | Promise<Change[]>;
  /** The number of its changes and their tags. */
  readonly size: number;
  onEnd(proofs: Proofs): void;
}

/** Undefined for a value that was not stored. */
export type Proofs = readonly (string | undefined)[];

/** The changes of consecutive calls, which leave together. */
interface Group {
  readonly changes: Change[];
  readonly proofs: Promise<Proofs>;
}

interface Write<Result> {
  /** What must end before it is sent. Later writes wait too. */
  prepare(): Promise<unknown>;
  send(): Promise<Result>;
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
  readonly #pendingMax: number;
  #pending = 0;
  readonly #order: WriteOrder;
  /** The latest write, if further changes can still join it. */
  #unsentGroup: Group | undefined;
  #changesInFlight = 0;
  #onChangesEnded: () => void = ignore;
  /** The clear that callers can still join. */
  #unsentClear: Promise<unknown> | undefined;
  /** Resolves when the previous clear has ended, and a full store has had its pause. */
  #mayClearAgain = Promise.resolve();
  /** Failed writes that no clear has made up for. */
  #failures = 0;

  constructor(init: WritesInit) {
    this.#init = init;
    this.#order = new WriteOrder(init.core);
    const affordable = Math.floor(init.core.pendingBytes.max / allowancePerWrite);
    this.#pendingMax = Math.max(pendingWritesMin, affordable);
  }

  /** The parts take their places among the writes at once, and `limits` applies to each. */
  set(parts: readonly Part[], limits: Limits): Promise<void> {
    return this.#enqueue(limits, () =>
      parts.map((part) => this.#counted(part.size, this.#join(part.changes).then(part.onEnd))),
    );
  }

  invalidate(tags: readonly string[], writeId: number, limits: Limits): Promise<void> {
    const { counters, layout } = this.#init;
    let previous: Promise<unknown> | undefined;
    const start = (part: readonly string[]): Promise<unknown> => {
      const write = async (): Promise<void> => {
        const { count } = counters;
        const [versions, ...areWritten] = await Promise.all([
          counters.versionsOf([], count),
          ...part.map((tag) => counters.write(layout.ofTag(tag, count), writeId)),
        ]);
        if (versions === undefined || areWritten.includes(false)) await this.#clearSoon();
      };
      previous = this.#invalidate(write, previous);
      return this.#counted(part.length, previous);
    };
    return this.#enqueue(limits, () => partsOf(tags, partSize).map(start));
  }

  clear(limits: Limits): Promise<void> {
    const write = () => this.#init.counters.rewriteHead();
    return this.#enqueue(limits, () => [this.#counted(1, this.#invalidate(write))]);
  }

  /** Changes that are still being encoded go alone, so that they hold up no earlier call. */
  #join(changes: Part['changes']): Promise<Proofs> {
    if (!Array.isArray(changes)) return this.#set(changes);
    let group = this.#unsentGroup;
    if (group === undefined || group.changes.length + changes.length > partSize) {
      const joined: Change[] = [];
      group = this.#unsentGroup = { changes: joined, proofs: this.#set(joined) };
    }
    const end = group.changes.push(...changes);
    return group.proofs.then((proofs) => proofs.slice(end - changes.length, end));
  }

  #set(given: Part['changes']): Promise<Proofs> {
    let changes: readonly Change[];
    const close = (): void => {
      if (this.#unsentGroup?.changes === given) this.#unsentGroup = undefined;
    };
    const prepare = async (): Promise<void> => {
      changes = await given;
      while (this.#changesInFlight > partSize)
        await new Promise<void>((resolve) => (this.#onChangesEnded = resolve));
      // Further changes can join meanwhile.
      await this.#order.invalidations;
      close();
      for (const { earlier } of changes) if (earlier !== undefined) await earlier;
    };
    const send = (): Promise<Proofs> => {
      this.#changesInFlight += changes.length;
      return this.#send(changes).finally(() => {
        this.#changesInFlight -= changes.length;
        this.#onChangesEnded();
      });
    };
    return this.#run({ prepare, send }).finally(close);
  }

  async #send(changes: readonly Change[]): Promise<Proofs> {
    const { core, counters } = this.#init;
    const { count, era } = counters;
    const nowMs = core.clock.wallMs();
    const written = changes.map(({ key, aliases, expiresAtMs, writeId }) =>
      writeId === undefined
        ? undefined
        : counters.writeKey({ key, aliases, writeId, ttlMs: ttlOf(expiresAtMs, nowMs) }, count),
    );
    const byTags = new Map<string, Promise<string | undefined>>();
    const proofOf = ({ tags }: Change) =>
      byTags.getOrInsertComputed(JSON.stringify(tags), () =>
        counters.versionsOf(tags, count).then((versions) => versions && `${era} ${versions}`),
      );
    const read = Promise.all(changes.map(proofOf));
    this.#order.noteTagRead(read);
    const [outcomes, proofs] = await Promise.all([Promise.all(written), read]);
    if (proofs.includes(undefined) || outcomes.includes('stale')) await this.#clearSoon();
    else if (outcomes.includes('full')) this.#reportFull();
    return proofs.map((proof, at) => (outcomes[at] === 'done' ? proof : undefined));
  }

  /** @param earlier what must end first */
  #invalidate(write: () => Promise<unknown>, earlier?: Promise<unknown>): Promise<unknown> {
    return this.#run({
      prepare: () => Promise.allSettled([earlier]).then(() => this.#order.tagReads),
      send: () => this.#order.noteInvalidation(write()),
    });
  }

  /** @param start gives the call's parts their places, and returns their outcomes */
  async #enqueue({ signal, timeoutMs }: Limits, start: () => Promise<unknown>[]): Promise<void> {
    const { client } = this.#init.core;
    if (this.#pending >= this.#pendingMax) return this.#rejectOverload();
    const limits = { signal, timeoutMs: timeoutMs ?? client.timeoutMs };
    let deadline = new Deadline(client, limits);
    const isSent = deadline.over === undefined;
    let outcomes: Promise<unknown>[] = [];
    try {
      if (!isSent) await deadline.fail();
      // The first failure ends the wait, and `#run` makes up for each.
      outcomes = start();
      for (const [at, outcome] of outcomes.entries()) {
        if (at > 0) deadline = new Deadline(client, limits);
        await deadline.for(outcome);
        deadline.end();
      }
    } catch (error) {
      // The other parts go on.
      if (error !== deadline.over) throw outcomes.length > 1 ? withOutcome(error, true) : error;
      throw withOutcome(client.explain(deadline.over!, undefined), isSent);
    } finally {
      deadline.end();
    }
  }

  /** Counts a part as pending until it has ended, even if its caller has stopped waiting. */
  #counted(size: number, outcome: Promise<unknown>): Promise<unknown> {
    const weight = Math.ceil(size / itemsPerWrite);
    const release = (): number => (this.#pending -= weight);
    this.#pending += weight;
    outcome.then(release, release);
    return outcome;
  }

  async #run<Result>({ prepare, send }: Write<Result>): Promise<Result> {
    const { open, counters } = this.#init;
    const prepareAll = () =>
      open()
        .then(() => counters.create())
        .then(prepare);
    this.#unsentGroup = undefined;
    try {
      return await this.#order.inTurn(prepareAll, send);
    } catch (error) {
      if (!isLasting(error)) this.#clearLater();
      throw error;
    }
  }

  /** Rejects in a later turn, so that a caller that retries at once cannot starve the event loop. */
  async #rejectOverload(): Promise<never> {
    const { core, name } = this.#init;
    this.#clearLater();
    await endOfTurn(core.clock);
    const text = `the shared cache ${JSON.stringify(name)} has ${this.#pendingMax} pending writes: await earlier calls before you make more, or raise pendingBytesMax`;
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
