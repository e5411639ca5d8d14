/** Streams a snapshot from a server's Maintenance service, only as fast as it is consumed. */
import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../base/errors.ts';
import type { ClientStream } from '../grpc/client.ts';
import type { Method } from '../grpc/method.ts';
import type { Clock } from '../ports/clock.ts';
import { methodOf } from './methods.ts';
import * as pb from './proto/gen/etcdserverpb/rpc_pb.ts';

/** Long, because a server may prepare the whole snapshot before its first response. */
const silenceMsMax = 600_000;

type SnapshotCall = ClientStream<pb.SnapshotRequest>;

/** Starts the call on the caller's connection. `ended` gets no error if the call succeeded. */
type OpenCall = (
  method: Method<pb.SnapshotRequest, pb.SnapshotResponse>,
  listener: {
    received(response: pb.SnapshotResponse): void;
    ended(error: QuorateError | undefined): void;
  },
) => SnapshotCall | Promise<SnapshotCall>;

/** Yields the server's responses. A consumer that stops early cancels the call. */
export async function* downloadSnapshot(
  clock: Clock,
  open: OpenCall,
): AsyncGenerator<pb.SnapshotResponse, void> {
  const responses: pb.SnapshotResponse[] = [];
  let end: { readonly error: QuorateError | undefined } | undefined;
  let wake = (): void => {};
  const call = await open(methodOf(pb.Maintenance.method.snapshot), {
    received(response) {
      responses.push(response);
      call.pause();
      wake();
    },
    ended(error) {
      end = { error };
      wake();
    },
  });
  try {
    call.send(create(pb.SnapshotRequestSchema));
    call.end();
    while (responses.length > 0 || end === undefined) {
      if (responses.length > 0) yield responses.shift()!;
      else
        await new Promise<void>((resolve, reject) => {
          const cancel = clock.after(silenceMsMax, () => {
            const text = `the server sent no snapshot data for ${silenceMsMax} ms: check its health, or use another member`;
            reject(new QuorateError('timeout', text));
          });
          wake = () => {
            cancel();
            resolve();
          };
          call.resume();
        });
    }
    if (end.error !== undefined) throw end.error;
  } finally {
    if (end === undefined) call.cancel();
  }
}
