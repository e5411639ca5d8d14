/**
 * Moves values between processes, which affects only the hit rate: a write id never changes its meaning.
 * Each process answers for the write ids of its own writers, and of those that it inherits from a closing one.
 *
 * Fetches that begin together travel in one `ask-many`, and small values return in one `values`. Release 0.9
 * sends its first fetches as single `ask`s.
 */
import { CancelController } from '../../base/cancel-signal.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { after } from '../../ports/sleep.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Core } from '../runtime/core.ts';
import { type Entries, type Entry, proofOf, sizeOf } from './entries.ts';
import { serialsPerWriter, writerOf } from './layout.ts';
import { everyone, Mailbox, type Message, waitForPeer } from './mailbox.ts';
import { partSize, partsOf } from './parts.ts';
import { Roster } from './roster.ts';

export const valueBytesMax = 8 * 2 ** 20;
/** Bounds a message: a part of a large value, or small values by `sizeOf()`. */
const partBytes = 2 ** 17;
/** Other channels' messages queue behind at most this much, and one value. */
const unsentBytesMax = 2 ** 19;
const routesMax = 10_000;
const assemblyMsMax = 10_000;
const confirmationMs = 500;
const handOverRoundsMax = 5;

/** How to reach a writer. A `silent` one has let a fetch time out, so nobody waits until it answers a probe. */
type Route = { readonly process: string } | 'silent' | 'probing';

interface Fetch {
  readonly writeId: number;
  readonly to: string;
  readonly entry: PromiseWithResolvers<Entry | undefined>;
}

/** An entry whose `set()` has succeeded. */
type Proven = Entry & { readonly proof: string };

interface Assembly {
  readonly entry: Entry;
  readonly isInherited: boolean;
  filled: number;
  readonly cancel: Cancel;
}

export class Peers {
  fetches = 0;
  readonly mailbox: Mailbox;
  readonly #core: Core;
  readonly #entries: Entries;
  readonly #waitMs: number;
  readonly #roster: Roster;
  readonly #ownWriters = new Set<number>();
  readonly #routes = new Map<number, Route>();
  readonly #fetches = new Map<number, Fetch>();
  /** The fetches that leave in the next microtask, by writer. */
  readonly #unsent = new Map<number, Fetch[]>();
  /** The value that each process is in the middle of sending. */
  readonly #assemblies = new Map<string, Assembly>();
  #lastWriteId = serialsPerWriter - 1;
  /** Resolves when the values so far have been passed to the link. */
  #turn: Promise<unknown> = Promise.resolve();
  #unsentBytes = 0;
  #onInherited: ((writeId: number) => void) | undefined;

