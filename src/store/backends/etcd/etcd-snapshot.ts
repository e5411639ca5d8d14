/** Downloads a snapshot over the connections of an etcd backend. */
import { downloadSnapshot } from '../../../etcd/snapshot-download.ts';
import { type Status, statusCodes } from '../../../grpc/status.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { EtcdConnections } from './etcd-connections.ts';

export async function* etcdSnapshot(
  connections: EtcdConnections,
  clock: Clock,
): AsyncGenerator<Uint8Array, void> {
  const responses = downloadSnapshot(clock, (method, { received, ended }) =>
    connections.stream(method, {
      received,
      ended(error) {
        const status = error.details?.status as Status | undefined;
        ended(status?.code === statusCodes.ok ? undefined : error);
      },
    }),
  );
  for await (const { blob } of responses) yield blob;
}
