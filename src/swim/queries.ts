/**
 * Serf queries: a request is gossiped to all members, which respond directly to the sender. A
 * Lamport time and random id identify it. Responses may also be relayed to tolerate packet loss,
 * and are deduplicated per member.
 *
 * Responses go only to member addresses, to prevent reflection through a spoofed query.
 */
import { QuorateError } from '../base/errors.ts';
import type { Patterns } from '../ports/patterns.ts';
import type { Address, QueryFilter, QueryKey } from './api.ts';
import type { BroadcastQueue } from './broadcast-queue.ts';
import type { Context } from './context.ts';
import { LamportClock } from './lamport-clock.ts';
import { type MemberTable, sameAddress } from './member-table.ts';
import type { Membership } from './membership.ts';
import { filtersOf, isMeant } from './query-filters.ts';
import { SeenRing } from './seen-ring.ts';
import type { Timer } from './timers.ts';
import { encodeUser } from './wire/messages.ts';
import {
  encodeQuery,
  encodeQueryResponse,
  encodeRelay,
  type QueryMessage,
  type QueryResponseMessage,
  queryFlags,
  type RelayMessage,
  responseFlags,
} from './wire/serf-messages.ts';

/** The most members that relay one response. More would not improve delivery. */
const relayFactorMax = 5;

/** An outgoing query. */
export interface OutgoingQuery {
  readonly name: string;
  readonly payload: Uint8Array;
  readonly filter?: QueryFilter;
  readonly acknowledge?: boolean;
  readonly relayFactor?: number;
  readonly timeoutMs?: number;
  readonly acked?: (from: string) => void;
  readonly answered?: (from: string, payload: Uint8Array) => void;
  readonly done: (acks: number, responses: number) => void;
}

interface PendingQuery {
  readonly query: OutgoingQuery;
  readonly acks: Set<string>;
  readonly responses: Set<string>;
  readonly timer: Timer;
}

/** An incoming query that awaits our response. */
interface Open {
  readonly key: QueryKey;
  readonly address: Address;
  readonly sourceNode: string;
  readonly relayFactor: number;
}

export interface QueriesHost {
  readonly patterns: Patterns;
  /** Returns this member's tags. */
  tags(): ReadonlyMap<string, string>;
  /** Handles an internal query. Returns false if the query is for the application. */
  internal(query: QueryMessage, answer: (payload: Uint8Array) => void): boolean;
  sendUser(to: Address, payload: Uint8Array): void;
}

const keyText = (key: QueryKey): string => `${key.lamportTime} ${key.id}`;

export class Queries {
  readonly clock: LamportClock;
  readonly #context: Context;
  readonly #queue: BroadcastQueue;
  readonly #table: MemberTable;
  readonly #membership: () => Membership;
  readonly #host: QueriesHost;
  readonly #seen = new SeenRing<number>((a, b) => a === b);
  readonly #pending = new Map<string, PendingQuery>();
  readonly #open = new Map<string, Open>();

  constructor(parts: {
    context: Context;
    queue: BroadcastQueue;
    table: MemberTable;
    membership: () => Membership;
    host: QueriesHost;
    time: number;
  }) {
    this.#context = parts.context;
    this.#queue = parts.queue;
    this.#table = parts.table;
    this.#membership = parts.membership;
    this.#host = parts.host;
    this.clock = new LamportClock(parts.time);
  }