  constructor(core: Core, channel: ByteString, entries: Entries, waitMs: number) {
    this.#core = core;
    this.#entries = entries;
    this.#waitMs = waitMs;
    this.mailbox = new Mailbox(core, channel, (message, bytes) => this.#receive(message, bytes));
    this.#roster = new Roster(core, this.mailbox);
  }

  async open(): Promise<void> {
    await this.mailbox.open();
    this.#roster.announce(everyone);
  }

  newWriteId(): number {
    if (++this.#lastWriteId % serialsPerWriter === 0) {
      const { random } = this.#core.client.backend;
      const writer = 1 + random.below(2 ** 31 - 1);
      this.#lastWriteId = writer * serialsPerWriter + random.below(serialsPerWriter / 2);
      this.#ownWriters.add(writer);
    }
    return this.#lastWriteId;
  }

  fetch(writeId: number): Promise<Entry | undefined> | undefined {
    const writer = writerOf(writeId);
    const route = this.#routes.get(writer);
    if (route === 'probing' || (route === undefined && this.#ownWriters.has(writer)))
      return undefined;
    if (route !== 'silent') return this.#ask(writeId, route?.process ?? everyone);
    this.#routes.set(writer, 'probing');
    void this.#ask(writeId, everyone);
    return undefined;
  }

  /**
   * Gives the values that this process answers for to the newest other one, the most recently used first.
   * A closing process often moves the leader, which can lose messages, so it repeats what is not confirmed.
   */
  async handOver(): Promise<void> {
    const writeIds = this.#entries
      .writeIds()
      .filter((each) => this.#ownWriters.has(writerOf(each)));
    const unconfirmed = new Set(writeIds);
    const confirmed = new CancelController();
    const confirm = (writeId: number): void => {
      if (unconfirmed.delete(writeId) && unconfirmed.size === 0) confirmed.fire(undefined);
    };
    this.#onInherited = confirm;
    for (let rounds = 0; rounds < handOverRoundsMax && unconfirmed.size > 0; rounds++) {
      const heir = await this.#roster.findHeir();
      if (heir === undefined) break;
      for (const writeId of unconfirmed) {
        const entry = await this.#liveEntry(this.#entries.peek(writeId));
        if (entry === undefined) confirm(writeId);
        else if (!(await this.#give(heir, 'inheritance', entry))) break;
      }
      await waitForPeer(this.#core, confirmationMs, confirmed);
    }
    if (!this.#roster.isAlone) await this.mailbox.send(everyone, { type: 'bye' });
  }

  #ask(writeId: number, to: string): Promise<Entry | undefined> {
    const known = this.#fetches.get(writeId);
    if (known !== undefined) return known.entry.promise;
    const fetch = { writeId, to, entry: Promise.withResolvers<Entry | undefined>() };
    const writer = writerOf(writeId);
    this.#fetches.set(writeId, fetch);
    this.fetches++;
    if (this.#unsent.getOrInsert(writer, []).push(fetch) === 1)
      void Promise.resolve().then(() => this.#request(writer, to));
    return fetch.entry.promise;
  }

  async #request(writer: number, to: string): Promise<void> {
    const fetches = this.#unsent.get(writer)!;
    this.#unsent.delete(writer);
    const route = this.#routes.get(writer);
    const all = fetches.map(({ writeId }) => writeId);
    for (const writeIds of partsOf(all, partSize))
      void this.mailbox.send(to, { type: 'ask-many', stamps: writeIds });
    const ended = new CancelController();
    void Promise.all(fetches.map(({ entry }) => entry.promise)).then(() => ended.fire(undefined));
    await waitForPeer(this.#core, this.#waitMs, ended);
    const unanswered = fetches.filter((fetch) => this.#fetches.get(fetch.writeId) === fetch);
    if (unanswered.length === 0) return;
    // Each answer renews the route. A writer that has answered others meanwhile is only busy.
    const latest = this.#routes.get(writer);
    if (typeof latest !== 'object' || latest === route) this.#setRoute(writer, 'silent');
    for (const { writeId } of unanswered) this.#endFetch(writeId, undefined);
  }

  #endFetch(writeId: number, entry: Entry | undefined): void {
    this.#fetches.get(writeId)?.entry.resolve(entry);
    this.#fetches.delete(writeId);
  }

  #setRoute(writer: number, route: Route): void {
    if (this.#routes.size >= routesMax) this.#routes.clear();
    this.#routes.set(writer, route);
  }

  #receive(message: Message, bytes: Uint8Array): void {
    const { from } = message;
    this.#roster.heard(message);
    switch (message.type) {
      case 'ask':
        return this.#answer(from, [message.stamp]);
      case 'ask-many':
        return this.#answer(from, message.stamps);
      case 'values':
        return this.#addValues(message, bytes);
      case 'inheritance':
        this.#ownWriters.add(writerOf(message.stamp));
        return this.#beginValue(message, bytes);
      case 'value':
        return this.#beginValue(message, bytes);
      case 'inherited':
        return this.#onInherited?.(message.stamp);
      case 'part':
        return this.#addPart(from, message.stamp, message.at, bytes);
      case 'bye':
        return this.#forget(from);
    }
  }

  #answered(process: string, writeId: number, entry: Entry | undefined): void {
    this.#setRoute(writerOf(writeId), { process });
    if (entry !== undefined) this.#entries.add(entry);
    this.#endFetch(writeId, entry);
  }

  #addValues({ from, found, missing }: Extract<Message, { type: 'values' }>, bytes: Uint8Array) {
    for (const writeId of missing) this.#answered(from, writeId, undefined);
    let at = 0;
    for (const [writeId, key, tags, expiresAtMs, proof, length] of found) {
      if (at + length > bytes.length) return;
      // A copy, because a view would keep the whole message in memory.
      const value = new Uint8Array(bytes.subarray(at, at + length));
      at += length;
      this.#answered(from, writeId, { writeId, key, tags, expiresAtMs, value, proof });
    }
  }

  #forget(process: string): void {
    for (const [writer, route] of this.#routes)
      if (typeof route === 'object' && route.process === process) this.#routes.delete(writer);
    for (const [writeId, { to }] of this.#fetches)
      if (to === process) void this.mailbox.send(everyone, { type: 'ask', stamp: writeId });
  }

  #beginValue(message: Extract<Message, { key: string }>, bytes: Uint8Array): void {
    const { from, stamp: writeId, key, tags, expiresAtMs, proof, length } = message;
    this.#endAssembly(from);
    if (length > valueBytesMax) return;
    const entry = { writeId, key, tags, expiresAtMs, value: new Uint8Array(length), proof };
    const cancel = after(this.#core.clock, bytes.length < length ? assemblyMsMax : Infinity, () =>
      this.#endAssembly(from),
    );
    const isInherited = message.type === 'inheritance';
    this.#assemblies.set(from, { entry, isInherited, filled: 0, cancel });
    this.#addPart(from, writeId, 0, bytes);
  }

  #addPart(from: string, writeId: number, at: number, bytes: Uint8Array): void {
    const assembly = this.#assemblies.get(from);
    if (assembly?.entry.writeId !== writeId || assembly.filled !== at) return;
    const { entry } = assembly;
    if (at + bytes.length > entry.value.length) return;
    entry.value.set(bytes, at);
    assembly.filled += bytes.length;
    if (assembly.filled < entry.value.length) return;
    this.#endAssembly(from);
    this.#answered(from, writeId, entry);
    if (assembly.isInherited) void this.mailbox.send(from, { type: 'inherited', stamp: writeId });
  }

  #endAssembly(process: string): void {
    this.#assemblies.get(process)?.cancel();
    this.#assemblies.delete(process);
  }

  /** The entry, once its `set()` has succeeded, unless it has expired. */
  async #liveEntry(entry: Entry | undefined): Promise<Proven | undefined> {
    const proof = entry && (await proofOf(entry));
    const isLive = proof !== undefined && this.#core.clock.wallMs() < entry!.expiresAtMs;
    return isLive ? { ...entry!, proof } : undefined;
  }

  /** Answers take turns. A value whose `set()` is pending gets a later one, so that it holds up no other. */
  #answer(to: string, writeIds: readonly number[]): void {
    const lateMs = this.#core.clock.monotonicMs() + this.#waitMs;
    const own = writeIds.filter((writeId) => this.#ownWriters.has(writerOf(writeId)));
    const byPendingSet = Map.groupBy(own, (writeId) => {
      const proof = this.#entries.use(writeId)?.proof;
      return typeof proof === 'string' ? undefined : proof;
    });
    for (const [pending, group] of byPendingSet)
      void Promise.resolve(pending).then(() => {
        this.#turn = this.#turn.then(() => this.#reply(to, group, lateMs));
      });
  }

  /** A value whose caller has stopped waiting meanwhile is not worth its bytes. */
  async #reply(to: string, writeIds: readonly number[], lateMs: number): Promise<void> {
    const found: Proven[] = [];
    const missing: number[] = [];
    let foundBytes = 0;
    const flush = async (): Promise<void> => {
      if (found.length + missing.length > 0)
        await this.#giveMany(to, found.splice(0), missing.splice(0), foundBytes);
      foundBytes = 0;
    };
    for (const writeId of writeIds) {
      const isLate = this.#core.clock.monotonicMs() > lateMs;
      const entry = isLate ? undefined : await this.#liveEntry(this.#entries.peek(writeId));
      if (entry === undefined) {
        missing.push(writeId);
        continue;
      }
      const size = sizeOf(entry);
      if (foundBytes + size > partBytes) await flush();
      if (size <= partBytes) {
        found.push(entry);
        foundBytes += size;
      } else await this.#give(to, 'value', entry);
    }
    await flush();
  }

  #giveMany(to: string, entries: readonly Proven[], missing: readonly number[], size: number) {
    const found = entries.map(
      ({ writeId, key, tags, expiresAtMs, proof, value }) =>
        [writeId, key, tags, expiresAtMs, proof, value.length] as const,
    );
    const bytes = joinBytes(entries.map(({ value }) => value));
    return this.#pace(this.mailbox.send(to, { type: 'values', found, missing }, bytes), size);
  }

  #give(to: string, type: 'value' | 'inheritance', entry: Proven): Promise<boolean> {
    const { writeId, key, tags, expiresAtMs, proof, value } = entry;
    const head = { type, stamp: writeId, key, tags, expiresAtMs, proof, length: value.length };
    const part = (at: number): Uint8Array => value.subarray(at, at + partBytes);
    let sent = this.mailbox.send(to, head, part(0));
    for (let at = partBytes; at < value.length; at += partBytes)
      sent = this.mailbox.send(to, { type: 'part', stamp: writeId, at }, part(at));
    return this.#pace(sent, sizeOf(entry));
  }

  /** Resolves when the next value may follow, to false if the link is failing. */
  async #pace(sent: Promise<boolean>, size: number): Promise<boolean> {
    this.#unsentBytes += size;
    void sent.then(() => (this.#unsentBytes -= size));
    return this.#unsentBytes <= unsentBytesMax || sent;
  }
}
