/** Both ends of a backend that is used over a channel, from another thread or process. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { type HasHistory, KnownHistory } from '../../cluster/history.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Backend } from '../backends/backend.ts';
import { describeMetrics, LiveRegistry, snapshotOf } from '../backends/live-registry.ts';
import { proxyBackup, serveBackups } from './backups.ts';
import { ConsoleProxy } from './console-proxy.ts';
import type { MainChannel, WorkerChannel } from './protocol.ts';
import { proxyWatches, serveWatches } from './watches.ts';

const obstacleEveryMs = 250;

/** Serves the calls of {@link proxyBackend}, and releases their resources when the channel ends. */
export function serveBackend(channel: WorkerChannel, backend: Backend & HasHistory): void {
  channel.serve({
    native: (request, limits) => backend.native(request, limits),
    transact: (request, limits) => backend.transact(request, limits),
    range: (request, limits) => backend.range(request, limits),
    grantLease: (ttlSeconds, limits) => backend.grantLease(ttlSeconds, limits),
    keepLease: (id, limits) => backend.keepLease(id, limits),
    revokeLease: (id, limits) => backend.revokeLease(id, limits),
    members: (_, limits) => backend.members(limits),
    fault: (_, limits) => backend.fault?.(limits),
    metrics: () => snapshotOf(backend.metricsRegistry),
  });
  serveBackups(channel, backend);
  serveWatches(channel, backend);
  const unfollow = LiveRegistry.follow(backend.metricsRegistry, (metrics) =>
    channel.notify('metricsAdded', describeMetrics(metrics)),
  );
  const unlisten = backend.history?.follow((history) => channel.notify('history', history));
  let cancel: Cancel;
  const reportObstacle = (reported: string): void => {
    const { obstacle = '', clock } = backend;
    if (obstacle !== reported) channel.notify('obstacle', obstacle);
    cancel = clock.after(obstacleEveryMs, () => reportObstacle(obstacle));
  };
  reportObstacle('');
  whenFired([channel.ended], () => {
    unfollow();
    unlisten?.();
    cancel();
  });
}

/** Call it before the other end starts to serve. `ended` fires when that end has stopped. */
export function proxyBackend(
  channel: MainChannel,
  { clock, random, logger }: Pick<Backend, 'clock' | 'random' | 'logger'>,
  ended: CancelSignal,
): Omit<Backend, 'onEnd' | 'close'> & HasHistory {
  let obstacle = '';
  const history = new KnownHistory();
  const metricsRegistry = new LiveRegistry(() =>
    channel.call('metrics', undefined).catch((err: unknown) => {
      // The registry may be merged into the application's, whose scrape must not fail.
      logger.warn({ err }, "could not read the member's metrics");
      return [];
    }),
  );
  channel.serve({
    history: (served) => void history.advance(served),
    metricsAdded: (metrics) => metricsRegistry.include(metrics),
    obstacle: (text) => {
      obstacle = text;
    },
  });
  return {
    clock,
    random,
    logger,
    metricsRegistry,
    history,
    consoleHost: new ConsoleProxy(channel, ended, logger),
    get obstacle() {
      return obstacle;
    },
    native: (bytes, limits) => channel.call('native', bytes, limits),
    transact: (txn, limits) => channel.call('transact', txn, limits),
    range: (range, limits) => channel.call('range', range, limits),
    watch: proxyWatches(channel),
    grantLease: (ttlSeconds, limits) => channel.call('grantLease', ttlSeconds, limits),
    keepLease: (id, limits) => channel.call('keepLease', id, limits),
    revokeLease: (id, limits) => channel.call('revokeLease', id, limits),
    members: (limits) => channel.call('members', undefined, limits),
    fault: (limits) => channel.call('fault', undefined, limits),
    backup: () => proxyBackup(channel),
  };
}
