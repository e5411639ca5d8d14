/** One request to the channel hub, with clear errors for clusters that have none. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { decodePacket, encodePacket, type Packet, statuses } from '../../kv/channels/protocol.ts';
import { hasCode } from '../backends/calls/failures.ts';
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
    if (!hasCode(cause, 'native-store-required')) throw cause;
    const text = 'cannot use channels on plain etcd: use Quorate members';
    throw new QuorateError('native-store-required', text, { details: { feature: 'channels' } });
  }
  return response.type === statuses.ok ? response : undefined;
}
