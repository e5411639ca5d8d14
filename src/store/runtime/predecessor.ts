/** After a restart, frees the locks and queue items of the previous process without waiting for its TTL. */
import { CancelController } from '../../base/cancel-signal.ts';
import type { SessionFile } from '../../ports/session-file.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { Core } from './core.ts';

/**
 * How long opening waits for the old session to be revoked. The request then goes on in the
 * background.
 */
const waitMsMax = 1_000;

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
  const ended = new CancelController();
  try {
    const lease = file.read();
    if (lease === undefined) return;
    void client
      .persist({ action: "end the previous process's session" }, () =>
        client
          .retry({}, (limits) => client.backend.call('revokeLease', lease, limits))
          .catch((error: unknown) => {
            if (!hasCode(error, 'lease-not-found')) throw error;
          }),
      )
      .then(() => ended.fire(undefined));
  } catch (err) {
    return logger.warn(
      { err },
      "could not read the session file; the previous process's locks stay held for sessionTtlMs",
    );
  }
  await client.rest(waitMsMax, ended);
}
