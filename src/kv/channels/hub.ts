/**
 * Passes channel messages between stores, in the leader's memory. Within a session, a batch is applied
 * once, and a page is repeated until it is acknowledged. Whatever cannot be accounted for ends the session, and its store then
 * subscribes again and reports a gap.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import { ownFields } from '../../base/prototypes.ts';
import { shortLived } from '../../base/short-lived.ts';
import type { Clock } from '../../ports/clock.ts';
import { type Random, randomId } from '../../ports/random.ts';
import { after } from '../../ports/sleep.ts';
import { toBytes } from '../../primitives/byte-string.ts';
import { messageKinds } from '../../primitives/native/protocol.ts';
import type { CallOptions } from '../api.ts';
import type { KvMachine } from '../machine.ts';
import { type Caller, Session } from './hub-session.ts';
import {
  anyChannel,
  decodeRequest,
  type Entry,
  encodePacket,
  entryKinds,
  inFlightBytesMax,
  isOfCache,
  marker,
  type Packet,
  queueBytesMax,
  sizeOf,
  statuses,
  subscriptionsMax,
} from './protocol.ts';

export interface HubHost {
  readonly machine: KvMachine;
  readonly clock: Clock;
  readonly random: Random;
  readonly waitMsMax: number;
}

const sessionsMax = 10_000;
const idleMsMax = 30_000;
const heldBytesMax = 128 * 2 ** 20;
/** A page that is not acknowledged by then has left the link, and waits for a stalled store. */
const inFlightMsMax = 1_000;

const unknownSession = (): Uint8Array => encodePacket({ type: statuses.unknownSession });

export class ChannelHub {
  readonly #host: HubHost;
  readonly #sessions = new Map<string, Session>();
  readonly #subscribers = new Map<string, Set<Session>>();
  /** Sessions with a poll and entries, in the order in which they are served. */
  readonly #due = new Set<Session>();
  #inFlightBytes = 0;
  #heldBytes = 0;

  constructor(host: HubHost) {
    this.#host = host;
  }

  async handle(request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const { caller, signal } = ownFields(options);
    const { machine, waitMsMax } = this.#host;
    machine.rules.checkUser(caller);
    const packet = decodeRequest(request);
    const session = packet.session === '' ? this.#open(caller) : this.#sessions.get(packet.session);
    if (session === undefined || session.user !== caller?.user) return unknownSession();
    session.caller = caller;
    const isPoll = packet.type === messageKinds.channelPoll;
    const waitMs = Math.min(packet.waitMs, waitMsMax);
    if (isPoll || session.respond === undefined) this.#expireLater(session, waitMs);
    const response = isPoll
      ? this.#poll(session, packet.count, waitMs, signal)
      : this.#send(session, packet);
    this.#serve();
    return response;
  }

