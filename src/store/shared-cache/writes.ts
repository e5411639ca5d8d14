/**
 * Sends one process's writes to a shared cache in call order (`write-order.ts`), and bounds them. If a write
 * may have left the old value in place, the cache is cleared instead, as often as it takes.
 */

import { QuorateError } from '../../base/errors.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import { Deadline, type Limits } from '../backends/calls/deadline.ts';
import { hasCode, throwAsApplied, withOutcome } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { Counters } from './counters.ts';
import type { KeyCounters } from './key-counters.ts';
import type { Layout } from './layout.ts';
import { partSize, partsOf } from './parts.ts';
import { type Queued, WriteBacklog } from './write-backlog.ts';
import { WriteOrder } from './write-order.ts';
import { type Item, isEncoded, type Values, WritePart } from './write-part.ts';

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

/** The parts of consecutive calls, which leave together. */
interface Group {
  readonly parts: WritePart[];
  length: number;
  readonly queued: Queued;
  readonly outcome: Promise<void>;
}

/** A call of one part. Further calls can add to that part, and share its timer and outcome. */
interface OpenCall extends Limits {
  /** When it began, in whole milliseconds. */
  readonly atMs: number;
  readonly part: WritePart;
  readonly outcome: Promise<void>;
}

type Weighted = Pick<WritePart, 'weight'>;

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
  readonly values: Values;
  keyCounters(): KeyCounters;
  open(): Promise<void>;
}

export class Writes {
  readonly #init: WritesInit;
  readonly #pendingMax: number;
  #pending = 0;
  readonly #order: WriteOrder;
  readonly #backlog: WriteBacklog;
  /** The latest write, if further changes can still join it. */
  #unsentGroup: Group | undefined;
  /** The latest call of `#unsentGroup`. */
  #openCall: OpenCall | undefined;
  #changesInFlight = 0;
  #onChangesEnded: () => void = ignore;
  /** The clear that callers can still join. */
  #unsentClear: Promise<unknown> | undefined;
  /** Resolves when the previous clear has ended, and a full store has had its pause. */
  #mayClearAgain = Promise.resolve();
  /** Failed writes that no clear has made up for. */
  #failures = 0;
  /** Whether a clear waits at the end of the queued writes. */
  #isClearLast = false;

  constructor(init: WritesInit) {
    this.#init = init;
    this.#order = new WriteOrder(init.core);
    this.#backlog = new WriteBacklog(init.core.clock);
    const affordable = Math.floor(init.core.pendingBytes.max / allowancePerWrite);
    this.#pendingMax = Math.max(pendingWritesMin, affordable);
  }

  /** The call's parts take their places among the writes at once, and `limits` applies to each. */
  set(items: readonly Item[], limits: Limits): Promise<void> {
    const { signal, timeoutMs } = limits;
    const atMs = Math.floor(this.#init.core.clock.monotonicMs());
    const open = this.#openCall;
    const isAlike = open?.atMs === atMs && open.timeoutMs === timeoutMs && open.signal === signal;
    if (isAlike && !signal?.aborted && this.#mayJoin(items) && this.#pending < this.#pendingMax) {
      this.#count(open.part, sizeOf(items));
      this.#unsentGroup!.length += items.length;
      open.part.add(items);
      return open.outcome;
    }
    const parts: WritePart[] = [];
    const outcome = this.#setApart(items, limits, parts);
    const part = parts[0];
    const isOpen = parts.length === 1 && this.#unsentGroup !== undefined;
    this.#openCall = isOpen ? { signal, timeoutMs, atMs, part: part!, outcome } : undefined;
    return outcome;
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
      return this.#counted({ weight: 0 }, part.length, previous);
    };
    return this.#enqueue(limits, () => partsOf(tags, partSize).map(start));
  }

  clear(limits: Limits): Promise<void> {
    const write = () => this.#init.counters.rewriteHead();
    return this.#enqueue(limits, () => [this.#counted({ weight: 0 }, 1, this.#invalidate(write))]);
  }

