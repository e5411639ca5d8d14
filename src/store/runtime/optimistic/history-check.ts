/**
 * Warns if etcd is never compacted, because every rate-limit and queue operation adds history
 * there.
 */
import { rangeRequest } from '../../../mvcc/make-request.ts';
import { hasCode } from '../../backends/calls/failures.ts';
import type { RetryingClient } from '../../backends/calls/retrying-client.ts';
import { ownPrefix } from '../../backends/key-layout.ts';

/**
 * The revision of the first check: about 1 % of the history that fits into etcd's default quota.
 */
const firstCheckRevision = 50_000;

export class HistoryCheck {
  readonly #client: RetryingClient;
  #nextRevision = firstCheckRevision;

  constructor(client: RetryingClient) {
    this.#client = client;
  }

  /** Checks each time the revision has doubled. */
  observe(revision: number): void {
    const { logger, metricsRegistry } = this.#client.backend;
    // Skip an embedded member (the only backend with a metrics registry), because it always
    // compacts.
    if (revision < this.#nextRevision || metricsRegistry !== undefined) return;
    this.#nextRevision = 2 * revision;
    this.#client.range(rangeRequest(`${ownPrefix}receipt/`, { revision: 1 })).then(
      () =>
        logger.warn(
          { revision },
          'this etcd has never been compacted, and history will fill its quota: start it with --auto-compaction-retention=1h',
        ),
      (err: unknown) => {
        if (!hasCode(err, 'compacted')) logger.debug({ err }, 'could not check for compaction');
      },
    );
  }
}
