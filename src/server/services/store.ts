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

/** gRPC has no field for `maybeApplied`, so such an error must not get a status that means "rejected". */
export function keepDoubt(error: unknown): never {
  if (!(error instanceof QuorateError) || !error.maybeApplied) throw error;
  const { code } = statusOfError(error);
  if (code === statusCodes.unavailable || code === statusCodes.cancelled) throw error;
  throw rpcError(statusOf(error.retryable ? 'unavailable' : 'unknown', error.message));
}
