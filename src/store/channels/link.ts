/**
 * A store's session with the channel hub, for all its channels. Subscriptions and messages leave in one
 * order. Requests are repeated only within their session, which outlasts a planned change of leader. If it
 * has ended, messages that may have arrived become gaps.
 */

import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { ChurnMap } from '../../base/churn-map.ts';
import { QuorateError } from '../../base/errors.ts';
import { EntryQueue } from '../../kv/channels/entry-queue.ts';
import {
  anyChannel,
  type Entry,
  entryKinds,
  isOfCache,
  marker,
  messageBytesMax,
  subscriptionsMax,
} from '../../kv/channels/protocol.ts';
import { Lane } from '../../ports/scheduler.ts';
import { after, endOfTurn } from '../../ports/sleep.ts';
import { messageKinds } from '../../primitives/native/protocol.ts';
import { aborted, storeClosed, timedOut } from '../backends/calls/deadline.ts';
import { hasCode, isTransient, mayBeApplied, withOutcome } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions } from '../runtime/options.ts';
import { perStore } from '../runtime/per-store.ts';
import { callHub } from './hub-calls.ts';
import type { Subscriber } from './subscriber.ts';

interface Session {
  readonly id: string;
  readonly ended: CancelController;
  /** The subscribers, by id, and the channels that the hub has or may have in this session. */
  readonly subscribers: Set<number>;
  readonly channels: Set<string>;
  sequence: number;
  pages: number;
  isPolling: boolean;
}

/** Under load, requests are this far apart, because a request costs far more than a message. */
const lingerMs = 8;
/** A packet with fewer entries shows no load, and one with more bytes or entries gains nothing from waiting. */
const lingering = { entriesMin: 2, entriesMax: 200, bytesMax: 64 * 1024 };
/** After polls have failed for this long, a gap is more useful than the messages that wait. */
const repollMsMax = 5_000;
export const linkOf = perStore((core) => new Link(core));

export class Link {
  readonly dropped = { publisher: 0, leader: 0, subscriber: 0 };
  readonly deliveries: Lane;
  readonly #client: RetryingClient;
  readonly #queue = new EntryQueue();
  /** The messages whose `publish()` has not settled, by id. */
  readonly #pending = new ChurnMap<number, (error?: unknown) => void>();
  readonly #subscribers = new Map<number, { subscriber: Subscriber; request: Entry }>();
  readonly #byChannel = new Map<string, Set<Subscriber>>();
  #session: Session | undefined;
  #turn: Promise<void> | undefined;
  #isSending = false;
  /** Ends the pause after a refusal, so that a new call gets its own result promptly. */
  #published: CancelController | undefined;
  #lastId = 0;
  #lastFailure: unknown;
  #onSettled: (() => void) | undefined;

