/** A watch over etcd's API, which renews a stale token and keeps its revision recent. */
import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../../../base/errors.ts';
import { codeOfText } from '../../../etcd/errors.ts';
import * as pb from '../../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { BackendWatch, WatchedRange, WatchReceiver } from '../backend.ts';
import { historyGone } from '../kv-backend.ts';
import { isStaleToken } from './etcd-errors.ts';
import { eventResult } from './etcd-messages.ts';
import { allWatches, type WatchStream, type WatchStreams } from './etcd-watch-streams.ts';

interface WatchSource {
  readonly streams: WatchStreams;
  isQuorate(): boolean;
}

export class EtcdWatch implements BackendWatch {
  readonly #source: WatchSource;
  readonly #range: WatchedRange;
  readonly #receiver: WatchReceiver;
  #nextRevision: number;
  /**
   * Removes the watch from its stream. Undefined while the watch is paused: it leaves the stream
   * then, because a shared stream cannot wait for one receiver.
   */
  #leave: (() => void) | undefined;
  #previous: WatchStream | undefined;
  #isClosed = false;
  /** A progress revision from etcd that is not yet trusted, because events may still precede it. */
  #unconfirmed: { readonly revision: number; readonly tick: number } | undefined;

  constructor(source: WatchSource, range: WatchedRange, receiver: WatchReceiver) {
    this.#source = source;
    this.#range = range;
    this.#receiver = receiver;
    this.#nextRevision = range.startRevision;
    this.#open(source.streams.shared());
  }

  resume(): void {
    if (this.#leave !== undefined || this.#isClosed) return;
    this.#open(this.#source.streams.shared(), { isResuming: true });
  }

  close(): void {
    this.#isClosed = true;
    this.#pause();
  }

  #pause(): void {
    this.#leave?.();
    this.#leave = undefined;
  }

  #open(stream: WatchStream, { isRenewed = false, isSeparate = false, isResuming = false } = {}) {
    const { streams, isQuorate } = this.#source;
    let mayRenew = !isRenewed;
    const ended = (error: QuorateError): void => {
      if (this.#leave !== leave) return;
      this.#pause();
      // etcd 3.4 reports a watch's stale token as "permission denied".
      if (mayRenew && (isStaleToken(error) || error.code === 'access-denied'))
        return this.#open(streams.shared(stream), { isRenewed: true, isResuming });
      this.close();
      this.#receiver.ended(error);
    };
    const received = (response: pb.WatchResponse, tick: number): void => {
      const { header, created, watchId } = response;
      // The cluster may have been restored while the watch was paused.
      const mayHaveRestarted = created && isResuming && stream !== this.#previous;
      if (header?.clusterId) this.#receiver.servedBy?.(header.clusterId, mayHaveRestarted);
      if (this.#leave !== leave) return;
      if (response.canceled) return ended(canceled(response));
      mayRenew = true;
      this.#previous = stream;
      if (watchId === allWatches && !isQuorate()) return this.#progressed(response, tick);
      this.#deliver(response);
      // A stream reports no progress while one of its watches starts at a future revision, so such
      // a watch moves to a stream of its own.
      const isAhead = created && this.#nextRevision > Number(header?.revision ?? 0n) + 1;
      if (!isAhead || isSeparate || this.#leave !== leave) return;
      this.#pause();
      this.#open(streams.separate(), { isSeparate: true });
    };
    const request = createRequest({ ...this.#range, startRevision: this.#nextRevision });
    const watch = { request, received, ended };
    const leave = (): void => stream.remove(watch);
    this.#leave = leave;
    this.#unconfirmed = undefined;
    stream.add(watch);
  }

  /**
   * Some etcd releases answer a progress request before they have sent all earlier events. So the
   * revision is only a hint, and is passed on once a later progress request has been answered with
   * no event in between.
   */
  #progressed({ header }: pb.WatchResponse, tick: number): void {
    const earlier = this.#unconfirmed;
    if (earlier?.tick === tick) return;
    if (earlier !== undefined) this.#receiver.quiet?.(earlier.revision);
    this.#unconfirmed = { revision: Number(header?.revision ?? 0n), tick };
  }

  #deliver(response: pb.WatchResponse): void {
    this.#unconfirmed = undefined;
    const events = response.events.map(eventResult);
    // A creation response carries the current revision, which a watch on history has not reached
    // yet.
    if (!response.created || this.#nextRevision === 0) {
      const revision = events.at(-1)?.kv.modRevision ?? Number(response.header?.revision ?? 0n);
      this.#nextRevision = Math.max(this.#nextRevision, revision + 1);
    }
    if (!this.#receiver.received(events, this.#nextRevision - 1)) this.#pause();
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
