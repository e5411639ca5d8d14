/**
 * One shared cache in one process: a counter says which value is current, and its writer has the bytes.
 * Handles of one name share it.
 */
import { warnOnce } from '../../base/warnings.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import { endOfTurn, nextSlice, waitAtMost } from '../../ports/sleep.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode, isTransient, throwAsApplied } from '../backends/calls/failures.ts';
import { ownText } from '../local/own-text.ts';
import type { Core } from '../runtime/core.ts';
import { Counters, type Windows } from './counters.ts';
import { Entries, type Entry, proofOf, sizeOf } from './entries.ts';
import { countersRange, Layout, plainKey } from './layout.ts';
import { Loads } from './loads.ts';
import { partSize, partsOf } from './parts.ts';
import { Peers, valueBytesMax } from './peers.ts';
import { type ReadLease, readLeaseOf } from './read-lease.ts';
import { type Change, type Part, type Proofs, Writes } from './writes.ts';

export interface CacheSettings {
  readonly bytesMax: number;
  readonly waitMs: number;
  readonly counters: number | undefined;
  readonly readLeases: boolean;
}

type Described = Pick<Entry, 'key' | 'tags' | 'expiresAtMs'>;

/** A value to set. One that has expired deletes its key. */
export interface Item extends Omit<Change, 'writeId'> {
  readonly value: Uint8Array | Promise<Uint8Array>;
}

/** Values that are kept as unproven entries, until `end` gets the outcome of their writes. */
interface Held {
  readonly changes: Part['changes'];
  end(proofs: Proofs): Promise<void>;
}

/** With more reads than this waiting, a get would not end in time. */
const waitingReadsMax = 20_000;
/** A key and its tags must fit in one message, and each tag costs every get a read. */
const describedBytesMax = 2 ** 17;
const noTags: readonly string[] = [];
const noValue = new Uint8Array();

/** @param earlier what must end first. The delete keeps its place among the writes meanwhile. */
export function deletion(key: string, earlier?: Promise<unknown>): Item {
  return { key, tags: noTags, expiresAtMs: Number.NEGATIVE_INFINITY, value: noValue, earlier };
}

export class CacheState {
  hits = 0;
  misses = 0;
  readonly name: string;
  readonly settings: CacheSettings;
  readonly entries: Entries;
  readonly peers: Peers;
  readonly loads: Loads;
  readonly #lease: ReadLease | undefined;
  readonly #core: Core;
  readonly #layout: Layout;
  readonly #windows: Windows;
  readonly #counters: Counters;
  readonly #writes: Writes;
  #opening: Promise<void> | undefined;
  #isOpen = false;

