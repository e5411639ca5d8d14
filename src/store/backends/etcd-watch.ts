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
const progressRequest = create(pb.WatchRequestSchema, {
  requestUnion: { case: 'progressRequest', value: {} },
});

export class EtcdWatch implements BackendWatch {
  readonly #connections: EtcdConnections;
  readonly #range: WatchedRange;
  readonly #receiver: WatchReceiver;
  readonly #stopProgress: () => void;
  #nextRevision: number;
  #call: ClientStream<pb.WatchRequest> | undefined;
  #isClosed = false;

  constructor(source: WatchSource, range: WatchedRange, receiver: WatchReceiver) {
    this.#connections = source.connections;
    this.#range = range;
    this.#receiver = receiver;
    this.#nextRevision = range.startRevision;
    this.#stopProgress = keepProgressing(source.clock, () => {
      // Some etcd releases report requested progress ahead of unsent events, which would lose them.
      if (source.isQuorate()) this.#call?.send(progressRequest);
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
      this.#deliver(response);
    };
    this.#connections.stream(watchMethod, { received, ended }, { renewToken }).then(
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

  #deliver(response: pb.WatchResponse): void {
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
