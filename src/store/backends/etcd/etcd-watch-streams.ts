/**
 * Carries a store's watches over shared gRPC streams. A server limits the streams of a connection, and
 * a stream for each watch would leave none for calls and lease renewals.
 */
import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../../../base/errors.ts';
import { methodOf } from '../../../etcd/methods.ts';
import * as pb from '../../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { ClientStream } from '../../../grpc/client.ts';
import type { Clock } from '../../../ports/clock.ts';
import { keepProgressing } from '../kv-backend.ts';
import type { EtcdConnections } from './etcd-connections.ts';

export interface WatchStreamsInit {
  readonly connections: Pick<EtcdConnections, 'stream' | 'failovers'>;
  readonly clock: Clock;
}

/** One watch on a stream. */
export interface StreamWatch {
  readonly request: pb.WatchRequest;
  /** @param tick the number of progress requests that the stream has sent so far */
  received(response: pb.WatchResponse, tick: number): void;
  ended(error: QuorateError): void;
}

/** The watch id that etcd puts in its response to a progress request, meaning all watches. */
export const allWatches = -1n;
const watchMethod = methodOf(pb.Watch.method.watch);
const watchesPerStreamMax = 10_000;
const progressRequest = create(pb.WatchRequestSchema, {
  requestUnion: { case: 'progressRequest', value: {} },
});

export class WatchStreams {
  readonly #init: WatchStreamsInit;
  #current: WatchStream | undefined;

  constructor(init: WatchStreamsInit) {
    this.#init = init;
  }

  /**
   * @param stale a stream whose auth token was rejected; its watches move to one stream with a new
   * token
   */
  shared(stale?: WatchStream): WatchStream {
    const current = this.#current;
    const hasToken = stale === undefined || (current !== stale && current?.hasNewToken);
    if (current?.isAvailable && hasToken) return current;
    this.#current = new WatchStream(this.#init, stale !== undefined);
    return this.#current;
  }

  separate(): WatchStream {
    return new WatchStream(this.#init, false);
  }
}

export class WatchStream {
  readonly hasNewToken: boolean;
  readonly #connections: WatchStreamsInit['connections'];
  readonly #failovers: number;
  readonly #stopProgress: () => void;
  /** The id of each watch, once the server has created it. */
  readonly #ids = new Map<StreamWatch, bigint | undefined>();
  readonly #byId = new Map<bigint, StreamWatch>();
  /**
   * Watches that await their creation response. Responses are matched by order, because a rejection
   * has no watch id.
   */
  readonly #creating: StreamWatch[] = [];
  #call: ClientStream<pb.WatchRequest> | undefined;
  #isClosed = false;
  #ticks = 0;

  constructor({ connections, clock }: WatchStreamsInit, renewToken: boolean) {
    this.hasNewToken = renewToken;
    this.#connections = connections;
    this.#failovers = connections.failovers;
    this.#stopProgress = keepProgressing(clock, () => {
      this.#ticks++;
      this.#call?.send(progressRequest);
    });
    const receiver = {
      received: (response: pb.WatchResponse) => this.#receive(response),
      ended: (error: QuorateError) => this.#fail(error),
    };
    connections.stream(watchMethod, receiver, { renewToken }).then(
      (call) => {
        this.#call = call;
        if (this.#isClosed) call.cancel();
        else for (const { request } of this.#creating) call.send(request);
      },
      (error: unknown) => {
        if (error instanceof QuorateError) this.#fail(error);
        else this.#fail(new QuorateError('rpc-failed', String(error), { cause: error }));
      },
    );
  }

  /** Whether new watches may use this stream. They must not once the store has left its member. */
  get isAvailable(): boolean {
    const isCurrent = this.#failovers === this.#connections.failovers;
    return !this.#isClosed && isCurrent && this.#ids.size < watchesPerStreamMax;
  }

  add(watch: StreamWatch): void {
    this.#ids.set(watch, undefined);
    this.#creating.push(watch);
    this.#call?.send(watch.request);
  }

  /** Removes a watch, and closes the stream if it was the last. */
  remove(watch: StreamWatch): void {
    const id = this.#ids.get(watch);
    if (!this.#ids.delete(watch)) return;
    if (this.#ids.size === 0) this.#close();
    else if (id !== undefined) this.#cancel(id);
  }

  #cancel(watchId: bigint): void {
    this.#byId.delete(watchId);
    const requestUnion = { case: 'cancelRequest', value: { watchId } } as const;
    this.#call?.send(create(pb.WatchRequestSchema, { requestUnion }));
  }

  #receive(response: pb.WatchResponse): void {
    if (this.#isClosed) return;
    const { watchId, created, canceled } = response;
    if (created) {
      const watch = this.#creating.shift();
      if (watch === undefined || !this.#ids.has(watch)) {
        if (!canceled) this.#cancel(watchId);
        return;
      }
      if (!canceled) {
        this.#ids.set(watch, watchId);
        this.#byId.set(watchId, watch);
      }
      watch.received(response, this.#ticks);
    } else if (watchId === allWatches) {
      for (const watch of this.#byId.values()) watch.received(response, this.#ticks);
    } else this.#byId.get(watchId)?.received(response, this.#ticks);
  }

  #fail(error: QuorateError): void {
    const watches = [...this.#ids.keys()];
    this.#close();
    for (const watch of watches) watch.ended(error);
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#ids.clear();
    this.#byId.clear();
    this.#stopProgress();
    this.#call?.cancel();
  }
}
