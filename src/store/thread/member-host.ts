/** Runs on the worker thread: opens the member and answers the main thread's calls. */
import { QuorateError } from '../../base/errors.ts';
import { version } from '../../base/version.ts';
import type { LogFacts, Logger } from '../../ports/logger.ts';
import type { Ports } from '../../ports/ports.ts';
import type { ThreadPort } from '../../ports/thread.ts';
import type { KvBackend } from '../backends/kv-backend.ts';
import { openBackend } from '../open.ts';
import { serveBackups } from './backups.ts';
import { Channel } from './channel.ts';
import { snapshotOf } from './metrics.ts';
import type { LogLevel, WorkerChannel } from './protocol.ts';
import { serveRenewals } from './renewal.ts';
import { serveWatches } from './watches.ts';

const obstacleEveryMs = 250;

export function hostMember(
  port: ThreadPort,
  makePorts: (options: { dataDir: string; logger: Logger }) => Ports,
  serveConsoles: (channel: WorkerChannel, backend: KvBackend) => void,
): void {
  const channel: WorkerChannel = new Channel(port);
  const stop = new AbortController();
  channel.serve({
    abort: () => stop.abort(),
    open: async ({ options, verbose, version: wanted }) => {
      if (wanted !== version) {
        const text = `the program was bundled with quorate ${wanted}, but ${version} is installed: \`thread: true\` needs the same version`;
        throw new QuorateError('invalid-config', text);
      }
      const logger = forwardingLogger(channel, verbose, {});
      const ports = makePorts({ dataDir: options.dataDir, logger });
      const backend = await openBackend(ports, { ...options, logger, signal: stop.signal });
      serveBackend(channel, backend);
      serveConsoles(channel, backend);
      serveBackups(channel, backend);
      serveWatches(channel, backend);
      serveRenewals(channel, backend, options.blockedMsMax);
      reportObstacle(channel, backend, '');
      return snapshotOf(backend.metricsRegistry);
    },
  });
}

function serveBackend(channel: WorkerChannel, backend: KvBackend): void {
  backend.onEnd((error) => channel.notify('ended', error));
  channel.serve({
    native: (request, limits) => backend.native(request, limits),
    transact: (request, limits) => backend.transact(request, limits),
    range: (request, limits) => backend.range(request, limits),
    grantLease: (ttlSeconds, limits) => backend.grantLease(ttlSeconds, limits),
    keepLease: (id, limits) => backend.keepLease(id, limits),
    revokeLease: (id, limits) => backend.revokeLease(id, limits),
    members: (_, limits) => backend.members(limits),
    metrics: () => snapshotOf(backend.metricsRegistry),
    close: () => backend.close(),
  });
}

function reportObstacle(channel: WorkerChannel, backend: KvBackend, reported: string): void {
  const { obstacle, clock } = backend;
  if (obstacle !== reported) channel.notify('obstacle', obstacle);
  clock.after(obstacleEveryMs, () => reportObstacle(channel, backend, obstacle));
}

function forwardingLogger(channel: WorkerChannel, verbose: boolean, bound: LogFacts): Logger {
  const forward = (level: LogLevel) => (facts: LogFacts, message: string) =>
    channel.notify('log', { level, facts: { ...bound, ...facts }, message });
  return {
    debug: verbose ? forward('debug') : () => {},
    info: verbose ? forward('info') : () => {},
    warn: forward('warn'),
    error: forward('error'),
    child: (facts) => forwardingLogger(channel, verbose, { ...bound, ...facts }),
  };
}
