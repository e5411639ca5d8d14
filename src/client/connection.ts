/**
 * A client's connection to one member at a time. It uses the peer protocol, restricted to calls. It
 * reuses a working link, and fails over when the member is down or cannot serve the request.
 */

import { QuorateError } from '../base/errors.ts';
import {
  type ClientCall,
  type ClientCallType,
  clientKinds,
  encodeClientCall,
} from '../engine/client-calls.ts';
import type { CallResult } from '../engine/peers/calls.ts';
import type { LinkId } from '../engine/peers/link.ts';
import type { PeerEvent } from '../engine/peers/peer-event.ts';
import { type PeerHandler, Peers, peerDefaults } from '../engine/peers/peers.ts';
import { LinkDriver, type LinkTls } from '../member/drivers/link-driver.ts';
import { macsOf } from '../member/secrets.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Crypto } from '../ports/crypto.ts';
import type { Logger } from '../ports/logger.ts';
import type { Random } from '../ports/random.ts';
import { sleep } from '../ports/sleep.ts';
import type { Streams } from '../ports/streams.ts';
import { refresherOf } from './endpoint-source.ts';

/** The platform services that a client depends on. */
export interface ClientPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly streams: Streams;
  readonly crypto: Crypto;
  readonly logger: Logger;
}

export interface ConnectionInit {
  readonly ports: ClientPorts;
  /** At least one: `host:port`. */
  readonly endpoints: readonly string[];
  readonly secret: string | readonly string[] | undefined;
  readonly tls: LinkTls | undefined;
  /** The member at each endpoint, for certificates that name members instead of hosts. */
  readonly memberNames?: ReadonlyMap<string, string> | undefined;
}

/**
 * A class of calls with its own concurrency limit, so that it never queues behind another class.
 * The exception is `poll`, whose calls also count against the limit of `ordinary`.
 */
export type Lane = 'ordinary' | 'poll' | 'batch' | 'lease';

interface Slots {
  taken: number;
  /** Calls waiting for a free slot, bounded by the client's request limit. */
  readonly queue: (() => void)[];
}

const TICK_MS = 100;
const FIND_POLL_MS = 5;
/**
 * The limit on concurrent calls in each lane; further calls are queued. The total stays below the
 * 256 that a member allows a client, because a `poll` call also takes an `ordinary` slot.
 */
const CALLS_MAX: Readonly<Record<Lane, number>> = { ordinary: 200, poll: 180, batch: 40, lease: 8 };
/** Extra time, so that a member's own timeout error arrives before the client's deadline. */
const GRACE_MS = 200;

