/** The backend of one instance of `memoryStore()`. It has a bucket, can lose a reply, and can be killed. */
import { QuorateError } from '../../../base/errors.ts';
import { onlyReads } from '../../../mvcc/check-request.ts';
import type { TxnRequest } from '../../../mvcc/request.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Sha256 } from '../../../ports/crypto.ts';
import {
  commandsShape,
  decodeMessage,
  encodeResponse,
  isLongPoll,
  messageKinds,
  queriesShape,
  type Status,
  type WireCall,
} from '../../../primitives/native/protocol.ts';
import type {
  AttemptLimits,
  BackendWatch,
  CallName,
  WatchedRange,
  WatchReceiver,
} from '../backend.ts';
import { MemoryBackend } from './memory-backend.ts';
import type { MemoryBucket } from './memory-bucket.ts';

export type BackendRequest =
  | { readonly name: 'native'; readonly input: Uint8Array }
  | { readonly name: CallName | 'flush'; readonly input?: unknown };

/** Runs a callback of an instance, unless that has been killed. */
type Gate = (callback: () => void) => void;

export const never = (): Promise<never> => new Promise(() => {});

export class InstanceBackend extends MemoryBackend {
  isKilled = false;
  losesNextReply = false;
  readonly #bucket: MemoryBucket;
  readonly #gate: Gate;

  /** @param enter runs the instance's timers and watch callbacks */
  constructor(
    bucket: MemoryBucket,
    seed: number,
    createSha256?: () => Promise<Sha256>,
    enter: Gate = (callback) => callback(),
  ) {
    const gate: Gate = (callback) => void (this.isKilled || enter(callback));
    super(bucket.memory, seed, createSha256, gatedClock(bucket.memory.clock, gate));
    this.#bucket = bucket;
    this.#gate = gate;
    const { call } = this;
    this.call = (name, input) => this.#exchange({ name, input }, () => call(name, input));
  }

  /** From now on, no timer fires, no request is sent, and no response arrives. */
  kill(): void {
    this.isKilled = true;
    this.connected = false;
  }

  override native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    return this.#exchange({ name: 'native', input: request }, async () => {
      const response = await super.native(request, limits);
      if (request[0] !== messageKinds.status) return response;
      return encodeResponse({ ...decodeMessage<Status>(response).header, ...this.#bucket.status });
    });
  }

  override flush(): Promise<boolean> {
    return this.#exchange({ name: 'flush' }, async () => {
      this.checkConnected();
      this.#bucket.upload();
      return true;
    });
  }

  override watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    return super.watch(range, {
      received: (events, revision) => {
        let hasCapacity = true;
        this.#gate(() => (hasCapacity = receiver.received(events, revision)));
        return hasCapacity;
      },
      ended: (error) => this.#gate(() => receiver.ended(error)),
    });
  }

  /** Takes a request to the cluster, and its response back. A simulation adds delays and faults. */
  protected carry<Reply>(_request: BackendRequest, serve: () => Promise<Reply>): Promise<Reply> {
    return serve();
  }

  async #exchange<Reply>(request: BackendRequest, serve: () => Promise<Reply>): Promise<Reply> {
    try {
      const reply = await this.carry(request, serve);
      if (this.losesNextReply && writes(request)) this.connected = this.losesNextReply = false;
      if (this.connected || isWait(request)) return reply;
      const text = 'this store was disconnected before the reply arrived';
      throw new QuorateError('connection-lost', text, { maybeApplied: true });
    } finally {
      if (this.isKilled) await never();
    }
  }
}

const isWait = ({ name, input }: BackendRequest): boolean => name === 'native' && isLongPoll(input);

function writes({ name, input }: BackendRequest): boolean {
  if (name === 'transact') return !onlyReads(input as TxnRequest);
  // An empty batch only asks for the time.
  return name === 'native' && input[0] === messageKinds.commands && callsOf(input).length > 0;
}

/** The calls of a batch of commands or queries. */
export function callsOf(request: Uint8Array): readonly WireCall[] {
  const shape = request[0] === messageKinds.commands ? commandsShape : queriesShape;
  return decodeMessage<{ calls: readonly WireCall[] }>(request, shape).header.calls;
}

function gatedClock(clock: Clock, gate: Gate): Clock {
  const endOfTurn = (callback: () => void): void => clock.endOfTurn(() => gate(callback));
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    after: (delayMs, callback) => clock.after(delayMs, () => gate(callback)),
    endOfTurn,
    nextSlice: endOfTurn,
  };
}
