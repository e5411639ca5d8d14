/**
 * The gRPC health service. As in etcd, it reports only liveness, because an orchestrator's restart
 * would not help a member that is waiting for a leader. `/readyz` reports readiness.
 */
import { create } from '@bufbuild/protobuf';
import * as pb from '../../etcd/proto/gen/grpc/health/v1/health_pb.ts';
import { rpcError, statusOf } from '../../grpc/status.ts';
import type { Handlers } from './registry.ts';

const { SERVING, SERVICE_UNKNOWN } = pb.HealthCheckResponse_ServingStatus;

/** @param known the service names; the empty name refers to the whole server */
export function healthHandlers(known: () => ReadonlySet<string>): Handlers<typeof pb.Health> {
  const isKnown = (service: string): boolean => service === '' || known().has(service);
  return {
    async check({ service }) {
      if (!isKnown(service)) throw rpcError(statusOf('not-found', 'unknown service'));
      return create(pb.HealthCheckResponseSchema, { status: SERVING });
    },

    // The status never changes while the stream is open.
    watch: (call) => ({
      received({ service }) {
        const status = isKnown(service) ? SERVING : SERVICE_UNKNOWN;
        call.send(create(pb.HealthCheckResponseSchema, { status }));
      },
      ended: () => {},
    }),
  };
}
