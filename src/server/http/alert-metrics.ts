/** The metrics of docs/operations/monitoring.md's alerts, under the names that a store gives them. */
import { QuorateError } from '../../base/errors.ts';
import { scheduleHealth } from '../../console/schedule-health.ts';
import type { Kv } from '../../kv/api.ts';
import type { Member } from '../../member/member.ts';
import type { Ports } from '../../ports/ports.ts';
import type { Credentials } from '../../ports/streams.ts';
import { headLines } from './histogram.ts';

/** @param credentials the certificates in use, for clients and for peers */
export async function alertMetrics(
  { member, kv }: { readonly member: Member; readonly kv: Kv },
  { clock, streams, logger }: Pick<Ports, 'clock' | 'streams' | 'logger'>,
  credentials: readonly (Credentials | undefined)[],
): Promise<string> {
  const schedules = await scheduleHealth(kv, clock).catch((err: unknown) => {
    if (!(err instanceof QuorateError)) throw err;
    logger.debug({ err }, 'the metrics of schedules were left out of this scrape');
  });
  if (member.isClosing) return '';
  const { dbSizeInUseBytes, dbSizeQuotaBytes } = kv.figures;
  const endsMs = credentials.flatMap(
    (each) => (each && streams.certificates?.validity(each)?.untilMs) ?? [],
  );
  const lines = [
    gauge('store_used_bytes', 'Bytes that count towards the quota.', dbSizeInUseBytes),
    gauge('store_quota_bytes', 'The size at which new data is rejected.', dbSizeQuotaBytes),
    gauge(
      'tls_certificate_expiry_timestamp_seconds',
      'When the first TLS certificate in use, or one of its issuers, expires.',
      endsMs.length === 0 ? undefined : Math.min(...endsMs) / 1000,
    ),
    gauge(
      'schedule_last_run_failed',
      'Whether the last run of any schedule failed on all attempts.',
      schedules ? Number(schedules.hasFailed) : undefined,
    ),
    gauge(
      'schedule_next_run_timestamp_seconds',
      'The earliest next run of any schedule.',
      schedules?.nextMs && schedules.nextMs / 1000,
    ),
    gauge('backup_age_seconds', 'Has no value, because a server has no bucket.', undefined),
    gauge('cluster_recoveries', 'Always 0, because a server never recovers by itself.', 0),
  ];
  return `${await member.metrics()}${lines.flat().join('\n')}\n`;
}

function gauge(name: string, help: string, value: number | undefined): string[] {
  const sample =
    value === undefined ? [] : [`quorate_${name} ${value === Infinity ? '+Inf' : value}`];
  return [...headLines(`quorate_${name}`, 'gauge', help), ...sample];
}
