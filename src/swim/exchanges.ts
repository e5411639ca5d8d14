/**
 * TCP exchanges: push/pull state sync (on join, and periodically for anti-entropy), fallback pings
 * and large user messages. Each connection carries one exchange with a deadline, and at most
 * streamsMax run at once.
 */
import type { Address, ExchangeFailure, GossipInput, StreamId } from './api.ts';
import type { Context } from './context.ts';
import { type MemberTable, sameAddress } from './member-table.ts';
import type { Membership } from './membership.ts';
import type { MismatchLog } from './mismatch-log.ts';
import { incompatibility } from './protocol-versions.ts';
import type { Timer } from './timers.ts';
import type { Keyring } from './wire/keyring.ts';
import {
  encodeAck,
  encodeError,
  encodePushPull,
  encodeUserStream,
  type PushPullMessage,
} from './wire/messages.ts';
import { type StreamFormat, type StreamMessage, StreamReader, sealStream } from './wire/stream.ts';
import { WireError } from './wire/wire-error.ts';

/** Above this cluster size, the push/pull interval grows with each doubling. */
const pushPullMembersUnscaled = 32;
/** The number of gossip rounds that a join takes to propagate. */
const repairRounds = 8;

/** What a push/pull is for. */
export interface Purpose {
  readonly join: boolean;
  /** Set if the application asked for this join. */
  readonly ignoreOldEvents?: boolean;
}

type Failed = (failure: ExchangeFailure) => void;

export const ownAddress: ExchangeFailure = {
  kind: 'self',
  reason: "the address is this member's own",
};
const rejected = (reason: string): ExchangeFailure => ({ kind: 'rejected', reason });
const silent = (reason: string): ExchangeFailure => ({ kind: 'silent', reason });

/** Hooks through which the Serf layer supplies and merges its part of a push/pull. */
export interface ExchangeHost {
  localState(join: boolean): Uint8Array;
  remoteState(state: Uint8Array, purpose: Purpose): void;
  userMessage(payload: Uint8Array, from: Address): void;
}

/** The state of one TCP connection. */
interface Exchange {
  readonly stream: StreamId;
  readonly peer: Address;
  readonly reader: StreamReader;
  readonly timer: Timer;
  readonly message: (message: StreamMessage) => void;
  readonly failed: Failed;
}

export class Exchanges {
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #membership: Membership;
  readonly #keyring: Keyring;
  readonly #mismatches: MismatchLog;
  readonly #host: ExchangeHost;
  readonly #format: StreamFormat;
  readonly #exchanges = new Map<StreamId, Exchange>();
  #lastStream = 0;

