/**
 * Handles application commands. An invalid command throws before any change, and an asynchronous
 * one ends with exactly one `done` effect.
 */
import { QuorateError } from '../base/errors.ts';
import type { Address, ExchangeFailure, GossipCommand, Outcome, QueryKey } from './api.ts';
import type { Context } from './context.ts';
import type { Departure } from './departure.ts';
import type { Disseminator } from './disseminator.ts';
import type { Exchanges } from './exchanges.ts';
import { internalPrefix } from './internal-queries.ts';
import type { MemberTable } from './member-table.ts';
import type { Membership } from './membership.ts';
import type { SerfLayer } from './serf-layer.ts';
import { encodeUser } from './wire/messages.ts';
import { encodeDirect, encodeTags } from './wire/serf-messages.ts';

/** The protocol's fixed limit on a member's metadata. */
const tagsBytesMax = 512;
/** Bytes reserved for framing, label and encryption around the largest message in a packet. */
const packetFrameBytes = 64;

export class Commands {
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #membership: Membership;
  readonly #disseminator: Disseminator;
  readonly #exchanges: Exchanges;
  readonly #serf: SerfLayer;
  readonly #departure: Departure;
  /** Outgoing queries in flight, by the driver's request id. */
  readonly #pending = new Map<number, QueryKey>();

  constructor(parts: {
    context: Context;
    table: MemberTable;
    membership: Membership;
    disseminator: Disseminator;
    exchanges: Exchanges;
    serf: SerfLayer;
    departure: Departure;
  }) {
    this.#context = parts.context;
    this.#table = parts.table;
    this.#membership = parts.membership;
    this.#disseminator = parts.disseminator;
    this.#exchanges = parts.exchanges;
    this.#serf = parts.serf;
    this.#departure = parts.departure;
  }

  /**
   * @throws QuorateError as documented in {@link file://./api.ts api}, before any state changes.
   */
  run(input: GossipCommand): void {
    if (this.#departure.state !== 'running') throw stopped();
    const { settings } = this.#context;
    switch (input.type) {
      case 'join':
        this.#join(input);
        return;
      case 'leave':
        this.#departure.leave((clean) => this.#done(input.request, { type: 'leave', clean }));
        return;
      case 'force-leave':
        this.#departure.forceLeave(input.name, input.prune ?? false, (clean) =>
          this.#done(input.request, { type: 'force-leave', clean }),
        );
        return;
      case 'set-tags': {
        const meta = encodedTags(input.tags);
        this.#serf.tags = new Map(input.tags);
        this.#membership.updateMeta(meta);
        return;
      }
      case 'user-event':
        this.#serf.events.broadcast(input.name, input.payload, input.coalesce ?? false);
        return;
      case 'query':
        this.#ask(input);
        return;
      case 'query-cancel':
        this.#cancel(input.request);
        return;
      case 'respond':
        this.#serf.queries.answer(input.query, input.payload);
        return;
      case 'keys':
        this.#serf.internal.queryKeys(input.operation, input.relayFactor ?? 0, (outcome) =>
          this.#done(input.request, outcome),
        );
        return;
      case 'send-direct': {
        const record = this.#table.get(input.to);
        if (record === undefined) {
          throw new QuorateError('gossip-unknown', `unknown member '${input.to}'`);
        }
        const direct = encodeDirect(input.payload);
        if (input.reliable === true) {
          checkSize('direct message', input.payload, settings.streamBytesMax / 2);
          this.#exchanges.sendUser(record.address, direct);
          return;
        }
        checkSize('direct message', input.payload, settings.packetBytesMax - packetFrameBytes);
        this.#disseminator.send(record.address, encodeUser(direct));
        return;
      }
      case 'set-shared-state':
        checkSize('shared state', input.payload, settings.sharedStateBytesMax);
        this.#serf.shared = input.payload.slice();
        return;
    }
  }

  #done(request: number, outcome: Outcome): void {
    this.#context.emit({ type: 'done', request, outcome });
  }

  #join(input: Extract<GossipCommand, { type: 'join' }>): void {
    const failures: (ExchangeFailure & { address: Address })[] = [];
    let joined = 0;
    let open = input.addresses.length;
    const purpose = { join: true, ignoreOldEvents: input.ignoreOldEvents ?? false };
    const settle = () => {
      if (joined > 0) {
        this.#serf.members.announceJoin();
        this.#exchanges.repairSoon();
      }
      this.#done(input.request, { type: 'join', joined, failures });
    };
    if (open === 0) {
      settle();
      return;
    }
    for (const address of input.addresses) {
      this.#exchanges.pushPull(address, purpose, (failure) => {
        if (failure === undefined) joined++;
        else failures.push({ address, ...failure });
        open--;
        if (open === 0) settle();
      });
    }
  }

  #ask(input: Extract<GossipCommand, { type: 'query' }>): void {
    // The internal ping is allowed: it has no side effects, and `serf reachability` uses it.
    if (input.name.startsWith(internalPrefix) && input.name !== `${internalPrefix}ping`) {
      throw new QuorateError(
        'malformed-message',
        `names starting with '${internalPrefix}' are reserved by Serf`,
      );
    }
    const { request } = input;
    let ended = false;
    const key = this.#serf.queries.start({
      ...input,
      acked: (from) => this.#context.emit({ type: 'query-ack', request, from }),
      answered: (from, payload) =>
        this.#context.emit({ type: 'query-response', request, from, payload }),
      done: (acks, responses) => {
        ended = true;
        this.#pending.delete(request);
        this.#done(request, { type: 'query', acks, responses });
      },
    });
    if (!ended) this.#pending.set(request, key);
  }

  #cancel(request: number): void {
    const key = this.#pending.get(request);
    if (key !== undefined) this.#serf.queries.cancel(key);
  }
}

/** Returns the error that commands throw once the core has stopped. */
export function stopped(): QuorateError {
  return new QuorateError('gossip-stopped', 'this gossip member is leaving or has stopped');
}

function checkSize(what: string, bytes: Uint8Array, bytesMax: number): void {
  if (bytes.length <= bytesMax) return;
  throw new QuorateError(
    'gossip-too-large',
    `${what}: ${bytes.length} bytes exceed the limit of ${bytesMax}`,
    {
      details: { bytes: bytes.length, bytesMax },
    },
  );
}

/** Encodes tags for the wire. @throws QuorateError `gossip-too-large` */
export function encodedTags(tags: ReadonlyMap<string, string>): Uint8Array {
  const meta = encodeTags(tags);
  checkSize('tags', meta, tagsBytesMax);
  return meta;
}
