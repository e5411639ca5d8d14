/** Handlers for etcd's Watch service. Each call maps to one key-value watch stream. */

import { exact } from '../../etcd/convert/requests.ts';
import { WatchAnswers } from '../../etcd/convert/watch-answers.ts';
import { statusOfError } from '../../etcd/errors.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { StreamHandler } from '../../grpc/server-call.ts';
import type { WatchSink, WatchStream } from '../../kv/api.ts';
import {
  credentialsOf,
  refuseOnLearner,
  refuseWithoutLeader,
  requiresLeader,
  type ServiceHost,
} from './context.ts';
import type { Handlers } from './registry.ts';

/** The maximum requests queued during authentication. Beyond it, the stream is paused. */
const waitingMax = 1_000;
/** How far a response may exceed the request size limit, to allow for its envelope. */
const fragmentOverheadBytes = 512 * 1024;

export function watchHandlers(host: ServiceHost): Handlers<typeof pb.Watch> {
  const { kv } = host;
  const answers = new WatchAnswers(kv);
  return {
    watch(call): StreamHandler<pb.WatchRequest> {
      const sink: WatchSink = {
        send: (response) => call.send(answers.of(response)),
        ended: (error) => call.finish(statusOfError(error)),
      };
      let stream: WatchStream | undefined;
      let waiting: pb.WatchRequest[] = [];
      const take = (request: pb.WatchRequest): void => {
        if (stream === undefined) {
          waiting.push(request);
          if (waiting.length >= waitingMax) call.pause();
        } else handle(stream, request);
      };
      const begin = async (): Promise<void> => {
        refuseOnLearner(kv);
        refuseWithoutLeader(kv, call);
        const credentials = credentialsOf(host, call);
        // An invalid token fails the stream, which clients retry. They give up on a rejected watch.
        await kv.identify(credentials);
        if (call.over) return;
        stream = kv.watch(sink, {
          credentials,
          requireLeader: requiresLeader(call),
          fragmentBytesMax: host.requestBytesMax + fragmentOverheadBytes,
        });
        for (const request of waiting) handle(stream, request);
        waiting = [];
        call.resume();
      };
      begin().catch((error) => call.finish(statusOfError(error)));
      return {
        received: take,
        // As in etcd, a client that half-closes the stream keeps receiving events.
        ended: () => {},
        drained: () => stream?.resume(),
        over: () => stream?.close(),
      };
    },
  };
}

function handle(stream: WatchStream, { requestUnion }: pb.WatchRequest): void {
  switch (requestUnion.case) {
    case 'createRequest': {
      const { value } = requestUnion;
      const { NOPUT, NODELETE } = pb.WatchCreateRequest_FilterType;
      return stream.create({
        key: value.key,
        rangeEnd: value.rangeEnd,
        startRevision: exact(value.startRevision),
        progressNotify: value.progressNotify,
        noPut: value.filters.includes(NOPUT),
        noDelete: value.filters.includes(NODELETE),
        prevKv: value.prevKv,
        watchId: value.watchId,
        fragment: value.fragment,
      });
    }
    case 'cancelRequest':
      return stream.cancel(requestUnion.value.watchId);
    case 'progressRequest':
      return stream.progress();
    default:
      // An empty request is ignored, as in etcd.
      return;
  }
}
