/** Asks a member what uses the store's space. */
import type { SpaceUsage } from '../../kv/space/usage.ts';
import { decodeMessage, encodeMessage, messageKinds } from '../../primitives/native/protocol.ts';
import type { AttemptLimits, Backend } from '../backends/backend.ts';
import { hasCode } from '../backends/calls/failures.ts';

const unsupported = ['native-store-required', 'unknown-command'] as const;

/** Resolves to undefined on plain etcd, and without a store. */
export async function spaceUsage(
  backend: Backend,
  limits: AttemptLimits,
): Promise<SpaceUsage | undefined> {
  try {
    const response = await backend.native(encodeMessage(messageKinds.usage, '{}'), limits);
    return decodeMessage<SpaceUsage>(response).header;
  } catch (error) {
    if (unsupported.some((code) => hasCode(error, code))) return undefined;
    throw error;
  }
}
