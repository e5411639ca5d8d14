/** A member's part in `quorate finalize --release`. */
import { QuorateError } from '../../base/errors.ts';
import { latestRelease, releaseNumber } from '../../base/features.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Engine } from '../../engine/engine.ts';
import type { MemberManager } from './manager.ts';

/**
 * Asks the coordinator to end the rollback window. Without a manager, there is none.
 * @throws QuorateError `version-mismatch`, or `no-leader` until the level is active and recorded, so that the caller retries
 */
export async function finalizeRelease(
  engine: Engine,
  manager: MemberManager | undefined,
): Promise<void> {
  const isActive = engine.knows(latestRelease);
  if (!isActive && engine.peers.anyLacks(engine.cluster.participants, latestRelease))
    throw olderReplicaError();
  await manager?.answer(encodeJson({ type: 'finalize' }));
  if (isActive) return;
  throw new QuorateError(
    'no-leader',
    'the release is not active yet: every member must be online, or removed',
  );
}

export function olderReplicaError(cause?: unknown): QuorateError {
  const text = `cannot end the rollback window while a replica runs a release before ${releaseNumber(latestRelease)}: finish the deploy first, or run the command with the replicas' release. A dead member counts until it is removed`;
  return new QuorateError('version-mismatch', text, { cause });
}
