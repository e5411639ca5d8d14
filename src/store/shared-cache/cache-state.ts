/**
 * One shared cache in one process: a counter says which value is current, and its writer has the bytes.
 * Handles of one name share it.
 */
import { warnOnce } from '../../base/warnings.ts';
import { after } from '../../ports/sleep.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode, isTransient } from '../backends/calls/failures.ts';
import { ownText } from '../local/own-text.ts';
import type { Core } from '../runtime/core.ts';
import { Counters, type Windows } from './counters.ts';
import { Entries, type Entry, sizeOf } from './entries.ts';
import { countersRange, Layout } from './layout.ts';
import { Peers, valueBytesMax } from './peers.ts';
import { Writes } from './writes.ts';

export interface CacheSettings {
  readonly bytesMax: number;
  readonly waitMs: number;
  readonly counters: number | undefined;
}

type Described = Pick<Entry, 'key' | 'tags' | 'expiresAtMs'>;

/** With more reads than this waiting, a get would not end in time. */
const waitingReadsMax = 20_000;
/** A key and its tags must fit in one message, and each tag costs every get a read. */
const describedBytesMax = 2 ** 17;
const noTags: readonly string[] = [];
const noValue = new Uint8Array();

export class CacheState {
  hits = 0;
  misses = 0;
  readonly name: string;
  readonly settings: CacheSettings;
  readonly entries: Entries;
  readonly peers: Peers;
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
    this.entries = new Entries(settings.bytesMax);
    this.peers = new Peers(core, layout.channel, this.entries, settings.waitMs);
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

  /** Resolves within `waitMs`. @throws QuorateError `native-store-required` */
  get<Value>(
    key: string,
    decode: (value: Uint8Array) => Promise<Value | undefined>,
  ): Promise<Value | undefined> {
    return new Promise<Value | undefined>((resolve, reject) => {
      let hasEnded = false;
      const end = (value?: Value): void => {
        if (hasEnded) return;
        hasEnded = true;
        cancel();
        if (value === undefined) this.misses++;
        else this.hits++;
        resolve(value);
      };
      const cancel = after(this.#core.clock, this.settings.waitMs, () => end());
      // In a later turn, so that a caller that retries at once cannot starve the event loop.
      if (this.#windows.reads.waiting > waitingReadsMax)
        return this.#core.clock.endOfTurn(() => end());
      this.#lookUp(key)
        .then((entry) => entry && decode(entry.value))
        .then(end, (error: unknown) => {
          if (hasCode(error, 'native-store-required')) reject(error);
          else this.#report(error);
          end();
        });
    });
  }

  /** Keeps the value at once, so that a pending set holds no memory beyond `bytesMax`. */
  set(about: Described, value: Uint8Array | Promise<Uint8Array>, limits: Limits): Promise<void> {
    const { promise: proof, resolve: settle } = Promise.withResolvers<string | undefined>();
    const replaced = this.entries.latest(about.key)?.stamp;
    const keep = (bytes: Uint8Array): number => this.#keep(about, bytes, proof);
    const kept = ArrayBuffer.isView(value) ? Promise.resolve(keep(value)) : value.then(keep);
    const stamp = kept.catch(() => undefined);
    let stored: string | undefined;
    const written = this.#writes.set(about, stamp, limits, (found) => (stored = found));
    const ended = written.finally(async () => {
      settle(stored);
      const entry = this.entries.peek((await stamp) ?? 0);
      if (stored === undefined) return this.entries.drop(entry?.stamp);
      if (entry !== undefined) entry.proof = stored;
      this.entries.drop(replaced);
    });
    return Promise.all([kept, ended]).then(() => {});
  }

  /** @param earlier what must end first. The delete keeps its place among the writes meanwhile. */
  delete(key: string, limits: Limits, earlier?: Promise<unknown>): Promise<void> {
    const value = earlier?.then(() => noValue) ?? noValue;
    return this.set({ key, tags: noTags, expiresAtMs: Number.NEGATIVE_INFINITY }, value, limits);
  }

  invalidate(keys: readonly string[], tags: readonly string[], limits: Limits): Promise<void> {
    return this.#writes.invalidate(keys, tags, this.peers.newStamp(), limits);
  }

  async clear(limits: Limits): Promise<void> {
    this.entries.clear();
    await this.#writes.clear(limits);
    await this.#counters.free(limits);
  }

  async #lookUp(key: string): Promise<Entry | undefined> {
    if (!this.#isOpen) await this.#open();
    const counters = this.#counters;
    const { count } = counters;
    // A key's tags seldom change, so reading the last known ones usually saves a round trip.
    const known = this.entries.latest(key);
    const wasStored = typeof known?.proof === 'string';
    const tags = known?.tags ?? noTags;
    let [stamp, versions] = await Promise.all([
      counters.read(this.#layout.ofKey(key, count)),
      counters.versionsOf(tags, count),
    ]);
    if (wasStored && stamp !== known!.stamp) this.entries.drop(known!.stamp);
    if (stamp === 0) return undefined;
    const entry = this.entries.use(stamp) ?? (await this.peers.fetch(stamp));
    if (entry?.key !== key || this.#core.clock.wallMs() >= entry.expiresAtMs) return undefined;
    if (!isSame(entry.tags, tags)) versions = await counters.versionsOf(entry.tags, count);
    const proof = typeof entry.proof === 'string' ? entry.proof : await entry.proof;
    return proof === `${counters.era} ${versions}` ? entry : undefined;
  }

  /** @returns the value's stamp, or 0 if it cannot be cached */
  #keep({ key, tags, expiresAtMs }: Described, value: Uint8Array, proof: Entry['proof']): number {
    if (expiresAtMs <= this.#core.clock.wallMs()) return 0;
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
    const stamp = this.peers.newStamp();
    this.entries.add({
      stamp,
      key: ownText(key),
      tags: tags.map(ownText),
      expiresAtMs,
      value,
      proof,
    });
    return stamp;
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

function isSame(some: readonly string[], others: readonly string[]): boolean {
  return some.length === others.length && some.every((each, at) => each === others[at]);
}
