/** Runs the channel hub while this member leads, and otherwise forwards its requests. */
import { QuorateError } from '../../base/errors.ts';
import type { Leadership } from '../../member/groups/leadership.ts';
import { messageKinds } from '../../primitives/native/protocol.ts';
import type { CallOptions } from '../api.ts';
import { HandOver, type HandOverHost } from './hand-over.ts';
import { ChannelHub, type HubHost } from './hub.ts';
import { inFlightBytesMax } from './protocol.ts';

export interface ChannelRouterInit extends Omit<HubHost, 'waitMsMax'>, HandOverHost {
  forward(request: Uint8Array, options: CallOptions): Promise<Uint8Array>;
}

export class ChannelRouter {
  readonly #init: ChannelRouterInit;
  readonly #hub: ChannelHub;
  readonly #handOver: HandOver;
  #confirmedMs = Number.NEGATIVE_INFINITY;
  #forwardedBytes = 0;

  constructor(init: ChannelRouterInit) {
    this.#init = init;
    this.#hub = new ChannelHub({ ...init, waitMsMax: 5_000 });
    this.#handOver = new HandOver(init, this.#hub);
  }

  async request(request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const { proposer, forward } = this.#init;
    if (proposer.leadership.isLeader) return this.lead(request, options);
    if (request[0] === messageKinds.channelPoll) return forward(request, options);
    if (this.#forwardedBytes >= inFlightBytesMax)
      throw new QuorateError('too-many-requests', 'too many channel messages are in flight');
    this.#forwardedBytes += request.length;
    try {
      return await forward(request, options);
    } finally {
      this.#forwardedBytes -= request.length;
    }
  }

  async lead(request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const { proposer, clock } = this.#init;
    if (request[0] === messageKinds.channelSend) {
      // A deposed leader would accept messages that the subscribers of its successor miss without a gap.
      while (clock.monotonicMs() - this.#confirmedMs > proposer.electionTimeoutMs / 2) {
        const askedMs = clock.monotonicMs();
        await proposer.readIndex(options);
        this.#confirmedMs = askedMs;
        if (clock.monotonicMs() - askedMs < proposer.electionTimeoutMs) break;
      }
    }
    while (this.#handOver.arrival !== undefined) await this.#handOver.arrival;
    if (!proposer.leadership.isLeader || proposer.closed)
      throw new QuorateError('no-leader', 'no leader is ready to serve channels');
    return this.#hub.handle(request, options);
  }

  leadershipChanged(leadership: Leadership): void {
    this.#confirmedMs = Number.NEGATIVE_INFINITY;
    this.#handOver.leadershipChanged(leadership);
  }

  /** What closing must wait for. It never rejects. */
  beforeClosing(): Promise<void> | undefined {
    return this.#handOver.beforeClosing();
  }

  close(): void {
    this.#handOver.close();
    this.#hub.endAll();
  }
}