  constructor(core: Core, name: string, settings: CacheSettings, windows: Windows) {
    const layout = new Layout(name);
    const count = settings.counters ?? countersRange.default;
    const counters = new Counters(core, layout, windows, count);
    this.name = name;
    this.settings = settings;
    this.entries = new Entries(settings.bytesMax, core.clock);
    this.peers = new Peers(core, layout.channel, this.entries, settings.waitMs);
    this.loads = new Loads({
      ...{ core, counters, windows, entries: this.entries, waitMs: settings.waitMs },
      newWriteId: () => this.peers.newWriteId(),
      keep: (...args) => this.#keep(...args),
      report: (error) => this.#report(error),
    });
    this.#lease = settings.readLeases ? readLeaseOf(core) : undefined;
    this.#core = core;
    this.#layout = layout;
    this.#windows = windows;
    this.#counters = counters;
    this.#writes = new Writes({ core, name, layout, counters, open: () => this.#open() });
    // A new replica can then inherit values before its first call.
    const task = { action: 'open a shared cache', fields: { name }, isFinal: isLasting };
    core.client
      .supervise(task, () => this.#open())
      .catch((err: unknown) => core.logger.debug({ err, name }, 'the next call opens the cache'));
    core.phase.signal('ending').subscribe(() => {
      // Only the store's closing rejects it.
      if (this.#isOpen) void core.tasks.run(() => this.peers.handOver(), true);
    });
  }

  /** The value, if a read lease shows that it is current. */
  leased(key: string): Uint8Array | undefined {
    if (this.#lease === undefined) return undefined;
    const wallMs = this.#core.clock.wallMs();
    if (!this.#lease.isHeld(wallMs)) return undefined;
    const entry = this.entries.latest(key);
    if (entry?.witness === undefined || wallMs >= entry.expiresAtMs) return undefined;
    return this.#lease.isUnchanged(entry.witness)
      ? this.entries.use(entry.writeId)!.value
      : undefined;
  }

  /**
   * The values in the order of the keys. It stops waiting once the store and the writers have been silent for
   * `waitMs`, or twice that in a batch of several parts.
   *
   * @param onWriteId gets what each key's counter holds
   * @throws QuorateError `native-store-required`
   */
  async read<Value>(
    keys: readonly string[],
    decode: (value: Uint8Array) => Value | undefined | Promise<Value | undefined>,
    onWriteId?: (writeId: number) => void,
  ): Promise<(Value | undefined)[]> {
    const { clock } = this.#core;
    const values: (Value | undefined)[] = keys.map(() => undefined);
    let answers = 0;
    const answered = (writeId: number): void => {
      answers++;
      onWriteId?.(writeId);
    };
    const readOne = async (key: string, at: number): Promise<void> => {
      try {
        const bytes = this.leased(key) ?? (await this.#lookUp(key, answered))?.value;
        values[at] = bytes && (await decode(bytes));
      } catch (error) {
        if (hasCode(error, 'native-store-required')) throw error;
        this.#report(error);
      }
    };
    for (let from = 0; from < keys.length; from += partSize) {
      const isOverloaded = this.#windows.reads.waiting > waitingReadsMax;
      // Neither a long batch nor a caller that retries at once may starve the event loop.
      if (from > 0 || isOverloaded) await endOfTurn(clock);
      if (isOverloaded) break;
      const before = answers;
      const part = keys.slice(from, from + partSize).map((key, at) => readOne(key, from + at));
      const waitMs = this.settings.waitMs * (keys.length > partSize ? 2 : 1);
      const hasEnded = await waitAtMost(
        clock,
        Math.min(waitMs, timerDelayMsMax),
        Promise.all(part),
      );
      if (!hasEnded && answers === before) break;
    }
    // A copy, because late reads go on filling it.
    return [...values];
  }

  /** Keeps the values without waiting for the store, so that a pending write holds no memory beyond `bytesMax`. */
  async write(items: readonly Item[], limits: Limits): Promise<void> {
    const encodings: Promise<number>[] = [];
    const ended: Promise<void>[] = [];
    let previous: Held | Promise<Held> | undefined;
    const parts = partsOf(items, partSize).map((part, at): Part => {
      const held =
        previous === undefined
          ? this.#hold(part, encodings, false)
          : Promise.resolve(previous)
              .then(() => nextSlice(this.#core.clock))
              .then(() => this.#hold(part, encodings, true));
      previous = held;
      return {
        changes: held instanceof Promise ? held.then(({ changes }) => changes) : held.changes,
        size: part.reduce((sum, { tags }) => sum + 1 + tags.length, 0),
        onEnd: endOnce(held, ended, at),
      };
    });
    try {
      await this.#writes.set(parts, limits);
    } finally {
      for (const part of parts) part.onEnd([]);
      await Promise.all(ended);
    }
    await Promise.all(encodings).catch(throwAsApplied);
  }

  async invalidate(keys: readonly string[], tags: readonly string[], limits: Limits) {
    const deletions = keys.map((key) => deletion(key));
    await Promise.all([
      keys.length > 0 && this.write(deletions, limits),
      tags.length > 0 && this.#writes.invalidate(tags, this.peers.newWriteId(), limits),
    ]);
  }

  async clear(limits: Limits): Promise<void> {
    this.entries.clear();
    await this.#writes.clear(limits);
    await this.#counters.free(limits).catch(throwAsApplied);
  }

  /** @param isLate whether the key's pending entry may be that of a later call */
  #hold(items: readonly Item[], encodings: Promise<number>[], isLate: boolean): Held {
    const { entries } = this;
    const outcome = Promise.withResolvers<void>();
    const replaced: (number | undefined)[] = [];
    const encodedBefore = encodings.length;
    const each = items.map((item): Change | Promise<Change> => {
      const { key, aliases, tags, expiresAtMs, earlier, value } = item;
      const latest = entries.latest(key);
      const old = isLate && typeof latest?.proof !== 'string' ? undefined : latest?.writeId;
      replaced.push(old);
      if (old !== undefined) entries.retire(old);
      const keep = (bytes: Uint8Array): number => this.#keep(item, bytes, outcome.promise);
      const change = (writeId?: number): Change => ({
        key,
        aliases,
        tags,
        expiresAtMs,
        earlier,
        writeId,
      });
      if (ArrayBuffer.isView(value)) return change(keep(value));
      encodings.push(value.then(keep));
      return encodings.at(-1)!.then(change, () => change());
    });
    const changes = encodings.length === encodedBefore ? (each as Change[]) : Promise.all(each);
    const end = async (proofs: Proofs): Promise<void> => {
      if (proofs.length === 0) outcome.resolve();
      for (const [at, { writeId }] of (await changes).entries()) {
        const [entry, proof] = [entries.peek(writeId ?? 0), proofs[at]];
        if (entry !== undefined && proof !== undefined) entry.proof = proof;
        entries.drop(proof === undefined ? writeId : replaced[at]);
      }
      outcome.resolve();
    };
    return { changes, end };
  }

  async #lookUp(key: string, onWriteId: (writeId: number) => void): Promise<Entry | undefined> {
    if (!this.#isOpen) await this.#open();
    const counters = this.#counters;
    const layout = this.#layout;
    const { count } = counters;
    // A key's tags seldom change, so reading the last known ones usually saves a round trip.
    const known = this.entries.latest(key);
    const wasStored = typeof known?.proof === 'string';
    const tags = known?.tags ?? noTags;
    const ofKey = this.#lease?.witness([layout.head, layout.ofKey(key, count)]);
    let witness = ofKey;
    const readVersions = (of: readonly string[]) => {
      witness = this.#lease?.witness(
        of.map((tag) => layout.ofTag(tag, count)),
        ofKey,
      );
      return counters.versionsOf(of, count);
    };
    const reads = [counters.readKey(key, count), readVersions(tags)] as const;
    let [[writeId, leftMs = Number.POSITIVE_INFINITY], versions] = await Promise.all(reads);
    const latestMs = this.#core.clock.wallMs() + leftMs;
    onWriteId(writeId);
    if (wasStored && writeId !== known!.writeId) this.entries.drop(known!.writeId);
    // A negative write id is that of a load.
    const entry =
      this.entries.use(writeId) ?? (writeId > 0 ? await this.peers.fetch(writeId) : undefined);
    if (entry === undefined || (entry.key !== key && entry.key !== plainKey(key))) return undefined;
    // The writer's clock may be ahead. A load's write id has a lifetime of its own.
    if (writeId > 0 && latestMs < entry.expiresAtMs) entry.expiresAtMs = latestMs;
    if (this.#core.clock.wallMs() >= entry.expiresAtMs) return undefined;
    if (!isSame(entry.tags, tags)) versions = await readVersions(entry.tags);
    const proof = typeof entry.proof === 'string' ? entry.proof : await proofOf(entry);
    if (proof !== `${counters.era} ${versions}`) return undefined;
    if (witness !== undefined && entry.key === key) this.entries.confirm(entry, witness);
    return entry;
  }

  /** @returns the value's write id, or 0 if it cannot be cached */
  #keep(about: Described, value: Uint8Array, proof: Entry['proof'], given?: number): number {
    const { tags, expiresAtMs } = about;
    if (expiresAtMs <= this.#core.clock.wallMs()) return 0;
    // Processes of 0.8 know no twins.
    const key = this.#isOpen && !this.#counters.arePerKey ? plainKey(about.key) : about.key;
    const { bytesMax } = this.settings;
    const size = sizeOf({ key, tags, value });
    if (
      size > bytesMax ||
      value.length > valueBytesMax ||
      size - value.length > describedBytesMax
    ) {
      const text = `the shared cache ${JSON.stringify(this.name)} skips values that exceed bytesMax (${bytesMax}) or ${valueBytesMax} bytes, or whose key and tags exceed ${describedBytesMax} bytes`;
      warnOnce(text, this.#core.logger);
      return 0;
    }
    const writeId = given ?? this.peers.newWriteId();
    this.entries.add({
      writeId,
      key: ownText(key),
      tags: tags.map(ownText),
      expiresAtMs,
      value,
      proof,
      witness: undefined,
    });
    return writeId;
  }

  #open(): Promise<void> {
    this.#opening ??= this.#connect().catch((error: unknown) => {
      this.#opening = undefined;
      throw error;
    });
    return this.#opening;
  }

  async #connect(): Promise<void> {
    const { executor, logger } = this.#core;
    await executor.cluster.require('native', 'a shared cache', {});
    await this.#counters.open();
    await this.peers.open();
    this.#isOpen = true;
    const { count } = this.#counters;
    if (count === (this.settings.counters ?? count)) return;
    const text = `the shared cache ${JSON.stringify(this.name)} keeps the ${count} counters that it was created with: use another name for another number`;
    warnOnce(text, logger);
  }

  #report(error: unknown): void {
    const task = { action: 'read a shared cache', fields: { name: this.name } };
    if (!hasCode(error, 'closing')) this.#core.client.report(task, error);
  }
}

/** Made apart from the part's items, so that a write that stays queued does not keep their values. */
function endOnce(held: Held | Promise<Held>, ended: Promise<void>[], at: number): Part['onEnd'] {
  return (proofs) => {
    ended[at] ??= held instanceof Promise ? held.then(({ end }) => end(proofs)) : held.end(proofs);
  };
}

const isLasting = (error: unknown): boolean => !isTransient(error);

function isSame(some: readonly string[], others: readonly string[]): boolean {
  return some.length === others.length && some.every((each, at) => each === others[at]);
}
