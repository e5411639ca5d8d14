/**
 * The Serf layer on top of memberlist. It routes user messages, push/pull user state and SWIM's
 * membership changes to Serf's components.
 */
import type { Patterns } from '../ports/patterns.ts';
import type { Address, LamportTimes } from './api.ts';
import type { BroadcastQueue } from './broadcast-queue.ts';
import type { Context } from './context.ts';
import { Coordinates } from './coordinate.ts';
import type { Disseminator } from './disseminator.ts';
import type { Purpose } from './exchanges.ts';
import { InternalQueries } from './internal-queries.ts';
import { LamportClock } from './lamport-clock.ts';
import type { MemberRecord, MemberTable } from './member-table.ts';
import type { Membership } from './membership.ts';
import { Queries } from './queries.ts';
import { SerfMembers } from './serf-members.ts';
import { UserEvents } from './user-events.ts';
import { decodeCoordinate, decodeSerfMessage, decodeSerfState } from './wire/decode-serf.ts';
import type { Keyring } from './wire/keyring.ts';
import { encodeUser } from './wire/messages.ts';
import {
  encodeCoordinate,
  encodeSerfState,
  type SerfMessage,
  type SerfState,
} from './wire/serf-messages.ts';
import { WireError } from './wire/wire-error.ts';

/** Our agents count incarnations from their start time in seconds, and Serf's from 1. */
const datedIncarnationMin = 1e9;

/** The broadcast queues, in priority order for filling a packet. */
export interface Queues {
  readonly members: BroadcastQueue;
  readonly intents: BroadcastQueue;
  readonly queries: BroadcastQueue;
  readonly events: BroadcastQueue;
}

export class SerfLayer {
  readonly members: SerfMembers;
  readonly events: UserEvents;
  readonly queries: Queries;
  readonly internal: InternalQueries;
  readonly coordinates: Coordinates;
  readonly #context: Context;
  readonly #queues: Queues;
  readonly #clock: LamportClock;
  readonly #self: string;
  readonly #ignoreOldEvents: boolean;
  readonly #table: MemberTable;
  readonly #firstIncarnation: number;
  /** The other members that a push/pull has listed. */
  readonly #met = new Set<string>();
  tags: ReadonlyMap<string, string>;
  /** The application state included in our push/pulls. */
  shared: Uint8Array | undefined;

  constructor(parts: {
    context: Context;
    table: MemberTable;
    queues: Queues;
    keyring: Keyring;
    patterns: Patterns;
    self: string;
    tags: ReadonlyMap<string, string>;
    times: LamportTimes | undefined;
    savesKeys: boolean;
    ignoreOldEvents: boolean;
    firstIncarnation: number;
    membership: () => Membership;
    disseminator: () => Disseminator;
    mustGo: (reason: string) => void;
  }) {
    const { context, table, queues, keyring, membership, times } = parts;
    this.#context = context;
    this.#queues = queues;
    this.#self = parts.self;
    this.#ignoreOldEvents = parts.ignoreOldEvents;
    this.#table = table;
    this.#firstIncarnation = parts.firstIncarnation;
    this.tags = parts.tags;
    this.coordinates = new Coordinates(context.random);
    this.#clock = new LamportClock(times?.member);
    this.members = new SerfMembers({
      context,
      clock: this.#clock,
      queue: queues.intents,
      self: parts.self,
      forgotten: (name) => {
        this.coordinates.forget(name);
        this.#met.delete(name);
      },
    });
    this.events = new UserEvents({ context, table, queue: queues.events, time: times?.event });
    this.queries = new Queries({
      context,
      table,
      queue: queues.queries,
      membership,
      time: times?.query ?? 1,
      host: {
        patterns: parts.patterns,
        tags: () => this.tags,
        internal: (query, answer) => this.internal.take(query, answer),
        sendUser: (to, payload) => parts.disseminator().send(to, encodeUser(payload)),
      },
    });
    this.internal = new InternalQueries({
      context,
      table,
      keyring,
      membership,
      savesKeys: parts.savesKeys,
      queries: this.queries,
      mustGo: parts.mustGo,
    });
  }