  endAll(): void {
    for (const session of this.#sessions.values()) this.#end(session);
  }

  get isEmpty(): boolean {
    return this.#sessions.size === 0;
  }

  /** Gives up all sessions, for the next leader. Their stores poll again, and so find it. */
  release(): Session[] {
    const sessions = [...this.#sessions.values()];
    for (const session of sessions) this.#remove(session, encodePacket({}));
    return sessions;
  }

  /** Continues the previous leader's sessions. */
  adopt(sessions: Iterable<Session>): void {
    for (const session of sessions) {
      this.#sessions.set(session.id, session);
      this.#heldBytes += session.bytes;
      for (const channel of session.channels) this.#subscribe(session, channel);
      this.#expireLater(session, 0);
    }
  }

  #expireLater(session: Session, waitMs: number): void {
    session.cancelExpiry?.();
    session.cancelExpiry = after(this.#host.clock, waitMs + idleMsMax, () => this.#end(session));
  }

  #open(caller: Caller): Session {
    if (this.#sessions.size >= sessionsMax)
      throw new QuorateError('too-many-requests', `${sessionsMax} stores already use channels`);
    const session = new Session(randomId(this.#host.random), caller?.user);
    this.#sessions.set(session.id, session);
    return session;
  }

  #end(session: Session): void {
    this.#remove(session, unknownSession());
  }

  /** @param response for its waiting poll */
  #remove(session: Session, response: Uint8Array): void {
    if (!this.#sessions.delete(session.id)) return;
    for (const channel of session.channels) this.#stopSending(session, channel);
    this.#heldBytes -= session.bytes;
    session.cancelExpiry?.();
    session.acknowledge?.();
    session.respond?.(response);
  }

  #send(session: Session, { count, entries }: Packet): Uint8Array {
    if (count > session.sequence) {
      // Each of these visits every channel, and the last one covers the others.
      const lastGap = entries.findLast(({ channel }) => channel === anyChannel);
      session.denied = entries.flatMap((entry, at) => {
        const isCovered = entry.channel === anyChannel && entry !== lastGap;
        return isCovered || this.#apply(session, entry) ? [] : [at];
      });
      session.sequence = count;
      // Subscriptions cannot be dropped like messages.
      if (session.channels.size > subscriptionsMax || session.queue.bytes > 4 * queueBytesMax)
        this.#end(session);
    }
    const denied = session.denied.map((at) =>
      marker(entryKinds.denied, entries[at]?.channel ?? '', at),
    );
    return encodePacket({ session: session.id, entries: denied });
  }

  /** @returns false if the caller lacks access */
  #apply(from: Session, entry: Entry): boolean {
    const { kind, channel } = entry;
    if (kind === entryKinds.unsubscribe) {
      from.channels.delete(channel);
      this.#stopSending(from, channel);
    } else if (kind === entryKinds.subscribe) {
      if (!this.#may(from, 'read', channel)) return false;
      from.channels.add(channel);
      this.#subscribe(from, channel);
      this.#enqueue(from, entry);
    } else {
      const isAny = kind === entryKinds.gap && channel === anyChannel;
      for (const name of isAny ? this.#subscribers.keys() : [channel]) {
        if (this.#may(from, 'write', name))
          for (const to of this.#subscribers.get(name) ?? [])
            this.#enqueue(to, isAny ? marker(kind, name) : entry);
        else if (!isAny) return false;
      }
    }
    return true;
  }

  #subscribe(session: Session, channel: string): void {
    const sessions = this.#subscribers.get(channel) ?? new Set<Session>();
    this.#subscribers.set(channel, sessions.add(session));
  }

  #stopSending(session: Session, channel: string): void {
    const sessions = this.#subscribers.get(channel);
    if (sessions?.delete(session) && sessions.size === 0) this.#subscribers.delete(channel);
  }

  #enqueue(session: Session, entry: Entry): void {
    const { queue } = session;
    const before = queue.bytes;
    // Once the hub is full, a store still gets its equal share, so that stalled ones cannot starve it.
    const bytesMax = isOfCache(entry) ? heldBytesMax / 4 : heldBytesMax;
    const hasSpace =
      this.#heldBytes + sizeOf(entry) <= bytesMax || before < bytesMax / this.#sessions.size;
    const isDropped = entry.kind === entryKinds.message && !(hasSpace && queue.fits(entry));
    if (isDropped) session.dropped++;
    if (isDropped || entry.kind === entryKinds.gap) queue.pushGap(entry.channel);
    else queue.push(entry);
    this.#heldBytes += queue.bytes - before;
    if (session.respond !== undefined) this.#due.add(session);
  }

  #poll(session: Session, received: number, waitMs: number, signal: CallOptions['signal']) {
    const { lastPage } = session;
    if (lastPage !== undefined && received === session.pages - 1) return encodePacket(lastPage);
    if (received !== session.pages) {
      this.#end(session);
      return unknownSession();
    }
    const endWait = (): void => session.respond?.(encodePacket({}));
    endWait();
    session.acknowledge?.();
    this.#heldBytes -= session.lastPageBytes;
    session.lastPage = undefined;
    if (signal?.aborted) return encodePacket({});
    return new Promise<Uint8Array>((resolve) => {
      const cancel = after(this.#host.clock, waitMs, endWait);
      const unlisten = whenFired([signal], endWait);
      session.respond = shortLived((response) => {
        cancel();
        unlisten();
        session.respond = undefined;
        this.#due.delete(session);
        resolve(response);
      });
      if (!session.queue.isEmpty) this.#due.add(session);
    });
  }

  #serve(): void {
    for (const session of this.#due) {
      if (this.#inFlightBytes >= inFlightBytesMax) return;
      const before = session.bytes;
      const entries = session.queue.take();
      session.lastPage = { count: session.dropped, entries };
      this.#heldBytes += session.bytes - before;
      const bytes = session.lastPageBytes;
      if (!this.#mayStillRead(session, entries)) {
        this.#end(session);
        continue;
      }
      this.#inFlightBytes += bytes;
      const cancel = this.#host.clock.after(inFlightMsMax, () => {
        session.acknowledge!();
        this.#serve();
      });
      session.acknowledge = shortLived(() => {
        cancel();
        session.acknowledge = undefined;
        this.#inFlightBytes -= bytes;
      });
      session.pages++;
      session.respond!(encodePacket(session.lastPage));
      session.dropped = 0;
    }
  }

  #mayStillRead(session: Session, entries: readonly Entry[]): boolean {
    try {
      return entries.every(
        ({ kind, channel }) => kind !== entryKinds.message || this.#may(session, 'read', channel),
      );
    } catch (error) {
      // The token has become invalid. The store gets that error when it opens its next session.
      if (error instanceof QuorateError) return false;
      throw error;
    }
  }

  #may({ caller }: Session, access: 'read' | 'write', channel: string): boolean {
    const { rules } = this.#host.machine;
    if (!rules.enabled) return true;
    const name = `quorate/channel/${channel}`;
    try {
      rules.checkRange(caller, access, { key: toBytes(`${name}/`), rangeEnd: toBytes(`${name}0`) });
      return true;
    } catch (error) {
      if (hasCode(error, 'access-denied')) return false;
      throw error;
    }
  }
}
