/**
 * One shared cache in one process: a counter says which value is current, and its writer has the bytes.
 * Handles of one name share it.
 */
import { warnOnce } from '../../base/warnings.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import { endOfTurn, waitAtMost } from '../../ports/sleep.ts';
import { countersRange } from '../../primitives/cache-rules.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode, isTransient, throwAsApplied } from '../backends/calls/failures.ts';
import { ownText } from '../local/own-text.ts';
import type { Core } from '../runtime/core.ts';
import { Counters, type Windows } from './counters.ts';
import { Entries, type Entry, proofOf, sizeOf } from './entries.ts';
import { type Found, isSame, type KeyCounters } from './key-counters.ts';
import { Layout, plainKey } from './layout.ts';
import { Loads } from './loads.ts';
import { OldCounters } from './old-counters.ts';
import { partSize } from './parts.ts';
import { Peers, valueBytesMax } from './peers.ts';
import { type ReadLease, readLeaseOf } from './read-lease.ts';
import { RowCounters } from './row-counters.ts';
import type { Described, Item, Values } from './write-part.ts';
import { Writes } from './writes.ts';

export interface CacheSettings {
  readonly bytesMax: number;
  readonly waitMs: number;
  readonly counters: number | undefined;
  readonly readLeases: boolean;
}

/** With more reads than this waiting, a get would not end in time. */
const waitingReadsMax = 20_000;
/** A key and its tags must fit in one message, and each tag costs every get a read. */
const describedBytesMax = 2 ** 17;
export const noTags: readonly string[] = [];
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
  readonly #keyCounters: () => KeyCounters;
  readonly #writes: Writes;
  #opening: Promise<void> | undefined;
  #isOpen = false;
  /** Lower from a read that the store did not answer in time, until no read waits. */
  #waitingReadsMax = waitingReadsMax;

  constructor(core: Core, name: string, settings: CacheSettings, windows: Windows) {
    const layout = new Layout(name);
    const count = settings.counters ?? countersRange.default;
    const counters = new Counters(core, layout, windows, count);
    this.name = name;
    this.settings = settings;
    this.entries = new Entries(settings.bytesMax, core.clock);
    this.peers = new Peers(core, layout.channel, this.entries, settings.waitMs);
    const { entries, peers } = this;
    const parts = { core, layout, counters, windows };
    const rows = new RowCounters(parts);
    const old = new OldCounters(parts, entries, () => peers.newWriteId());
    const keyCounters = () => (core.executor.cluster.has('cache-rows') ? rows : old);
    const values: Values = {
      entries,
      keep: (about, value, proof) => this.#keep(about, value, proof),
    };
    const report = (error: unknown) => this.#report(error);
    this.loads = new Loads({ core, windows, values, keyCounters, waitMs: settings.waitMs, report });
    this.#lease = settings.readLeases ? readLeaseOf(core) : undefined;
    this.#core = core;
    this.#layout = layout;
    this.#windows = windows;
    this.#counters = counters;
    this.#keyCounters = keyCounters;
    this.#writes = new Writes({ ...parts, name, values, keyCounters, open: () => this.#open() });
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
    if (entry?.baseline === undefined || wallMs >= entry.expiresAtMs) return undefined;
    return this.#lease.isUnchanged(entry.baseline)
      ? this.entries.use(entry.writeId)!.value
      : undefined;
  }

  /**
   * The values in the order of the keys. It stops waiting once the store and the writers have been silent for
   * `waitMs`, or twice that in a batch of several parts.
   *
   * @param tags those that the values probably have
   * @param onFound gets what each key's counter holds
   * @throws QuorateError `native-store-required`
   */
  async read<Value>(
    keys: readonly string[],
    decode: (value: Uint8Array) => Value | undefined | Promise<Value | undefined>,
    tags = noTags,
    onFound?: (found: Found) => void,
  ): Promise<(Value | undefined)[]> {
    const { clock } = this.#core;
    const values: (Value | undefined)[] = keys.map(() => undefined);
    let answers = 0;
    const answered = (found: Found): void => {
      answers++;
      onFound?.(found);
    };
    const readOne = async (key: string, at: number): Promise<void> => {
      try {
        const bytes = this.leased(key) ?? (await this.#lookUp(key, tags, answered))?.value;
        values[at] = bytes && (await decode(bytes));
      } catch (error) {
        if (hasCode(error, 'native-store-required')) throw error;
        this.#report(error);
      }
    };
    for (let from = 0; from < keys.length; from += partSize) {
      const { waiting } = this.#windows.reads;
      if (waiting === 0) this.#waitingReadsMax = waitingReadsMax;
      const isOverloaded = waiting > this.#waitingReadsMax;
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
      if (hasEnded || answers > before) continue;
      this.#waitingReadsMax = Math.min(this.#waitingReadsMax, Math.max(partSize, waiting / 2));
      break;
    }
    // A copy, because late reads go on filling it.
    return [...values];
  }

  write(items: readonly Item[], limits: Limits): Promise<void> {
    return this.#writes.set(items, limits);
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

  async #lookUp(
    key: string,
    likelyTags: readonly string[],
    onFound: (found: Found) => void,
  ): Promise<Entry | undefined> {
    if (!this.#isOpen) await this.#open();
    const [lease, layout] = [this.#lease, this.#layout];
    const { count } = this.#counters;
    // A key's tags seldom change, so reading the last known ones usually saves a round trip.
    const known = this.entries.latest(key);
    const wasStored = typeof known?.proof === 'string';
    const ofKey = lease?.baseline([layout.head, layout.ofKey(key, count)]);
    let baseline = ofKey;
    const read = (tags: readonly string[]): Promise<Found> => {
      baseline = lease?.extend(
        ofKey!,
        tags.map((tag) => layout.ofTag(tag, count)),
      );
      return this.#keyCounters().read(key, tags, count);
    };
    let found = await read(known?.tags ?? likelyTags);
    const { writeId } = found;
    const latestMs = this.#core.clock.wallMs() + found.leftMs;
    onFound(found);
    if (wasStored && writeId !== known!.writeId) this.entries.drop(known!.writeId);
    // A negative write id is that of a load.
    const entry =
      this.entries.use(writeId) ?? (writeId > 0 ? await this.peers.fetch(writeId) : undefined);
    if (entry === undefined || (entry.key !== key && entry.key !== plainKey(key))) return undefined;
    // The writer's clock may be ahead. A load's write id has a lifetime of its own.
    if (writeId > 0 && latestMs < entry.expiresAtMs) entry.expiresAtMs = latestMs;
    if (this.#core.clock.wallMs() >= entry.expiresAtMs) return undefined;
    if (!isSame(entry.tags, found.tags)) found = await read(entry.tags);
    const proof = typeof entry.proof === 'string' ? entry.proof : await proofOf(entry);
    if (proof === undefined || proof !== found.proof) return undefined;
    if (baseline !== undefined && entry.key === key) this.entries.confirm(entry, baseline);
    return entry;
  }

  /** @returns the value's write id, or 0 if it cannot be cached */
  #keep(about: Described, value: Uint8Array, proof: Entry['proof']): number {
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
    const writeId = this.peers.newWriteId();
    this.entries.add({
      writeId,
      key: ownText(key),
      tags: tags.length === 0 ? noTags : tags.map(ownText),
      expiresAtMs,
      value,
      proof,
      baseline: undefined,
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

const isLasting = (error: unknown): boolean => !isTransient(error);
