/** The backend of a store whose member runs on a worker thread. */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { version } from '../../base/version.ts';
import type { Thread } from '../../ports/thread.ts';
import type { Backend } from '../backends/backend.ts';
import { type OpenStoreOptions, storeOn } from '../open.ts';
import { aborted, storeClosed } from '../runtime/deadline.ts';
import { hasCode } from '../runtime/failures.ts';
import type { Store } from '../store.ts';
import { proxyBackup } from './backups.ts';
import { Channel } from './channel.ts';
import { ConsoleProxy, consoleProxies } from './console-proxy.ts';
import { proxyRegistry } from './metrics.ts';
import type { MainChannel, OpenRequest } from './protocol.ts';
import { startRenewal } from './renewal.ts';
import { proxyWatches } from './watches.ts';

type MainPorts = Pick<Backend, 'clock' | 'random' | 'logger'>;

export async function openThreadedStore(
  { clock, random, logger }: MainPorts,
  options: OpenStoreOptions,
  startThread: () => Thread,
): Promise<Store> {
  const request = openRequest(options);
  const { signal } = options;
  if (signal?.aborted) throw aborted(signal.reason);
  const member = new MemberThread(startThread());
  const { channel } = member;
  channel.serve({ log: ({ level, facts, message }) => logger[level](facts, message) });
  const unlisten = whenFired([signal], () => channel.notify('abort', undefined));
  member.ended.addEventListener('abort', unlisten);
  const metrics = await channel.call('open', request).catch(async (error: unknown) => {
    await member.terminate();
    throw hasCode(error, 'aborted') ? aborted(signal?.reason) : error;
  });
  if (signal?.aborted || member.ended.aborted) {
    await member.close();
    throw signal?.aborted ? aborted(signal.reason) : member.ended.reason;
  }
  const backend: Backend = {
    clock,
    random,
    logger,
    metricsRegistry: proxyRegistry(channel, metrics, logger),
    get obstacle() {
      return member.obstacle;
    },
    native: (bytes, limits) => channel.call('native', bytes, limits),
    transact: (txn, limits) => channel.call('transact', txn, limits),
    range: (range, limits) => channel.call('range', range, limits),
    watch: proxyWatches(channel),
    grantLease: (ttlSeconds, limits) => channel.call('grantLease', ttlSeconds, limits),
    keepLease: (id, limits) => channel.call('keepLease', id, limits),
    revokeLease: (id, limits) => channel.call('revokeLease', id, limits),
    renewInBackground: (id, intervalMs) => startRenewal(channel, clock, { id, intervalMs }),
    members: (limits) => channel.call('members', undefined, limits),
    backup: () => proxyBackup(channel),
    onEnd: (listener) => whenFired([member.ended], (error) => listener(error as QuorateError)),
    close: () => member.close(),
  };
  const store = await storeOn(backend, options);
  consoleProxies.set(store, new ConsoleProxy(channel, member.ended, logger));
  return store;
}

/** Tracks the lifetime of the worker and its member. */
class MemberThread {
  readonly channel: MainChannel;
  readonly ended = new CancelController();
  obstacle = '';
  readonly #thread: Thread;
  #running = true;

  constructor(thread: Thread) {
    this.#thread = thread;
    this.channel = new Channel(thread);
    this.channel.serve({
      ended: (error) => this.ended.fire(error),
      obstacle: (text) => {
        this.obstacle = text;
      },
    });
    void thread.exited.then((cause) => {
      const text = `the member's worker thread exited: ${String(cause)}`;
      const error = this.#running
        ? new QuorateError('member-failed', text, { cause })
        : storeClosed();
      this.#running = false;
      this.channel.end(error);
      this.ended.fire(error);
    });
  }

  async close(): Promise<void> {
    try {
      if (this.#running) await this.channel.call('close', undefined);
    } finally {
      await this.terminate();
    }
  }

  terminate(): Promise<void> {
    this.#running = false;
    return this.#thread.terminate();
  }
}

function openRequest({ logger, signal: _, ...options }: OpenStoreOptions): OpenRequest {
  const setting = options.discovery ? 'discovery' : findFunction(options);
  if (setting === undefined) return { version, options, verbose: logger !== undefined };
  const text = `\`${setting}\` cannot be used with \`thread: true\`, because functions cannot be passed to a worker thread: remove one of the two options`;
  throw new QuorateError('invalid-config', text, { details: { setting } });
}

/** The path of the first option that is a function. */
function findFunction(options: unknown): string | undefined {
  if (typeof options !== 'object' || options === null || ArrayBuffer.isView(options))
    return undefined;
  for (const [name, value] of Object.entries(options)) {
    if (typeof value === 'function') return name;
    const path = findFunction(value);
    if (path !== undefined) return `${name}.${path}`;
  }
  return undefined;
}
