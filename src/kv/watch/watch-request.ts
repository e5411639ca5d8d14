/** Builds the watch requests of callers inside the process, which need few of etcd's options. */
import type { WatchCreateRequest } from '../api.ts';

/** Watches all future puts and deletes in a range, unless `options` say otherwise. */
export function watchRequest(
  options: Pick<WatchCreateRequest, 'key' | 'rangeEnd'> & Partial<WatchCreateRequest>,
): WatchCreateRequest {
  return {
    startRevision: 0,
    progressNotify: false,
    noPut: false,
    noDelete: false,
    prevKv: false,
    watchId: 0n,
    fragment: false,
    ...options,
  };
}
