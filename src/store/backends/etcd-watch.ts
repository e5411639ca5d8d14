/** A watch over etcd's API, which renews a stale token and keeps its revision recent. */
import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';
import { codeOfText } from '../../etcd/errors.ts';
import { methodOf } from '../../etcd/methods.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { ClientStream } from '../../grpc/client.ts';
import type { Clock } from '../../ports/clock.ts';
import type { BackendWatch, WatchedRange, WatchReceiver } from './backend.ts';
import type { EtcdConnections } from './etcd-connections.ts';
import { isStaleToken } from './etcd-errors.ts';
import { eventAnswer } from './etcd-messages.ts';
import { historyGone, keepProgressing } from './kv-backend.ts';

interface WatchSource {
  readonly connections: EtcdConnections;
  readonly clock: Clock;
  isQuorate(): boolean;
}

const watchMethod = methodOf(pb.Watch.method.watch);
/** The id in the response to a progress request. */
const allWatches = -1n;
const progressRequest = create(pb.WatchRequestSchema, {
  requestUnion: { case: 'progressRequest', value: {} },
});

export class EtcdWatch implements BackendWatch {
  readonly #source: WatchSource;
  readonly #range: WatchedRange;
  readonly #receiver: WatchReceiver;
  readonly #stopProgress: () => void;
  #nextRevision: number;
  #call: ClientStream<pb.WatchRequest> | undefined;
  #isClosed = false;
  #ticks = 0;
  /** Progress that plain etcd has reported, with no event since. */
  #unconfirmed: { readonly revision: number; readonly tick: number } | undefined;

  constructor(source: WatchSource, range: WatchedRange, receiver: WatchReceiver) {
    this.#source = source;
    this.#range = range;
    this.#receiver = receiver;
    this.#nextRevision = range.startRevision;
    this.#stopProgress = keepProgressing(source.clock, () => {
      this.#ticks++;
      if (source.isQuorate() || receiver.quiet !== undefined) this.#call?.send(progressRequest);
    });
    this.#open(false);
  }

  resume(): void {
    this.#call?.resume();
  }

  close(): void {
    this.#isClosed = true;
    this.#stopProgress();
    this.#call?.cancel();
  }

  #open(renewToken: boolean): void {
    let mayRenew = !renewToken;
    let hasEnded = false;
    const ended = (error: QuorateError): void => {
      if (hasEnded || this.#isClosed) return;
      hasEnded = true;
      this.#call?.cancel();
      // etcd 3.4 reports a watch's stale token as "permission denied".
      if (mayRenew && (isStaleToken(error) || error.code === 'access-denied'))
        return this.#open(true);
      this.close();
      this.#receiver.ended(error);
    };
    const received = (response: pb.WatchResponse): void => {
      if (hasEnded || this.#isClosed) return;
      if (response.canceled) return ended(canceled(response));
      mayRenew = true;
      if (response.watchId === allWatches && !this.#source.isQuorate()) this.#progressed(response);
      else this.#deliver(response);
    };
    this.#source.connections.stream(watchMethod, { received, ended }, { renewToken }).then(
      (call) => {
        this.#call = call;
        if (this.#isClosed) call.cancel();
        else call.send(createRequest({ ...this.#range, startRevision: this.#nextRevision }));
      },
      (error: unknown) => {
        if (error instanceof QuorateError) ended(error);
        else ended(new QuorateError('rpc-failed', String(error), { cause: error }));
      },
    );
  }

  /**
   * Some etcd releases report requested progress ahead of unsent events. So it is only a hint, and is
   * passed on once a later request has been answered with no event in between.
   */
  #progressed({ header }: pb.WatchResponse): void {
    const earlier = this.#unconfirmed;
    if (earlier?.tick === this.#ticks) return;
    if (earlier !== undefined) this.#receiver.quiet?.(earlier.revision);
    this.#unconfirmed = { revision: Number(header?.revision ?? 0n), tick: this.#ticks };
  }

  #deliver(response: pb.WatchResponse): void {
    this.#unconfirmed = undefined;
    const events = response.events.map(eventAnswer);
    // The creation response is ahead of a watch that starts in the past.
    if (!response.created || this.#nextRevision === 0) {
      const revision = events.at(-1)?.kv.modRevision ?? Number(response.header?.revision ?? 0n);
      this.#nextRevision = Math.max(this.#nextRevision, revision + 1);
    }
    if (!this.#receiver.told(events, this.#nextRevision - 1)) this.#call?.pause();
  }
}

function createRequest({ key, rangeEnd, startRevision }: WatchedRange): pb.WatchRequest {
  const value = { key, rangeEnd, startRevision: BigInt(startRevision), progressNotify: true };
  return create(pb.WatchRequestSchema, { requestUnion: { case: 'createRequest', value } });
}

function canceled({ compactRevision, cancelReason }: pb.WatchResponse): QuorateError {
  if (compactRevision > 0n) return historyGone(Number(compactRevision));
  const text = cancelReason === '' ? 'the watch was canceled' : cancelReason;
  return new QuorateError(codeOfText(text) ?? 'watch-canceled', text);
}