  /** @param parts gets the call's parts at once, unless it is rejected */
  async #setApart(items: readonly Item[], limits: Limits, parts: WritePart[]): Promise<void> {
    const { core, values } = this.#init;
    const { timeoutMs = core.client.timeoutMs } = limits;
    const start = (some: readonly Item[]): Promise<unknown> => {
      const part = new WritePart(values);
      if (parts.length > 0) part.addAfter(parts.at(-1)!, core.clock, some);
      else part.add(some);
      parts.push(part);
      const queued = { queuedMs: core.clock.monotonicMs(), timeoutMs: parts.length * timeoutMs };
      return this.#counted(part, sizeOf(some), this.#place(part, some, queued));
    };
    try {
      await this.#enqueue(limits, () => partsOf(items, partSize).map(start));
    } finally {
      // A write that stays queued then only removes the old values.
      for (const part of parts) part.end([]);
    }
    await Promise.all(parts.flatMap(({ encodings }) => encodings)).catch(throwAsApplied);
  }

  #mayJoin(items: readonly Item[]): boolean {
    const group = this.#unsentGroup;
    return group !== undefined && group.length + items.length <= partSize && items.every(isEncoded);
  }

  /** A part that is not ready goes alone, so that it holds up no earlier call. */
  #place(part: WritePart, items: readonly Item[], queued: Queued): Promise<void> {
    if (part.isLate || !items.every(isEncoded)) return this.#set([part], queued);
    if (!this.#mayJoin(items)) {
      const parts: WritePart[] = [];
      this.#unsentGroup = { parts, length: 0, queued, outcome: this.#set(parts, queued) };
    }
    const group = this.#unsentGroup!;
    group.parts.push(part);
    group.length += items.length;
    group.queued.queuedMs = queued.queuedMs;
    group.queued.timeoutMs = Math.max(group.queued.timeoutMs, queued.timeoutMs);
    return group.outcome;
  }

  #set(parts: readonly WritePart[], queued: Queued): Promise<void> {
    const close = (): void => {
      if (this.#unsentGroup?.parts === parts) this.#closeGroup();
    };
    const prepare = async (): Promise<void> => {
      await parts[0]!.ready();
      this.#backlog.check(queued);
      while (this.#changesInFlight > partSize)
        await new Promise<void>((resolve) => (this.#onChangesEnded = resolve));
      // Further changes can join meanwhile.
      await this.#order.invalidations;
      close();
      for (const { changes } of parts)
        for (const { earlier } of changes) if (earlier !== undefined) await earlier;
    };
    return this.#run({ prepare, send: () => this.#send(parts, queued) }).finally(close);
  }

  #closeGroup(): void {
    this.#unsentGroup = undefined;
    this.#openCall = undefined;
  }

  async #send(parts: readonly WritePart[], queued: Queued): Promise<void> {
    const changes = parts.flatMap((part) => part.changes);
    this.#changesInFlight += changes.length;
    try {
      const written = this.#init.keyCounters().write(changes);
      this.#order.noteTagRead(written);
      const { proofs, trouble } = await written;
      const weight = parts.reduce((sum, part) => sum + part.weight, 0);
      this.#backlog.answered(queued, weight === this.#pending);
      if (trouble === 'stale') await this.#clearSoon();
      else if (trouble === 'full') this.#reportFull();
      for (const part of parts) part.end(proofs.splice(0, part.changes.length));
    } finally {
      this.#changesInFlight -= changes.length;
      this.#onChangesEnded();
    }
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
  #counted(part: Weighted, size: number, outcome: Promise<unknown>): Promise<unknown> {
    const release = (): number => (this.#pending -= part.weight);
    this.#count(part, size);
    outcome.then(release, release);
    return outcome;
  }

  #count(part: Weighted, size: number): void {
    const weight = Math.ceil(size / itemsPerWrite);
    part.weight += weight;
    this.#pending += weight;
  }

  async #run<Result>({ prepare, send }: Write<Result>): Promise<Result> {
    const { open, counters } = this.#init;
    const prepareAll = () =>
      open()
        .then(() => counters.create())
        .then(prepare);
    this.#closeGroup();
    this.#isClearLast = false;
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
    this.#clearAfterQueued();
    await endOfTurn(core.clock);
    const text = `the shared cache ${JSON.stringify(name)} has ${this.#pendingMax} pending writes: await earlier calls before you make more, or raise pendingBytesMax`;
    throw new QuorateError('store-overloaded', text);
  }

  /** A queued write may set the very value that a rejected one was to replace. */
  #clearAfterQueued(): void {
    if (this.#isClearLast) return;
    this.#isClearLast = true;
    const clear = async (): Promise<void> => this.#clearLater();
    void this.#order.inTurn(() => Promise.resolve(), clear);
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

function sizeOf(items: readonly Item[]): number {
  return items.reduce((sum, { tags }) => sum + 1 + tags.length, 0);
}
