/**
 * For one lease after a recovery, a claim reaches the bucket before its handler runs. Otherwise a job that
 * crashes the only replica would lose its attempt with every recovery, and never run out of them.
 */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { spansRestore } from '../../member/backup/restore-bumps.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import type { ClusterMode } from './cluster-mode.ts';

export class ClaimFlushes {
  readonly #client: RetryingClient;
  readonly #cluster: Pick<ClusterMode, 'status'>;
  /** The revision of a claim that needed no flush. No other does until the next restore. */
  #clearRevision = 0;

  constructor(client: RetryingClient, cluster: Pick<ClusterMode, 'status'>) {
    this.#client = client;
    this.#cluster = cluster;
  }

  mayBeNeeded(revision: number): boolean {
    return spansRestore(this.#clearRevision, revision);
  }

  /** Resolves once the handler of the claim at this revision may run, or a signal has fired. */
  async flush(revision: number, signals: readonly CancelSignal[]): Promise<void> {
    const client = this.#client;
    const signal = new CancelController();
    const unlisten = whenFired(signals, (reason) => signal.fire(reason));
    await client.persist({ action: 'upload a claim after a recovery', signal }, () =>
      client.retry({ signal }, async (limits) => {
        if ((await this.#cluster.status(limits))?.flushesClaims)
          await client.backend.flush(limits, false);
        else this.#clearRevision = revision;
      }),
    );
    unlisten();
  }
}
