/** Runs on the worker thread: opens the member and serves the main thread's calls. */
import { QuorateError } from '../../../base/errors.ts';
import { version } from '../../../base/version.ts';
import type { LogFacts, Logger } from '../../../ports/logger.ts';
import type { Ports } from '../../../ports/ports.ts';
import type { ThreadPort } from '../../../ports/thread.ts';
import type { Backend, BackendCloseOptions } from '../backend.ts';
import { openBackend } from '../embedded/open-backend.ts';
import { serveBackend } from './backend-calls.ts';
import { joinBucket } from './bucket-calls.ts';
import { Channel } from './channel.ts';
import { releaseMainThread } from './process-exit.ts';
import type { LogLevel, OpenRequest, WorkerChannel } from './protocol.ts';
import { serveRenewals } from './renewal.ts';

export function hostMember(
  port: ThreadPort,
  makePorts: (options: { dataDir: string; logger: Logger }) => Ports,
  serveConsoles: (channel: WorkerChannel, backend: Backend, instance: string) => void,
): void {
  const channel: WorkerChannel = new Channel(port);
  const stop = new AbortController();
  let opened: Promise<Backend> | undefined;
  let isOpen = false;
  let closing: Promise<void> | undefined;
  const close = (backend: Backend, how?: BackendCloseOptions): Promise<void> => {
    closing ??= backend.close(how);
    return closing;
  };
  const open = async (request: OpenRequest): Promise<Backend> => {
    const { options, hostedBucket, verbose, version: wanted } = request;
    if (wanted !== version) {
      const text = `the program was bundled with quorate ${wanted}, but ${version} is installed: \`thread: true\` needs the same version`;
      throw new QuorateError('invalid-config', text);
    }
    const logger = forwardingLogger(channel, verbose, {});
    const ports = makePorts({ dataDir: options.dataDir, logger });
    const bucket =
      hostedBucket && joinBucket(channel, options.cluster?.bucket, hostedBucket, ports.clock);
    const backend: Backend = await openBackend(ports, {
      ...options,
      ...(bucket && { cluster: { ...options.cluster, bucket } }),
      logger,
      signal: stop.signal,
    });
    isOpen = true;
    serveBackend(channel, backend);
    serveConsoles(channel, backend, options.name ?? '');
    serveRenewals(channel, backend, port.sharedNowMs, options.blockedMsMax);
    channel.serve({ leaseReads: (board) => backend.leaseReads(board) });
    backend.onEnd((error) => channel.notify('ended', error));
    channel.serve({ retire: (is) => backend.retire(is), close: (how) => close(backend, how) });
    return backend;
  };
  channel.serve({
    abort: () => stop.abort(),
    ping: () => {},
    open: async (request) => {
      opened = open(request);
      return { pollMs: (await opened).pollMs };
    },
    exit: (closed) => {
      if (!isOpen) stop.abort();
      // Nobody is left to hear of a failure: the main thread reads no more messages.
      const ended = Promise.allSettled([opened?.then((backend) => close(backend))]);
      void ended.then(() => releaseMainThread(closed));
    },
  });
}

function forwardingLogger(channel: WorkerChannel, verbose: boolean, bound: LogFacts): Logger {
  const forward = (level: LogLevel) => (fields: LogFacts, message: string) =>
    channel.notify('log', { level, facts: { ...bound, ...fields }, message });
  return {
    debug: verbose ? forward('debug') : () => {},
    info: verbose ? forward('info') : () => {},
    warn: forward('warn'),
    error: forward('error'),
    child: (fields) => forwardingLogger(channel, verbose, { ...bound, ...fields }),
  };
}
