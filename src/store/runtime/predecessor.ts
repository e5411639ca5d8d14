/** After a restart, frees the locks and queue items of the previous process without waiting for its TTL. */
import type { SessionFile } from '../../ports/session-file.ts';
import type { Core } from './core.ts';
import { hasCode } from './failures.ts';

/** Never rejects: a failure only means that a session expires on its own. */
export async function replacePredecessor(
  { client, logger, sessions }: Core,
  file: SessionFile,
): Promise<void> {
  sessions.onOpened = (lease) => {
    try {
      file.write(lease);
    } catch (err) {
      logger.warn(
        { err },
        'could not write the session file; after a crash, locks stay held for sessionTtlMs',
      );
    }
  };
  try {
    const lease = file.read();
    if (lease !== undefined)
      await client.retry({}, (limits) => client.backend.revokeLease(lease, limits));
  } catch (err) {
    if (hasCode(err, 'lease-not-found')) return;
    logger.warn(
      { err },
      "could not end the previous process's session; its locks stay held for sessionTtlMs",
    );
  }
}
