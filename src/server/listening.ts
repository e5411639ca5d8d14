/** A server's client listeners: one per address, all with the same handler. */

import { readOptions } from '../base/known-options.ts';
import type { Endpoint } from '../etcd/urls.ts';
import { addressText } from '../etcd/urls.ts';
import {
  readCredentials,
  type TlsReader,
  watchCredentials,
} from '../member/tls/read-credentials.ts';
import { tlsFileNames } from '../ports/access-fields.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Http, HttpExchange, HttpLimits, HttpListener } from '../ports/http.ts';
import { settled } from '../ports/settled.ts';
import type { Address, Credentials } from '../ports/streams.ts';
import type { TlsFiles } from './settings/settings.ts';
import { namingFile } from './tls.ts';

/** Dependencies of the listeners. */
export interface ListeningHost extends TlsReader {
  readonly http: Http;
}

/** Options of {@link Listening.open}. */
export interface ListeningOptions {
  /** The URLs to listen on. */
  readonly endpoints: readonly Endpoint[];
  /** The certificate files, required if any endpoint uses TLS. */
  readonly tls: TlsFiles | undefined;
  /** Connection limits and timeouts of each listener. */
  readonly limits: HttpLimits;
  /** Called for each HTTP request. */
  readonly handle: (exchange: HttpExchange) => void;
}

/** A set of open listeners. */
export class Listening {
  /** The certificates in use. @internal */
  credentials: Credentials | undefined;
  readonly #listeners: readonly { readonly listener: HttpListener; readonly secure: boolean }[];
  readonly #stopWatching: Cancel | undefined;

  /** Use {@link Listening.open}. */
  constructor(
    listeners: readonly { readonly listener: HttpListener; readonly secure: boolean }[],
    stopWatching: Cancel | undefined,
  ) {
    this.#listeners = listeners;
    this.#stopWatching = stopWatching;
  }

  /** Opens all listeners or none. Throws the errors of {@link Http.listen}. */
  static async open(host: ListeningHost, options: ListeningOptions): Promise<Listening> {
    const { endpoints, tls, limits, handle } = readOptions(options, {
      endpoints: 'list',
      tls: tlsFileNames,
      limits: 'object',
      handle: 'function',
    });
    const credentials = tls === undefined ? undefined : await readCredentials(host, tls);
    const open: { listener: HttpListener; secure: boolean }[] = [];
    try {
      for (const { endpoint, secure, alsoPlain } of places(endpoints)) {
        const listener = await listen(host, endpoint, {
          limits,
          handle,
          alsoPlain,
          ...(secure ? { tls: tls!, credentials: credentials! } : {}),
        });
        open.push({ listener, secure });
      }
    } catch (error) {
      for (const { listener } of open) listener.close(0, () => {});
      throw namingFile(error, tls, 'client');
    }
    const use = (renewed: Credentials): void => {
      for (const { listener, secure } of open) if (secure) listener.reload(renewed);
      listening.credentials = renewed;
    };
    const listening = new Listening(open, tls && watchCredentials(host, tls, use));
    listening.credentials = credentials;
    return listening;
  }

  /** The bound addresses, with their assigned ports. */
  get addresses(): readonly Address[] {
    return this.#listeners.map(({ listener }) => listener.address);
  }

  get urls(): readonly string[] {
    return this.#listeners.map(({ listener: { address }, secure }) =>
      address.path === undefined
        ? `${secure ? 'https' : 'http'}://${addressText(address)}`
        : `${secure ? 'unixs' : 'unix'}://${encodeURI(address.path)}`,
    );
  }

  /** Stops accepting connections. Resolves when all have closed, or after `graceMs`. */
  async close(graceMs: number): Promise<void> {
    this.#stopWatching?.();
    await Promise.all(
      this.#listeners.map(
        ({ listener }) => new Promise<void>((resolve) => listener.close(graceMs, () => resolve())),
      ),
    );
  }
}

/** Groups endpoints by address. `http` and `https` on one address share a listener, as in etcd. */
function places(
  endpoints: readonly Endpoint[],
): { endpoint: Endpoint; secure: boolean; alsoPlain: boolean }[] {
  const byAddress = new Map<string, Endpoint[]>();
  for (const [index, endpoint] of endpoints.entries()) {
    const { address } = endpoint;
    // Each use of port 0 gets a different port.
    const unique = address.port === 0 ? ` ${index}` : '';
    const { path } = address;
    const at = path === undefined ? addressText(address) + unique : `file ${path}`;
    byAddress.set(at, [...(byAddress.get(at) ?? []), endpoint]);
  }
  return Array.from(byAddress.values(), (same) => {
    const secure = same.some((each) => each.secure);
    return { endpoint: same[0]!, secure, alsoPlain: secure && same.some((each) => !each.secure) };
  });
}

function listen(
  { http, logger }: ListeningHost,
  { address }: Endpoint,
  init: Pick<ListeningOptions, 'limits' | 'handle'> & {
    readonly tls?: TlsFiles;
    readonly credentials?: Credentials;
    readonly alsoPlain: boolean;
  },
): Promise<HttpListener> {
  const { limits, handle, tls, credentials, alsoPlain } = init;
  return settled((answer) =>
    http.listen(
      {
        ...limits,
        alsoPlain,
        // Otherwise the system would resolve `localhost` to either IPv6 or IPv4.
        address: { ...address, host: address.host === 'localhost' ? '127.0.0.1' : address.host },
        ...(credentials === undefined || tls === undefined
          ? {}
          : {
              tls: {
                credentials,
                clientCertificate: tls.clientCertificateRequired ? 'required' : 'none',
              },
            }),
      },
      {
        exchange: handle,
        refused: (err, remote) =>
          logger.warn({ err, remote }, 'rejected connection on client endpoint'),
        failed: (err) => logger.error({ err }, 'a socket that accepts client connections failed'),
      },
      answer,
    ),
  );
}