  constructor(parts: {
    context: Context;
    table: MemberTable;
    membership: Membership;
    keyring: Keyring;
    mismatches: MismatchLog;
    host: ExchangeHost;
  }) {
    this.#context = parts.context;
    this.#table = parts.table;
    this.#membership = parts.membership;
    this.#keyring = parts.keyring;
    this.#mismatches = parts.mismatches;
    this.#host = parts.host;
    const { settings } = parts.context;
    this.#format = {
      label: settings.label,
      compression: settings.compression,
      bytesMax: settings.streamBytesMax,
      decompressedBytesMax: settings.streamDecompressedBytesMax,
    };
  }

  start(): void {
    const { settings } = this.#context;
    if (settings.pushPullIntervalMs === 0) return;
    this.#context.every(
      () => pushPullIntervalMs(settings.pushPullIntervalMs, this.#table.living),
      () => this.#pushPullWithAnyone(),
    );
  }

  /**
   * Call after a join. When many members join at once, the first ones gossip only to the few they
   * know, so later ones can miss updates. An extra push/pull after the burst repairs this without
   * waiting for `pushPullIntervalMs`.
   */
  repairSoon(): void {
    const { settings, random } = this.#context;
    if (settings.pushPullIntervalMs === 0) return;
    const delayMs = settings.gossipIntervalMs * repairRounds * (1 + random.fraction());
    this.#context.after(delayMs, () => this.#pushPullWithAnyone());
  }

  #pushPullWithAnyone(): void {
    const [peer] = this.#table.pick(
      1,
      (record) => record.state === 'alive' && record !== this.#membership.self,
    );
    if (peer === undefined) return;
    this.pushPull(peer.address, { join: false }, (failure) => {
      if (failure === undefined) return;
      this.#context.log('warn', `push/pull with '${peer.name}' failed: ${failure.reason}`);
    });
  }

  /** Exchanges full state with `address`. On failure, `done` receives the reason. */
  pushPull(
    address: Address,
    purpose: Purpose,
    done: (failure: ExchangeFailure | undefined) => void,
  ): void {
    this.#context.count('push-pulls');
    this.#open({
      address,
      message: this.#localPushPull(purpose.join),
      timeoutMs: this.#context.settings.tcpTimeoutMs,
      answered: (message) => {
        if (message.type === 'error') return done(rejected(`refused: ${message.error}`));
        if (message.type !== 'push-pull')
          return done(rejected(`unexpected response: ${message.type}`));
        if (this.#isOwn(message)) return done(ownAddress);
        // Ignore the response's join flag: only the initiator knows whether this is a join.
        done(this.#merge(message, purpose));
      },
      failed: done,
    });
  }

  /** Sends a user message that may be larger than a packet. There is no response. */
  sendUser(address: Address, payload: Uint8Array): void {
    this.#open({
      address,
      message: encodeUserStream(payload),
      timeoutMs: this.#context.settings.tcpTimeoutMs,
      // The receiver closes the connection without responding, which is the normal outcome.
      answered: () => {},
      failed: () => {},
    });
  }

  /** Pings over TCP. Calls `ended` once, with whether the ack arrived in time. */
  pingOverTcp(options: {
    address: Address;
    message: Uint8Array;
    sequence: number;
    timeoutMs: number;
    ended: (answered: boolean) => void;
  }): void {
    this.#open({
      ...options,
      answered: (message) =>
        options.ended(message.type === 'ack' && message.sequence === options.sequence),
      failed: () => options.ended(false),
    });
  }

  accepted(stream: StreamId, from: Address): void {
    if (this.#exchanges.size >= this.#context.settings.streamsMax) {
      this.#context.count('streams-full');
      this.#answer(stream, encodeError('too many connections'));
      return;
    }
    this.#register({
      stream,
      peer: from,
      opened: true,
      timeoutMs: this.#context.settings.tcpTimeoutMs,
      message: (message) => this.#serve(stream, from, message),
      failed: ({ reason }) => this.#context.count(`stream-${reason}`),
    });
  }

  data(stream: StreamId, bytes: Uint8Array): void {
    const exchange = this.#exchanges.get(stream);
    if (exchange === undefined) return;
    try {
      const message = exchange.reader.push(bytes);
      if (message === undefined) return;
      this.#forget(exchange);
      exchange.message(message);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#mismatches.dropped(error.reason, exchange.peer);
      this.#fail(exchange, rejected(error.reason));
    }
  }

  closed({ stream, error, neverOpened }: GossipInput & { type: 'stream-closed' }): void {
    const exchange = this.#exchanges.get(stream);
    if (exchange === undefined) return;
    this.#forget(exchange);
    const reason = error ?? 'the connection closed before the exchange finished';
    exchange.failed(neverOpened ? silent(reason) : rejected(reason));
  }

  /** Ends all exchanges. */
  stop(): void {
    for (const exchange of [...this.#exchanges.values()]) this.#fail(exchange, silent('stopped'));
  }

  #open(options: {
    address: Address;
    message: Uint8Array;
    timeoutMs: number;
    answered: (message: StreamMessage) => void;
    failed: Failed;
  }): void {
    if (this.#exchanges.size >= this.#context.settings.streamsMax) {
      this.#context.count('streams-full');
      options.failed(rejected('too many connections'));
      return;
    }
    this.#lastStream += 2;
    const stream = this.#lastStream;
    this.#register({
      stream,
      peer: options.address,
      opened: false,
      timeoutMs: options.timeoutMs,
      message: (message) => {
        this.#context.emit({ type: 'close-stream', stream });
        options.answered(message);
      },
      failed: options.failed,
    });
    this.#context.emit({
      type: 'open-stream',
      stream,
      to: options.address,
      bytes: sealStream(options.message, this.#format, this.#keyring, true),
      timeoutMs: options.timeoutMs,
    });
  }

  #register(options: {
    stream: StreamId;
    peer: Address;
    opened: boolean;
    timeoutMs: number;
    message: (message: StreamMessage) => void;
    failed: Failed;
  }): void {
    const { stream, peer, message, failed } = options;
    const exchange: Exchange = {
      stream,
      peer,
      reader: new StreamReader(this.#format, this.#keyring, options.opened),
      timer: this.#context.after(options.timeoutMs, () =>
        this.#fail(exchange, silent('timed out')),
      ),
      message,
      failed,
    };
    this.#exchanges.set(stream, exchange);
  }

  #forget(exchange: Exchange): void {
    exchange.timer.cancel();
    this.#exchanges.delete(exchange.stream);
  }

  #fail(exchange: Exchange, failure: ExchangeFailure): void {
    this.#forget(exchange);
    this.#context.emit({ type: 'close-stream', stream: exchange.stream });
    exchange.failed(failure);
  }

  #answer(stream: StreamId, message: Uint8Array): void {
    const bytes = sealStream(message, this.#format, this.#keyring, false);
    this.#context.emit({ type: 'write-stream', stream, bytes });
    this.#context.emit({ type: 'close-stream', stream });
  }

  /** Handles a message received on an incoming connection. */
  #serve(stream: StreamId, from: Address, message: StreamMessage): void {
    if (message.type === 'ping') {
      const { name } = this.#membership.self;
      if (message.node === '' || message.node === name) {
        const { sequence } = message;
        this.#answer(stream, encodeAck({ sequence, payload: undefined }));
        return;
      }
      this.#context.count('ping-for-another');
    } else if (message.type === 'push-pull') {
      const fault = incompatibility(this.#table.all(), message.nodes);
      if (fault !== undefined) {
        this.#reportIncompatible(fault);
        this.#answer(stream, encodeError(`incompatible: ${fault}`));
        return;
      }
      // Reply before merging, so that the peer's own state is not echoed back to it.
      this.#answer(stream, this.#localPushPull(message.join));
      if (!this.#isOwn(message)) this.#merge(message, { join: message.join });
      return;
    } else if (message.type === 'user') {
      this.#host.userMessage(message.payload, from);
    } else {
      this.#context.count('stream-unexpected');
    }
    this.#context.emit({ type: 'close-stream', stream });
  }

  #localPushPull(join: boolean): Uint8Array {
    const nodes = this.#membership.nodes();
    const sender = this.#membership.self.name;
    return encodePushPull({ join, nodes, userState: this.#host.localState(join), sender });
  }

  /** Whether we reached ourselves, as through a load balancer or another local address. */
  #isOwn({ sender, nodes }: PushPullMessage): boolean {
    const { self } = this.#membership;
    if (sender !== self.name) return false;
    return nodes.some(({ name, address }) => name === sender && sameAddress(address, self.address));
  }

  /** Merges the peer's state. Returns the reason if the state is rejected. */
  #merge(message: PushPullMessage, purpose: Purpose): ExchangeFailure | undefined {
    const fault = incompatibility(this.#table.all(), message.nodes);
    if (fault !== undefined) {
      this.#reportIncompatible(fault);
      return rejected(`incompatible: ${fault}`);
    }
    this.#membership.merge(message.nodes);
    if (message.userState.length > 0) this.#host.remoteState(message.userState, purpose);
    return undefined;
  }

  #reportIncompatible(fault: string): void {
    this.#context.count('incompatible');
    this.#context.log('error', `refused to merge with an incompatible cluster: ${fault}`);
  }
}

/** Scales the push/pull interval with cluster size, to limit the total load above 32 members. */
export function pushPullIntervalMs(baseMs: number, members: number): number {
  if (members <= pushPullMembersUnscaled) return baseMs;
  return baseMs * (Math.ceil(Math.log2(members) - Math.log2(pushPullMembersUnscaled)) + 1);
}
