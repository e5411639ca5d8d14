/** One request to the channel hub, with clear errors for clusters that have none. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { decodePacket, encodePacket, type Packet, statuses } from '../../kv/channels/protocol.ts';
import { hasCode, isQuorateError } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';

const attemptMsMax = 3_000;

/** @returns undefined if the hub does not know the session */
export async function callHub(
  { backend, closed }: RetryingClient,
  request: Partial<Packet>,
  signal: CancelSignal = closed,
): Promise<Packet | undefined> {
  let response: Packet;
  try {
    const timeoutMs = (request.waitMs ?? 0) + attemptMsMax;
    response = decodePacket(await backend.native(encodePacket(request), { signal, timeoutMs }));
  } catch (cause) {
    // Over gRPC, only the text of an older member's error survives.
    if (isQuorateError(cause) && cause.message.includes('unknown store request kind'))
      throw olderMembers();
    if (hasCode(cause, 'malformed-message')) throw olderMembers(cause);
    if (!hasCode(cause, 'native-store-required')) throw cause;
    const text = 'cannot use channels on plain etcd: use Quorate members of release 0.6 or later';
    throw new QuorateError('native-store-required', text, { details: { feature: 'channels' } });
  }
  if (response.type === statuses.olderMembers) throw olderMembers();
  return response.type === statuses.ok ? response : undefined;
}

function olderMembers(cause?: unknown): QuorateError {
  const text =
    'a member runs 0.5 or older, but channels need release 0.6 on every member: upgrade it, or use a topic';
  return new QuorateError('version-mismatch', text, { cause });
}