  /** The default query timeout. */
  get timeoutMs(): number {
    const { gossipIntervalMs, queryTimeoutMult } = this.#context.settings;
    return gossipIntervalMs * queryTimeoutMult * Math.ceil(Math.log10(this.#table.living + 1));
  }

  /** Whether another outgoing query can start. */
  get hasCapacity(): boolean {
    return this.#pending.size < this.#context.settings.queriesMax;
  }

  /**
   * Queries all members, including this one.
   *
   * @throws QuorateError `gossip-too-large`, `gossip-overloaded`, `invalid-config`
   */
  start(question: OutgoingQuery): QueryKey {
    const { queryBytesMax, queriesMax } = this.#context.settings;
    for (const [tag, expression] of question.filter?.tags ?? []) {
      if (this.#host.patterns.compile(expression) !== undefined) continue;
      const text = `the filter for tag '${tag}' is not a valid regular expression: ${expression}`;
      throw new QuorateError('invalid-config', text);
    }
    const timeoutMs = question.timeoutMs ?? this.timeoutMs;
    const query: QueryMessage = {
      type: 'query',
      lamportTime: this.clock.time,
      id: this.#context.random.uint32(),
      address: this.#membership().self.address,
      sourceNode: this.#membership().self.name,
      filters: filtersOf(question.filter),
      flags: question.acknowledge ? queryFlags.acknowledge : 0,
      relayFactor: Math.min(relayFactorMax, question.relayFactor ?? 0),
      timeoutMs,
      name: question.name,
      payload: question.payload,
    };
    const bytes = encodeQuery(query);
    if (bytes.length > queryBytesMax) {
      throw new QuorateError(
        'gossip-too-large',
        `query '${question.name}' has ${bytes.length} bytes, and the limit is ${queryBytesMax}`,
        { details: { bytes: bytes.length, bytesMax: queryBytesMax } },
      );
    }
    if (!this.hasCapacity) {
      throw new QuorateError(
        'gossip-overloaded',
        `too many queries in flight (limit: ${queriesMax})`,
      );
    }
    const timer = this.#context.after(timeoutMs, () => this.cancel(query));
    this.#pending.set(keyText(query), {
      query: question,
      acks: new Set(),
      responses: new Set(),
      timer,
    });
    this.clock.tick();
    this.#take(query, bytes);
    return { lamportTime: query.lamportTime, id: query.id };
  }

  /** Ends an outgoing query if it is still running. */
  cancel(key: QueryKey): void {
    const pending = this.#pending.get(keyText(key));
    if (pending === undefined) return;
    this.#pending.delete(keyText(key));
    pending.timer.cancel();
    pending.query.done(pending.acks.size, pending.responses.size);
  }

  /** Ends all outgoing queries. */
  stop(): void {
    for (const { query, acks, responses, timer } of this.#pending.values()) {
      timer.cancel();
      query.done(acks.size, responses.size);
    }
    this.#pending.clear();
    this.#open.clear();
  }

  /** Handles a gossiped query. `bytes` is its encoded form. */
  receive(query: QueryMessage, bytes: Uint8Array): void {
    this.#take({ ...query, payload: query.payload.slice() }, bytes);
  }

  /** Handles an ack or a response to an outgoing query. */
  responded(response: QueryResponseMessage): void {
    const pending = this.#pending.get(keyText(response));
    if (pending === undefined) {
      this.#context.count('responses-late');
      return;
    }
    const isAck = (response.flags & responseFlags.acknowledge) !== 0;
    const heard = isAck ? pending.acks : pending.responses;
    // Relays deliver duplicates.
    if (heard.has(response.from)) return;
    if (heard.size >= this.#context.settings.membersMax) return;
    heard.add(response.from);
    if (isAck) pending.query.acked?.(response.from);
    else pending.query.answered?.(response.from, response.payload.slice());
  }

  /**
   * Responds to a query that was delivered to the application.
   *
   * @throws QuorateError `gossip-unknown` if no such query is pending; `gossip-too-large`
   */
  answer(key: QueryKey, payload: Uint8Array): void {
    const open = this.#open.get(keyText(key));
    if (open === undefined) {
      throw new QuorateError('gossip-unknown', 'the query was already answered or has expired');
    }
    this.#respond(open, payload);
    this.#open.delete(keyText(key));
  }

  /** Forwards a response, but only to a known member. */
  relay(message: RelayMessage): void {
    if (!this.#table.knowsAddress(message.address)) {
      this.#context.count('relay-to-unknown');
      return;
    }
    this.#host.sendUser(message.address, message.inner.slice());
  }

  #take(query: QueryMessage, bytes: Uint8Array): void {
    this.clock.witness(query.lamportTime);
    const novelty = this.#seen.add(query.lamportTime, this.clock.time, query.id);
    if (novelty === 'seen') return;
    if (novelty !== 'new') {
      this.#context.count(`queries-${novelty}`);
      return;
    }
    if ((query.flags & queryFlags.noBroadcast) === 0) {
      this.#queue.add({ bytes: encodeUser(bytes), group: query.name });
    }
    const self = { name: this.#membership().self.name, tags: this.#host.tags() };
    if (!isMeant(query.filters, self, this.#host.patterns)) return;
    if (!this.#table.knowsAddress(query.address)) {
      this.#context.count('query-from-unknown');
      return;
    }
    const open: Open = {
      key: { lamportTime: query.lamportTime, id: query.id },
      address: query.address,
      sourceNode: query.sourceNode,
      relayFactor: Math.min(relayFactorMax, query.relayFactor),
    };
    if ((query.flags & queryFlags.acknowledge) !== 0) {
      this.#send(open, responseFlags.acknowledge, new Uint8Array(0));
    }
    const internal = this.#host.internal(query, (payload) => {
      const { queryResponseBytesMax } = this.#context.settings;
      const bytes = this.#send(open, 0, payload, queryResponseBytesMax);
      if (bytes > queryResponseBytesMax) this.#context.count('answer-too-large');
    });
    if (internal) return;
    this.#hand(query, open);
  }

  #hand(query: QueryMessage, open: Open): void {
    if (this.#open.size >= this.#context.settings.queriesMax) {
      this.#context.count('queries-unanswered-full');
      return;
    }
    this.#open.set(keyText(open.key), open);
    const timer = this.#context.after(query.timeoutMs, () => this.#open.delete(keyText(open.key)));
    this.#context.emit({
      type: 'query',
      query: open.key,
      name: query.name,
      payload: query.payload,
      from: query.sourceNode,
      deadlineMs: timer.atMs,
    });
  }

  #respond(open: Open, payload: Uint8Array): void {
    const { queryResponseBytesMax } = this.#context.settings;
    const bytes = this.#send(open, 0, payload, queryResponseBytesMax);
    if (bytes > queryResponseBytesMax) {
      throw new QuorateError(
        'gossip-too-large',
        `the query response has ${bytes} bytes, and the limit is ${queryResponseBytesMax}`,
        { details: { bytes, bytesMax: queryResponseBytesMax } },
      );
    }
  }

  /** Sends an ack or a response unless it exceeds the size limit. Returns its size. */
  #send(
    open: Open,
    flags: number,
    payload: Uint8Array,
    bytesMax = Number.MAX_SAFE_INTEGER,
  ): number {
    const { self } = this.#membership();
    const response = { ...open.key, from: self.name, flags, payload };
    const bytes = encodeQueryResponse(response);
    if (bytes.length > bytesMax) return bytes.length;
    if (sameAddress(open.address, self.address)) {
      // We sent this query, so deliver the response locally.
      this.responded({ type: 'query-response', ...response });
      return bytes.length;
    }
    this.#host.sendUser(open.address, bytes);
    this.#sendThroughOthers(open, bytes);
    return bytes.length;
  }

  #sendThroughOthers(open: Open, inner: Uint8Array): void {
    if (open.relayFactor === 0) return;
    const relay = encodeRelay({ address: open.address, name: open.sourceNode, inner });
    if (relay.length > this.#context.settings.queryResponseBytesMax) {
      this.#context.count('relay-too-large');
      return;
    }
    const helpers = this.#table.pick(
      open.relayFactor,
      (record) =>
        record.state === 'alive' &&
        record !== this.#membership().self &&
        record.name !== open.sourceNode,
    );
    for (const helper of helpers) this.#host.sendUser(helper.address, relay);
  }
}
