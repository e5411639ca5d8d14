/** The metrics of limiters, caches, local sessions, outboxes and channels. They need no quorum. */
import type { Registry } from '../../member/monitoring/prometheus.ts';
import { linkOf } from '../channels/link.ts';
import { addLocalMetric, type Sample } from '../local/local-metric.ts';
import { type LocalCopy, localStateOf } from '../local/local-state.ts';
import { relaysOf } from '../outbox/outbox.ts';
import type { Relay } from '../outbox/relay.ts';
import type { Core } from '../runtime/core.ts';
import { addSharedCacheMetrics } from '../shared-cache/open-caches.ts';

export function addLocalMetrics(core: Core, registry: Registry): void {
  const { copies, limiters } = localStateOf(core);
  const add = (name: string, help: string, labelNames: string[], read: () => Sample[]): void =>
    addLocalMetric(registry, { name, help, labelNames }, read);

  const ofCopies = (name: string, help: string, read: (copy: LocalCopy) => number): void =>
    add(`local_${name}`, help, ['kind', 'name'], () =>
      copies
        .map((copy): Sample => [[copy.kind, copy.name], read(copy)])
        .filter(([, value]) => Number.isFinite(value)),
    );
  ofCopies('hits_total', 'Lookups that the local copy served.', ({ hits }) => hits);
  ofCopies('misses_total', 'Lookups that needed the store or a loader.', ({ misses }) => misses);
  ofCopies('copy_bytes', 'The memory that counts towards bytesMax.', ({ bytes }) => bytes);
  ofCopies(
    'copy_age_seconds',
    'The time since the local copy was last proven current.',
    ({ feed }) => feed.ageMs / 1000,
  );

  addSharedCacheMetrics(core, registry);

  const ofLimiters = (name: string, help: string, field: 'reports' | 'late' | 'overflows'): void =>
    add(`limiter_${name}`, help, ['limiter'], () =>
      [...limiters].map(([limiter, stats]) => [[limiter], stats[field]]),
    );
  ofLimiters('reports_total', 'Reports that this instance sent to the store.', 'reports');
  ofLimiters('late_reports_total', 'Reports that failed or took longer than waitMs.', 'late');
  ofLimiters('overflows_total', 'Calls beyond the cap on keys or reports in flight.', 'overflows');

  const ofRelays = (name: string, help: string, read: (stats: Relay['stats']) => number): void =>
    add(`outbox_${name}`, help, ['outbox'], () =>
      [...relaysOf(core)].map(([outbox, { stats }]) => [[outbox], read(stats)]),
    );
  ofRelays('blocked_rows', 'Rows that cannot be pushed.', ({ blockedRows }) => blockedRows);
  ofRelays('full_tenants', 'Tenants whose rows wait for room.', ({ fullTenants }) => fullTenants);
  ofRelays(
    'last_read_timestamp_seconds',
    'When the relay last read the table.',
    ({ readAtMs }) => readAtMs / 1000,
  );

  add(
    'channel_dropped_messages_total',
    'Messages from or for this instance that were dropped, by where that happened.',
    ['at'],
    () => Object.entries(linkOf(core).dropped).map(([at, count]) => [[at], count]),
  );
}
