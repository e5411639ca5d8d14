/** Reads a machine's head from the store. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { latin1Bytes } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { getKey } from '../../primitives/keys.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import type { Core } from '../runtime/core.ts';
import { decodeHead, type Head, headKey } from './layout.ts';

/** The calls that wait for this read count towards `pendingBytesMax` already, and must not keep it out. */
const getHead = { ...getKey, isEssential: () => true };

/** A linearizable read, which shares a request with the other reads of this turn. */
export async function currentHead(
  { executor }: Core,
  prefix: ByteString,
  limits: Limits,
): Promise<Head | undefined> {
  const { value, blobs } = await executor.run(getHead, prefix + headKey, limits);
  return value === null ? undefined : decodeHead(blobs[0]!, value[0]);
}

/** Revision 0 is the current one. @throws QuorateError `compacted` */
export async function headAt(
  { client }: Core,
  prefix: ByteString,
  { revision, signal }: { readonly revision: number; readonly signal?: CancelSignal },
): Promise<Head | undefined> {
  const request = rangeRequest(latin1Bytes(prefix + headKey), { revision });
  const [kv] = (await client.range(request, { signal })).kvs;
  return kv && decodeHead(kv.value, kv.modRevision);
}
