/** The gRPC service for the native commands of `quorate/store`. etcd has no such service. */
import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';
import { statusOfError } from '../../etcd/errors.ts';
import { type Store, StoreMessageSchema } from '../../etcd/proto/gen/quoratepb/store_pb.ts';
import { rpcError, statusCodes, statusOf } from '../../grpc/status.ts';
import { optionsOf, type ServiceHost } from './context.ts';
import type { Handlers } from './registry.ts';

export function storeHandlers(host: ServiceHost): Handlers<typeof Store> {
  const handle: Handlers<typeof Store>['call'] = async (request, call) => {
    const options = await optionsOf(host, call);
    const payload = await host.kv.storeRequest(request.payload, options).catch(keepDoubt);
    return create(StoreMessageSchema, { payload });
  };
  return { call: handle, poll: handle };
}

/**
 * Rethrows an error. One with `maybeApplied` gets a gRPC status that leaves the outcome open,
 * because gRPC has no such field and other statuses would mean that the request had no effect.
 */
export function keepDoubt(error: unknown): never {
  if (!(error instanceof QuorateError) || !error.maybeApplied) throw error;
  const { code } = statusOfError(error);
  if (code === statusCodes.unavailable || code === statusCodes.cancelled) throw error;
  throw rpcError(statusOf(error.retryable ? 'unavailable' : 'unknown', error.message));
}
