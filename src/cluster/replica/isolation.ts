/** Tells a cluster that is down from one that runs, but that this replica cannot reach. */
import type { Clock } from '../../ports/clock.ts';
import type { ClusterRecord } from '../record/record.ts';

/** Calls that are further apart belong to separate outages. */
const attemptMsMax = 30_000;

export class Isolation {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #last: { readonly record: ClusterRecord | undefined; readonly atMs: number } | undefined;
  /** When the last two renewals were noticed. One alone may have preceded the outage. */
  #renewed = { previousMs: -Infinity, latestMs: -Infinity };

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Call it whenever no member responds. Returns a message if the lease keeps being renewed. */
  explain(record: ClusterRecord | undefined, detail?: string): string | undefined {
    const nowMs = this.#clock.monotonicMs();
    const last = this.#last;
    this.#last = { record, atMs: nowMs };
    const before = last?.record?.epoch === record?.epoch ? last?.record?.lease : undefined;
    const lease = record?.lease;
    // A revocation raises the count too.
    if (!before || !lease || lease.isRevoked) return undefined;
    const gapMsMax = Math.max(lease.durationMs, attemptMsMax);
    if (nowMs - last!.atMs < gapMsMax && lease.renewals > before.renewals)
      this.#renewed = { previousMs: this.#renewed.latestMs, latestMs: nowMs };
    const { previousMs, latestMs } = this.#renewed;
    const isRepeated = latestMs - previousMs < gapMsMax;
    if (!isRepeated || nowMs - latestMs >= lease.durationMs / 2) return undefined;
    return `the cluster is running, since its lease is being renewed, but this replica reaches no member${detail ? ` (${detail})` : ''}. Replicas must connect to each other directly: check \`advertise\` and the firewall. Cloud Run services, Heroku's Common Runtime and App Runner do not allow that`;
  }
}