  get lamportTimes(): LamportTimes {
    const [event, query] = [this.events.clock.time, this.queries.clock.time];
    return { member: this.#clock.time, event, query };
  }

  /** Handles a memberlist user message. */
  userMessage(payload: Uint8Array, from: Address): void {
    let message: SerfMessage;
    try {
      message = decodeSerfMessage(payload);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#context.count(`serf-${error.reason}`);
      return;
    }
    switch (message.type) {
      case 'leave':
        if (this.members.leaveIntent(message)) this.#passOn(payload);
        break;
      case 'join':
        if (this.members.joinIntent(message.node, message.lamportTime)) this.#passOn(payload);
        break;
      case 'user-event':
        this.events.receive(message);
        break;
      case 'query':
        this.queries.receive(message, payload);
        break;
      case 'query-response':
        this.queries.responded(message);
        break;
      case 'relay':
        this.queries.relay(message);
        break;
      case 'direct':
        this.#context.emit({ type: 'direct', from, payload: message.payload.slice() });
        break;
    }
  }

  /** Returns the payload for our acks. */
  ackPayload(): Uint8Array | undefined {
    return this.#context.settings.coordinates ? encodeCoordinate(this.coordinates.own) : undefined;
  }

  /** Handles the round-trip time measured by a direct ack. */
  acked(record: MemberRecord, roundTripMs: number, payload: Uint8Array | undefined): void {
    if (!this.#context.settings.coordinates || payload === undefined) return;
    try {
      const coordinate = decodeCoordinate(payload);
      if (coordinate === undefined) return;
      if (this.coordinates.update(record.name, coordinate, roundTripMs)) return;
      this.#context.count('coordinate-rejected');
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#context.count(`coordinate-${error.reason}`);
    }
  }

  /** Returns Serf's part of our push/pull. */
  localState(): Uint8Array {
    return encodeSerfState({
      ...this.members.fillState(),
      lamportTime: this.#clock.time,
      eventTime: this.events.clock.time,
      events: this.events.fillState(),
      queryTime: this.queries.clock.time,
      shared: this.shared,
    });
  }

  /** Merges Serf's part of a peer's push/pull. */
  remoteState(bytes: Uint8Array, purpose: Purpose): void {
    try {
      const state = decodeSerfState(bytes);
      // The peer reports its next time, so the last time it has seen is one less.
      if (state.lamportTime > 0) this.#clock.witness(state.lamportTime - 1);
      if (state.eventTime > 0) this.events.clock.witness(state.eventTime - 1);
      if (state.queryTime > 0) this.queries.clock.witness(state.queryTime - 1);
      this.members.mergeState(state);
      this.#mergeEvents(state, purpose);
      if (state.shared !== undefined) this.#takeShared(state.shared, purpose.join);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#context.count(`serf-state-${error.reason}`);
      this.#context.log('error', `cannot read the state of a member: ${error.reason}`);
    }
  }

  #mergeEvents(state: SerfState, purpose: Purpose): void {
    const others = [...state.statusTimes.keys()].filter((name) => name !== this.#self);
    // Members that we never met, but that list us, knew an earlier process with our name.
    const isReturn =
      state.statusTimes.has(this.#self) && !others.some((name) => this.#met.has(name));
    // Later, that would also drop new events from members whose clocks are behind this peer's.
    if (purpose.ignoreOldEvents && this.#met.size === 0) this.events.ignoreBefore(state.eventTime);
    // The first contact with an older cluster may be through a member that we have already met.
    const meetsOlderMember = others.some(
      (name) => !this.#met.has(name) && this.#startedEarlier(name),
    );
    if (meetsOlderMember && (purpose.ignoreOldEvents ?? this.#ignoreOldEvents))
      this.events.mergeOnlyFrom(state.eventTime);
    if (purpose.ignoreOldEvents ?? (isReturn && this.#ignoreOldEvents))
      this.events.skip(state.events);
    else this.events.mergeState(state.events);
    for (const name of others) if (this.members.get(name) !== undefined) this.#met.add(name);
  }

  #startedEarlier(name: string): boolean {
    const incarnation = this.#table.get(name)?.incarnation ?? 0;
    return incarnation >= datedIncarnationMin && incarnation < this.#firstIncarnation;
  }

  #takeShared(shared: Uint8Array, join: boolean): void {
    if (shared.length > this.#context.settings.sharedStateBytesMax) {
      this.#context.count('shared-state-too-large');
      return;
    }
    this.#context.emit({ type: 'shared-state', payload: shared.slice(), join });
  }

  #passOn(payload: Uint8Array): void {
    this.#queues.intents.add({ bytes: encodeUser(payload) });
  }
}
