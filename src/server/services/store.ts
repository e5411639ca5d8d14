/** The gRPC service for the native commands of `quorate/store`. etcd has no such service. */
import { create } from '@bufbuild/protobuf';
import { type Store, StoreMessageSchema } from '../../etcd/proto/gen/quoratepb/store_pb.ts';
import { optionsOf, type ServiceHost } from './context.ts';
import type { Handlers } from './registry.ts';

export function storeHandlers(host: ServiceHost): Handlers<typeof Store> {
  const handle: Handlers<typeof Store>['call'] = async (request, call) => {
    const payload = await host.kv.storeRequest(request.payload, await optionsOf(host, call));
    return create(StoreMessageSchema, { payload });
  };
  return { call: handle, poll: handle };
}