export class Connection {
  readonly #init: ConnectionInit;
  readonly #peers: Peers;
  readonly #driver: LinkDriver;
  readonly #links = new Map<string, LinkId>();
  readonly #lanes: Readonly<Record<Lane, Slots>> = {
    ordinary: { taken: 0, queue: [] },
    poll: { taken: 0, queue: [] },
    batch: { taken: 0, queue: [] },
    lease: { taken: 0, queue: [] },
  };
  readonly #refresh: () => void;
  #endpoints: readonly string[];
  #memberNames: ConnectionInit['memberNames'];
  #at: number;
  /** Why a member of an older release was rejected during the latest search. */
  #olderMember: QuorateError | undefined;
  #flushDue = false;
  #closed = false;
  #cancelTick: Cancel = () => {};

  constructor(init: ConnectionInit) {
    this.#init = init;
    const { ports, secret, tls, endpoints } = init;
    const { clock, random, streams, logger, crypto } = ports;
    const mac = macsOf(crypto, secret);
    const randomBytes = (size: number): Uint8Array => crypto.randomBytes(size);
    this.#endpoints = endpoints;
    this.#memberNames = init.memberNames;
    this.#refresh = refresherOf(endpoints, {
      clock,
      logger,
      use: (members) => this.redirect(0, members),
    });
    // Start at a random endpoint to spread clients across members.
    this.#at = random.below(endpoints.length);
    this.#peers = new Peers({
      self: { clusterId: 0, member: 0, incarnation: 0, features: [], mac, randomBytes },
      settings: peerDefaults,
      handler: handlerFor((error) => {
        if (error.code === 'version-mismatch') this.#olderMember = error;
        logger.debug({ code: error.code, err: error }, 'the connection to a member failed');
      }),
      random,
      nowMs: clock.monotonicMs(),
    });
    const deliver = (event: PeerEvent): void => {
      this.#peers.handle(event);
      this.#scheduleFlush();
    };
    this.#driver = new LinkDriver({ streams, clock, logger, deliver, tls });
    this.#tick();
  }

  /** The number of configured endpoints. */
  get endpointCount(): number {
    return this.#endpoints.length;
  }

  /**
   * Replaces the endpoints, and stays with the current one if it is among them.
   * @param members at least one, by address. A name is empty if it is unknown.
   */
  redirect(clusterId: number, members: ReadonlyMap<string, string>): void {
    const current = this.#endpoints[this.#at]!;
    this.#peers.expectCluster(clusterId);
    this.#endpoints = [...members.keys()];
    this.#memberNames = members;
    const at = this.#endpoints.indexOf(current);
    this.#at = at >= 0 ? at : this.#init.ports.random.below(members.size);
    for (const [endpoint, link] of this.#links) {
      if (!members.has(endpoint) && !this.#peers.isLinkUp(link)) this.#links.delete(endpoint);
    }
  }

  /**
   * Dials all endpoints at once, and moves to one that accepts. Trying them in turn would cost a timeout
   * for each host that is gone. Resolves to false if none has accepted after `timeoutMs`, or later if
   * one has responded and is still setting up TLS.
   * @throws QuorateError `version-mismatch` if only older members respond, whose cluster is not gone
   */
  async findLive(timeoutMs: number): Promise<boolean> {
    const { clock } = this.#init.ports;
    const isUp = (endpoint: string) => this.#peers.isLinkUp(this.#links.get(endpoint) ?? -1);
    const isEncrypting = (link: LinkId) => this.#peers.isLinkEncrypting(link);
    const untilMs = clock.monotonicMs() + timeoutMs;
    this.#olderMember = undefined;
    for (const endpoint of this.#endpoints) {
      if (isUp(endpoint)) continue;
      this.#peers.closeLink(this.#links.get(endpoint) ?? -1);
      this.#links.delete(endpoint);
      this.#linkTo(endpoint);
    }
    this.#scheduleFlush();
    let wasEncrypting = false;
    while (!this.#closed && (wasEncrypting || clock.monotonicMs() < untilMs)) {
      // Search from the current endpoint, so that the one that failed last is considered last.
      const { length } = this.#endpoints;
      const live = this.#endpoints.findIndex((_, step) =>
        isUp(this.#endpoints[(this.#at + step) % length]!),
      );
      if (live >= 0) {
        this.#at = (this.#at + live) % length;
        return true;
      }
      wasEncrypting = this.#links.values().some(isEncrypting);
      await sleep(clock, FIND_POLL_MS);
      wasEncrypting ||= this.#links.values().some(isEncrypting);
    }
    if (this.#olderMember !== undefined) throw this.#olderMember;
    return false;
  }

  /**
   * Sends a call to the current member.
   * @throws QuorateError the member's error, or the reason why it did not respond
   */
  async call(type: ClientCallType, call: ClientCall, lane: Lane = 'ordinary'): Promise<Uint8Array> {
    const slots = this.#lanes[lane];
    if (slots.taken < CALLS_MAX[lane]) slots.taken++;
    else await new Promise<void>((resolve) => slots.queue.push(resolve));
    try {
      if (this.#closed) throw new QuorateError('closing', 'the client has closed');
      return await (lane === 'poll' ? this.call(type, call) : this.#request(type, call));
    } finally {
      // The slot passes directly to the next call, so that a new one cannot take it in between.
      const next = slots.queue.shift();
      if (next === undefined) slots.taken--;
      else next();
    }
  }

  /** Stops sending calls, and resolves once all links are closed. */
  close(): Promise<void> {
    this.#closed = true;
    this.#cancelTick();
    for (const { queue } of Object.values(this.#lanes))
      for (const resume of queue.splice(0)) resume();
    this.#peers.close();
    this.#flush();
    return new Promise((resolve) => this.#driver.close(() => resolve()));
  }

  #request(type: ClientCallType, call: ClientCall): Promise<Uint8Array> {
    const endpoint = this.#endpoints[this.#at]!;
    const link = this.#linkTo(endpoint);
    const deadlineMs = this.#init.ports.clock.monotonicMs() + call.timeoutMs + GRACE_MS;
    const request = { kind: clientKinds[type], payload: encodeClientCall(type, call), deadlineMs };
    return new Promise((resolve, reject) => {
      this.#peers.callLink(link, request, (result) => {
        if (result.ok) return resolve(result.value.slice());
        this.#failed(endpoint, link, result.error);
        reject(result.error);
      });
      this.#scheduleFlush();
    });
  }

  #linkTo(endpoint: string): LinkId {
    const known = this.#links.get(endpoint);
    if (known !== undefined) return known;
    const link = this.#peers.dialAddress(endpoint, this.#memberNames?.get(endpoint) || undefined);
    this.#links.set(endpoint, link);
    return link;
  }

  /**
   * Fails over to the next endpoint, unless the member is only busy or another call has failed
   * over.
   */
  #failed(endpoint: string, link: LinkId, error: QuorateError): void {
    if (!this.#peers.isLinkUp(link) && this.#links.get(endpoint) === link) {
      this.#links.delete(endpoint);
    }
    const endpoints = this.#endpoints;
    if (isFull.has(error.code) || endpoints[this.#at] !== endpoint) return;
    if (!this.#closed) this.#refresh();
    this.#at = (this.#at + 1) % endpoints.length;
  }

  #tick(): void {
    const { clock } = this.#init.ports;
    this.#peers.tick(clock.monotonicMs());
    this.#flush();
    this.#cancelTick = clock.after(TICK_MS, () => {
      if (!this.#closed) this.#tick();
    });
  }

  #scheduleFlush(): void {
    if (this.#flushDue) return;
    this.#flushDue = true;
    this.#init.ports.clock.endOfTurn(() => {
      this.#flushDue = false;
      this.#flush();
    });
  }

  #flush(): void {
    for (const effect of this.#peers.flush()) this.#driver.run(effect);
  }
}

/** Errors of a busy but healthy member. Failing over would only load another member too. */
const isFull: ReadonlySet<string> = new Set(['too-many-calls', 'over-quota', 'message-too-large']);

/** A client serves no calls and takes no part in Raft. */
function handlerFor(onRejected: (error: QuorateError) => void): PeerHandler {
  const nothing = (): void => {};
  return {
    call: (_request, answer: (result: CallResult) => void) =>
      answer({
        ok: false,
        error: new QuorateError(
          'unknown-member',
          'this process is a client and does not serve member requests',
        ),
      }),
    peerUp: nothing,
    peerDown: nothing,
    dropped: nothing,
    refused: (_peer, error) => onRejected(error),
  };
}
