/** The options of `runService()`, their defaults and their validation. */

import { checkInteger, checkNumber } from '../base/check-number.ts';
import { QuorateError } from '../base/errors.ts';
import { type NamesOf, readOptions, readValue, wrongValue } from '../base/known-options.ts';
import type { ListenAddress } from '../platform/http/service-server.ts';
import type { WithAnyLogger } from '../ports/application-logger.ts';
import type {
  ClusterStoreOptions,
  OpenStoreOptions,
  SharedStoreOptions,
} from '../store/backends/embedded/open-options.ts';
import { type Deadlines, deadlinesOf } from './deadlines.ts';

/** Options of `runService()`. */
export interface ServiceOptions {
  /**
   * The options of `openStore()`. With a bucket, `cluster.recover` is required. `historyMs` defaults to
   * 300,000, and `signal` stops the service as SIGTERM does.
   */
  readonly store: WithAnyLogger<OpenStoreOptions | SharedStoreOptions | ClusterStoreOptions>;
  /** A port, also as text, or the path of a socket. Default: none, so a worker does not listen. */
  readonly port?: number | string | undefined;
  /** The address to listen on, unless `port` is a path. Default: all interfaces. */
  readonly host?: string | undefined;
  /** How long to go on serving after the signal, with `/readyz` failing, before the shutdown. Default 0. */
  readonly shutdownDelayMs?: number | undefined;
  /** How long requests and running work may go on at shutdown. Default 10,000. */
  readonly drainMs?: number | undefined;
  /** How long to wait for handlers after their signal. Default 5,000. */
  readonly graceMs?: number | undefined;
}

export interface ServiceSettings {
  readonly store: ServiceOptions['store'];
  readonly address: ListenAddress | undefined;
  readonly shutdownDelayMs: number;
  readonly deadlines: Deadlines;
}

const optionNames: NamesOf<ServiceOptions> = {
  store: 'object',
  port: true,
  host: 'text',
  shutdownDelayMs: 'number',
  drainMs: 'number',
  graceMs: 'number',
};

/** A new replica copies the history, so it is shorter than that of `openStore()`. */
const historyMsDefault = 300_000;

/** Such as `8080x`, `localhost:8080` or `tcp://10.0.0.1:80`. */
const mistypedPort = /^\d[^/\\]*$|:\d+$/;

/** @throws QuorateError `invalid-config` */
export function serviceSettings(options: ServiceOptions): ServiceSettings {
  options = readOptions(options, optionNames);
  const { store, shutdownDelayMs, drainMs, graceMs } = options;
  if (!store) throw wrongValue('store', store, 'the options of openStore()');
  checkNumber('shutdownDelayMs', shutdownDelayMs, { max: Number.MAX_SAFE_INTEGER });
  checkNumber('drainMs', drainMs);
  checkNumber('graceMs', graceMs);
  readValue('signal', store.signal ?? null, 'signal');
  const { bucket, recover, role, leaveTimeoutMs } = store.cluster ?? {};
  checkNumber('cluster.leaveTimeoutMs', leaveTimeoutMs);
  if (bucket && !recover && role !== 'client') {
    const text =
      "`cluster.recover` is required with a bucket. After most replicas have lost their data, 'auto' restores the store by itself, which can lose writes that were not flushed, and 'manual' waits for an operator";
    throw new QuorateError('invalid-config', text, { details: { setting: 'cluster.recover' } });
  }
  return {
    store: { ...store, historyMs: store.historyMs ?? historyMsDefault },
    address: addressOf(options),
    shutdownDelayMs: shutdownDelayMs ?? 0,
    deadlines: deadlinesOf({ drainMs, graceMs, leaveTimeoutMs }),
  };
}

function addressOf({ port, host }: ServiceOptions): ListenAddress | undefined {
  if (port === undefined) return undefined;
  const isText = typeof port === 'string';
  if (isText ? port.trim() === '' : typeof port !== 'number')
    throw wrongValue('port', port, 'a port or the path of a socket');
  if (isText && Number.isNaN(Number(port))) {
    // It would become a socket file, which no probe finds.
    if (mistypedPort.test(port)) throw wrongValue('port', port, 'a port without a host, or a path');
    return { path: port };
  }
  checkInteger('port', Number(port), 0, 65_535);
  return { port: Number(port), ...(host && { host }) };
}
