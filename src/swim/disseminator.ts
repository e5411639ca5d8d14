/**
 * Sends messages and piggybacks queued broadcasts on them. Broadcasts also go to gossipNodes random
 * members every gossipIntervalMs.
 *
 * Unlike in memberlist, rounds stop while the queue is empty, and the first broadcast after an idle
 * interval is sent immediately, which lowers latency at the same rate. If unsent broadcasts exceed
 * one packet, as in a mass join, a round sends up to four. The retransmit count, and so the total
 * cost, is unchanged.
 *
 * Nothing is piggybacked to unknown addresses, to prevent amplification through spoofed sources.
 */
import type { Address } from './api.ts';
import type { BroadcastQueue } from './broadcast-queue.ts';
import type { Context } from './context.ts';
import type { MemberRecord, MemberTable } from './member-table.ts';
import { protocolOf } from './protocol-versions.ts';
import type { Timer } from './timers.ts';
import { compoundPartsMax, encodeCompound, type PacketCodec } from './wire/packet.ts';

/** The type and count bytes of a compound message. Each part adds a length field. */
const compoundHeaderBytes = 2;
const compoundPartBytes = 2;
/** The maximum number of packets per target and round while unsent broadcasts remain. */
const burstPacketsMax = 4;
/** The gossip interval is multiplied by this while there is no member to gossip to. */
const aloneFactor = 5;

export class Disseminator {
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #codec: PacketCodec;
  /** In priority order for filling a packet. */
  readonly #queues: readonly BroadcastQueue[];
  readonly #self: string;
  #lastRoundMs = Number.NEGATIVE_INFINITY;
  #roundTimer: Timer | undefined;

  constructor(parts: {
    context: Context;
    table: MemberTable;
    codec: PacketCodec;
    queues: readonly BroadcastQueue[];
    self: string;
  }) {
    this.#context = parts.context;
    this.#table = parts.table;
    this.#codec = parts.codec;
    this.#queues = parts.queues;
    this.#self = parts.self;
  }

  /** Sends a message without piggybacked broadcasts. */
  send(to: Address, message: Uint8Array, checksum = false): void {
    this.#context.count('packets-sent');
    this.#context.emit({ type: 'send-packet', to, bytes: this.#codec.seal(message, checksum) });
  }

  /** Sends a message, piggybacking as many broadcasts as fit if the address is a known member's. */
  sendWithNews(to: Address, message: Uint8Array): void {
    if (!this.#table.knowsAddress(to)) {
      this.send(to, message);
      return;
    }
    const pieces = [message];
    this.#takeNews(pieces, message.length + compoundPartBytes);
    this.send(to, pieces.length === 1 ? message : encodeCompound(pieces));
  }

  /** Call after each input. Starts a gossip round if broadcasts are queued and one is due. */
  schedule(): void {
    if (this.#roundTimer !== undefined || !this.hasNews) return;
    const { nowMs, settings } = this.#context;
    const dueMs = this.#lastRoundMs + settings.gossipIntervalMs;
    if (dueMs <= nowMs) {
      this.#round();
      return;
    }
    this.#roundTimer = this.#context.timers.at(dueMs, () => this.#round());
  }

  get hasNews(): boolean {
    return this.#queues.some((queue) => queue.length > 0);
  }

  #round(): void {
    const { nowMs, settings } = this.#context;
    this.#roundTimer = undefined;
    this.#lastRoundMs = nowMs;
    const targets = this.#table.pick(settings.gossipNodes, (record) =>
      this.#receivesGossip(record),
    );
    for (const target of targets) {
      this.#sendNews(target);
      for (let packets = 1; packets < burstPacketsMax && this.#hasUnsent; packets++) {
        this.#sendNews(target);
      }
    }
    if (!this.hasNews) return;
    const waitMs = settings.gossipIntervalMs * (targets.length === 0 ? aloneFactor : 1);
    this.#roundTimer = this.#context.after(waitMs, () => this.#round());
  }

  #sendNews(target: MemberRecord): void {
    const pieces: Uint8Array[] = [];
    this.#takeNews(pieces, 0);
    if (pieces.length === 0) return;
    const message = pieces.length === 1 ? pieces[0]! : encodeCompound(pieces);
    this.send(target.address, message, target.versions[1]! >= protocolOf.checksum);
  }

  get #hasUnsent(): boolean {
    return this.#queues.some((queue) => queue.hasUnsent);
  }

  /** Dead members still receive gossip for a while, so they can refute. Those that left do not. */
  #receivesGossip(record: MemberRecord): boolean {
    if (record.name === this.#self || record.state === 'left') return false;
    if (record.state !== 'dead') return true;
    const { nowMs, settings } = this.#context;
    return nowMs - record.stateChangeMs <= settings.gossipToTheDeadMs;
  }

  #takeNews(pieces: Uint8Array[], bytesUsed: number): void {
    const { packetBytesMax } = this.#context.settings;
    let bytesMax = packetBytesMax - compoundHeaderBytes - this.#codec.overheadBytes - bytesUsed;
    for (const queue of this.#queues) {
      bytesMax -= queue.take(pieces, {
        members: this.#table.living,
        overheadBytes: compoundPartBytes,
        bytesMax,
        piecesMax: compoundPartsMax - pieces.length,
      });
    }
  }
}