  constructor({ client, clock, tasks, phase }: Core) {
    this.#client = client;
    this.deliveries = new Lane(clock);
    phase.signal('ending').subscribe(() => {
      if (this.#pending.size > 0)
        void tasks.run(() => new Promise<void>((resolve) => (this.#onSettled = resolve)), true);
    });
    client.closed.subscribe(() => {
      this.#rejectAll(storeClosed());
      this.#session?.ended.fire(undefined);
    });
  }

  publish(channel: string, body: Uint8Array, options: CallOptions): Promise<void> {
    const client = this.#client;
    const { signal } = options;
    const timeoutMs = options.timeoutMs ?? client.timeoutMs;
    if (client.closed.aborted) throw storeClosed();
    if (signal?.aborted) throw aborted(signal.reason);
    if (body.length > messageBytesMax) {
      const text = `a channel message has ${body.length} bytes, but the limit is ${messageBytesMax}: send a reference to the data instead`;
      throw new QuorateError('request-too-large', text);
    }
    const entry = { kind: entryKinds.message, channel, id: ++this.#lastId, body };
    void this.#keepSending();
    this.#published?.fire(undefined);
    if (!this.#queue.fits(entry)) {
      this.dropped.publisher++;
      this.#queue.pushGap(channel);
      // Resolving at once would let a publishing loop starve the event loop, and with it the queue.
      return this.#nextTurn();
    }
    this.#queue.push(entry);
    return new Promise((resolve, reject) => {
      const settle = (error?: unknown): void => {
        cancel();
        unlisten?.();
        this.#pending.take(entry.id);
        if (this.#pending.size === 0) this.#onSettled?.();
        if (error === undefined) return resolve();
        const wasQueued = this.#queue.withdraw(entry);
        if (wasQueued) this.dropped.publisher++;
        reject(withOutcome(error, !wasQueued && !hasCode(error, 'access-denied')));
      };
      const cancel = after(client.clock, timeoutMs, () =>
        settle(client.explain(timedOut(timeoutMs), this.#lastFailure)),
      );
      const unlisten = signal && whenFired([signal], (reason) => settle(aborted(reason)));
      this.#pending.set(entry.id, settle);
    });
  }

  subscribe(subscriber: Subscriber): void {
    if (this.#subscribers.size >= subscriptionsMax) {
      const text = `this store already has ${subscriptionsMax} channel subscriptions: end those that are unused`;
      return subscriber.end(new QuorateError('over-quota', text));
    }
    const { channel } = subscriber;
    const request = marker(entryKinds.subscribe, channel, ++this.#lastId);
    const peers = this.#byChannel.get(channel) ?? new Set();
    this.#byChannel.set(channel, peers.add(subscriber));
    this.#subscribers.set(request.id, { subscriber, request });
    this.#queue.push(request);
    void this.#keepSending();
    subscriber.ended.subscribe(() => {
      this.#subscribers.delete(request.id);
      this.#session?.subscribers.delete(request.id);
      this.#queue.delete(request);
      peers.delete(subscriber);
      if (peers.size > 0) return;
      this.#byChannel.delete(channel);
      if (!this.#session?.channels.delete(channel)) return;
      this.#queue.push(marker(entryKinds.unsubscribe, channel));
      void this.#keepSending();
    });
  }

  #nextTurn(): Promise<void> {
    this.#turn ??= endOfTurn(this.#client.clock).then(() => (this.#turn = undefined));
    return this.#turn;
  }

  #rejectAll(error: unknown): void {
    for (const settle of this.#pending.values()) settle(error);
  }

  async #keepSending(): Promise<void> {
    if (this.#isSending) return;
    this.#isSending = true;
    const client = this.#client;
    await this.#nextTurn();
    for (let failures = 0; !this.#queue.isEmpty && !client.closed.aborted;) {
      try {
        this.#session ??= await this.#open();
        await this.#sendBatch(this.#session);
        failures = 0;
      } catch (error) {
        if (!isTransient(error)) this.#refused(error);
        // Gaps alone can wait for the next call.
        if (!isTransient(error) && this.#subscribers.size === 0) break;
        await this.#backOff(error, ++failures);
      }
    }
    this.#isSending = false;
  }

  async #open(): Promise<Session> {
    const response = await callHub(this.#client, { type: messageKinds.channelSend });
    return {
      id: response!.session,
      ended: new CancelController(),
      subscribers: new Set(),
      channels: new Set(),
      sequence: 0,
      pages: 0,
      isPolling: false,
    };
  }

  /** Subscriptions outlast what an operator can fix. */
  #refused(error: unknown): void {
    this.#rejectAll(error);
    for (const { subscriber } of this.#subscribers.values()) {
      if (hasCode(error, 'native-store-required')) subscriber.end(error);
      else subscriber.delay(error);
    }
  }

  async #sendBatch(session: Session): Promise<void> {
    const startMs = this.#client.clock.monotonicMs();
    const entries = this.#queue.take();
    for (const { kind, channel } of entries)
      if (kind === entryKinds.subscribe) session.channels.add(channel);
    const type = messageKinds.channelSend;
    const packet = { type, session: session.id, count: ++session.sequence, entries };
    let isUncertain = false;
    let refusal: unknown;
    for (let failures = 1; !session.ended.aborted && refusal === undefined; failures++) {
      try {
        const response = await callHub(this.#client, packet);
        if (response === undefined) break;
        this.#accepted(session, entries, response.entries);
        return await this.#linger(entries, startMs);
      } catch (error) {
        isUncertain ||= mayBeApplied(error);
        if (!isTransient(error)) refusal = error;
        else await this.#backOff(error, failures);
        // A message whose call has failed meanwhile must not arrive after a long outage.
        if (entries.some((each) => this.#isAbandoned(each))) break;
      }
    }
    this.#queue.prepend(entries.flatMap((entry) => this.#again(entry, isUncertain, refusal)));
    this.#end(session);
    if (refusal !== undefined) throw refusal;
  }

  #isAbandoned({ kind, id }: Entry): boolean {
    return kind === entryKinds.message && this.#pending.get(id) === undefined;
  }

  /** What the next session sends in place of an entry. */
  #again(entry: Entry, isUncertain: boolean, refusal: unknown): Entry[] {
    const { kind, id, channel } = entry;
    if (kind === entryKinds.subscribe) {
      if (isUncertain) this.#subscribers.get(id)?.subscriber.interrupt();
      return this.#subscribers.has(id) ? [entry] : [];
    }
    if (kind !== entryKinds.message || !(isUncertain || this.#isAbandoned(entry))) return [entry];
    this.dropped.publisher++;
    this.#pending.get(id)?.(refusal);
    return [marker(entryKinds.gap, channel)];
  }

  #accepted(session: Session, entries: readonly Entry[], denied: readonly Entry[]): void {
    this.#lastFailure = undefined;
    for (const { id: at } of denied) {
      const { id, channel } = entries[at]!;
      const text = `permission denied for the channel ${JSON.stringify(nameOfWire(channel))}: grant this user its prefix under quorate/channel/`;
      const error = new QuorateError('access-denied', text);
      this.#pending.get(id)?.(error);
      this.#subscribers.get(id)?.subscriber.end(error);
    }
    for (const { kind, id } of entries) {
      if (kind === entryKinds.message) this.#pending.get(id)?.();
      else if (this.#subscribers.has(id)) session.subscribers.add(id);
    }
    if (session.ended.aborted) this.#end(session);
    else if (!session.isPolling && session.subscribers.size > 0) void this.#keepPolling(session);
  }

  /** Moves the session's subscribers to the next one. */
  #end(session: Session): void {
    session.ended.fire(undefined);
    if (this.#session === session) this.#session = undefined;
    const moved = [...session.subscribers].flatMap((id) => this.#subscribers.get(id) ?? []);
    session.subscribers.clear();
    for (const { subscriber } of moved) subscriber.interrupt();
    this.#queue.prepend(moved.map(({ request }) => request));
    void this.#keepSending();
  }

  async #keepPolling(session: Session): Promise<void> {
    const client = this.#client;
    const { id, ended } = session;
    session.isPolling = true;
    let outage: { readonly sinceMs: number; failures: number } | undefined;
    while (session.subscribers.size > 0 && !ended.aborted) {
      const startMs = client.clock.monotonicMs();
      const waitMs = client.backend.pollMs;
      try {
        const packet = {
          type: messageKinds.channelPoll,
          session: id,
          count: session.pages,
          waitMs,
        };
        const page = await callHub(client, packet, ended);
        if (page === undefined || ended.aborted) return this.#end(session);
        outage = undefined;
        if (page.entries.length > 0) session.pages++;
        this.dropped.leader += page.count;
        for (const entry of page.entries) this.#receive(entry);
        await this.#linger(page.entries, startMs);
      } catch (error) {
        outage ??= { sinceMs: client.clock.monotonicMs(), failures: 0 };
        if (!ended.aborted) await this.#backOff(error, ++outage.failures);
        // The hub repeats a page whose response was lost.
        const mayRepeat =
          isTransient(error) && client.clock.monotonicMs() - outage.sinceMs < repollMsMax;
        if (!mayRepeat || ended.aborted) this.#end(session);
      }
    }
    session.isPolling = false;
  }

  #receive(entry: Entry): void {
    const { kind, channel, id } = entry;
    if (kind === entryKinds.subscribe) this.#subscribers.get(id)?.subscriber.start();
    else if (channel === anyChannel)
      for (const { subscriber } of this.#subscribers.values()) subscriber.pushGap();
    else
      for (const subscriber of this.#byChannel.get(channel) ?? []) {
        if (kind === entryKinds.gap) subscriber.pushGap();
        else this.dropped.subscriber += subscriber.push(entry);
      }
  }

  #linger(entries: readonly Entry[], startMs: number): Promise<void> | undefined {
    const { clock, backend } = this.#client;
    const { entriesMin, entriesMax, bytesMax } = lingering;
    const leftMs = startMs + lingerMs - clock.monotonicMs();
    if (leftMs < 1 || backend.hasManualClock) return undefined;
    if (entries.length < entriesMin || entries.length > entriesMax) return undefined;
    // A fetch takes four hops, and a get waits for it.
    if (entries.some(isOfCache)) return undefined;
    const bytes = entries.reduce((sum, { body }) => sum + body.length, 0);
    return bytes > bytesMax ? undefined : this.#client.rest(leftMs);
  }

  async #backOff(error: unknown, failures: number): Promise<void> {
    const client = this.#client;
    if (client.closed.aborted) return;
    this.#lastFailure = error;
    client.report(
      { action: 'exchange channel messages' },
      error,
      failures < 5 && isTransient(error),
    );
    if (isTransient(error)) return client.rest(client.backoffMs(Math.min(failures, 5)));
    this.#published = new CancelController();
    await client.rest(client.backoffMs(failures), this.#published);
    await this.#nextTurn();
  }
}
