/** Streams a snapshot from a server's Maintenance service, only as fast as it is consumed. */
import { create } from '@bufbuild/protobuf';
import type { QuorateError } from '../../base/errors.ts';
import { methodOf } from '../../etcd/methods.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { type Status, statusCodes } from '../../grpc/status.ts';
import type { EtcdConnections } from './etcd-connections.ts';

export async function* etcdSnapshot(
  connections: EtcdConnections,
): AsyncGenerator<Uint8Array, void> {
  const chunks: Uint8Array[] = [];
  let end: QuorateError | undefined;
  let wake = (): void => {};
  const stream = await connections.stream(methodOf(pb.Maintenance.method.snapshot), {
    received({ blob }) {
      chunks.push(blob);
      stream.pause();
      wake();
    },
    ended(error) {
      end = error;
      wake();
    },
  });
  try {
    stream.send(create(pb.SnapshotRequestSchema));
    stream.end();
    while (chunks.length > 0 || end === undefined) {
      if (chunks.length > 0) yield chunks.shift()!;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
          stream.resume();
        });
    }
    if ((end.details?.status as Status | undefined)?.code !== statusCodes.ok) throw end;
  } finally {
    if (end === undefined) stream.cancel();
  }
}
