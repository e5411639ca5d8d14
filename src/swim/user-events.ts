/**
 * User events, delivered once to each member and ordered only by Lamport time. With `coalesce`, a
 * burst of events with one name delivers only the newest.
 */

import { equalBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import type { BroadcastQueue } from './broadcast-queue.ts';
import type { Context } from './context.ts';
import { LamportClock } from './lamport-clock.ts';
import type { MemberTable } from './member-table.ts';
import { SeenRing } from './seen-ring.ts';
import type { Timer } from './timers.ts';
import { encodeUser } from './wire/messages.ts';
import { encodeUserEvent, type SerfState, type UserEventMessage } from './wire/serf-messages.ts';

/** The maximum number of names being coalesced. Beyond it, all are delivered early. */
const gatheredMax = 1_024;
/** How many events of a name a lone member keeps to gossip, in case it is about to join. */
const queuedAloneMax = 16;

const encoder = new TextEncoder();
type Event = Omit<UserEventMessage, 'type'>;

function sameEvent(a: Event, b: Event): boolean {
  return a.name === b.name && equalBytes(a.payload, b.payload);
}

export class UserEvents {
  readonly clock: LamportClock;
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #queue: BroadcastQueue;
  readonly #seen = new SeenRing<Event>(sameEvent);
  /** Events before this Lamport time are not taken from a push/pull. */
  #mergedTimeMin = 0;
  /** Events before this Lamport time are ignored. */
  #timeMin = 0;
  /** The newest events of each name, buffered for coalescing. */
  readonly #gathered = new Map<string, Event[]>();
  #gatherEnd: Timer | undefined;
  #quietEnd: Timer | undefined;

  /** @param parts.time The previous run's last Lamport time. Older events were already seen. */
  constructor(parts: {
    context: Context;
    table: MemberTable;
    queue: BroadcastQueue;
    time: number | undefined;
  }) {
    this.#context = parts.context;
    this.#table = parts.table;
    this.#queue = parts.queue;
    this.clock = new LamportClock(parts.time);
    this.#timeMin = parts.time ?? 0;
  }

  /**
   * Broadcasts an event to all members, including this one.
   *
   * @throws QuorateError `gossip-too-large`, or `gossip-overloaded` if so many events with this
   * name are queued that another would evict one.
   */
  broadcast(name: string, payload: Uint8Array, coalesce: boolean): void {
    const { userEventBytesMax, userEventsPerNameMax } = this.#context.settings;
    const bytes = encoder.encode(name).length + payload.length;
    if (bytes > userEventBytesMax) {
      throw new QuorateError(
        'gossip-too-large',
        `event '${name}' has ${bytes} bytes, and the limit is ${userEventBytesMax}`,
        { details: { bytes, bytesMax: userEventBytesMax } },
      );
    }
    const queued = this.#queue.lengthOfGroup(name);
    // Without another member, the queue never drains.
    const isAlone = this.#table.living <= 1;
    if (!isAlone && queued >= userEventsPerNameMax) {
      throw new QuorateError(
        'gossip-overloaded',
        `too many '${name}' events are waiting to be sent`,
      );
    }
    const lamportTime = this.clock.tick();
    this.#take(
      { lamportTime, name, payload: payload.slice(), coalesce },
      !isAlone || queued < queuedAloneMax,
    );
  }

  /** Handles a gossiped event. */
  receive(event: UserEventMessage): void {
    this.#take({ ...event, payload: event.payload.slice() }, true);
  }

  /** Ignores events before `time` from now on. */
  ignoreBefore(time: number): void {
    this.#timeMin = Math.max(this.#timeMin, time);
  }

  /** Like {@link ignoreBefore}, but events that are still being gossiped are delivered. */
  mergeOnlyFrom(time: number): void {
    this.#mergedTimeMin = Math.max(this.#mergedTimeMin, time);
  }

  /** Records these events as seen, so that they are never delivered. */
  skip(events: SerfState['events']): void {
    for (const event of events) {
      const copy = { ...event, payload: event.payload.slice(), coalesce: false };
      this.#seen.add(event.lamportTime, this.clock.time, copy);
    }
  }

  fillState(): SerfState['events'] {
    return [...this.#seen.all()].map(({ entry }) => entry);
  }

  mergeState(events: SerfState['events']): void {
    for (const event of events) {
      if (event.lamportTime < this.#mergedTimeMin) continue;
      this.#take({ ...event, payload: event.payload.slice(), coalesce: false }, false);
    }
  }

  #take(event: Event, gossip: boolean): void {
    this.clock.witness(event.lamportTime);
    if (event.lamportTime < this.#timeMin) return;
    const novelty = this.#seen.add(event.lamportTime, this.clock.time, event);
    if (novelty === 'seen') return;
    if (novelty !== 'new') {
      this.#context.count(`events-${novelty}`);
      return;
    }
    if (gossip) {
      this.#queue.add({ bytes: encodeUser(encodeUserEvent(event)), group: event.name });
    }
    if (event.coalesce && this.#context.settings.coalesceMs > 0) this.#gather(event);
    else this.#hand(event);
  }

  #gather(event: Event): void {
    const { coalesceMs, coalesceQuietMs } = this.#context.settings;
    const gathered = this.#gathered.get(event.name);
    const newest = gathered?.[0]?.lamportTime ?? -1;
    if (event.lamportTime > newest) this.#gathered.set(event.name, [event]);
    else if (event.lamportTime === newest) gathered!.push(event);
    else return;
    if (this.#gathered.size > gatheredMax) {
      this.#handGathered();
      return;
    }
    this.#gatherEnd ??= this.#context.after(coalesceMs, () => this.#handGathered());
    this.#quietEnd?.cancel();
    this.#quietEnd = this.#context.after(coalesceQuietMs, () => this.#handGathered());
  }

  #handGathered(): void {
    this.#gatherEnd?.cancel();
    this.#quietEnd?.cancel();
    this.#gatherEnd = undefined;
    this.#quietEnd = undefined;
    const gathered = [...this.#gathered.values()];
    this.#gathered.clear();
    for (const events of gathered) for (const event of events) this.#hand(event);
  }

  #hand(event: Event): void {
    this.#context.emit({ type: 'user-event', ...event });
  }
}
