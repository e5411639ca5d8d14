/** Connects to a remote store, hosted by an etcd cluster or by other instances of the service. */

import { QuorateError } from '../base/errors.ts';
import { type NamesOf, readOptions } from '../base/known-options.ts';
import { has } from '../base/prototypes.ts';
import type { Client } from '../client/client.ts';
import { parseClientUrls, refusePlain } from '../etcd/urls.ts';
import { credentialNames, userNames } from '../ports/access-fields.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { Random } from '../ports/random.ts';
import type { Credentials } from '../ports/streams.ts';
import { EtcdBackend } from './backends/etcd/etcd-backend.ts';
import type { EtcdPorts } from './backends/etcd/etcd-connections.ts';
import { RemoteBackend } from './backends/remote-backend.ts';
import { type StoreOptions, storeOptionNames } from './backends/store-options.ts';
import { Store } from './store.ts';

/** Options of `connectStore()` for an etcd v3 cluster. */
export interface ConnectStoreOptions extends StoreOptions {
  /**
   * Client URLs of any members, as an array or a comma-separated string. List several for failover.
   * Accepts `https://HOST:PORT`, `http://HOST:PORT`, `unix:///PATH` for a Unix socket and
   * `unixs:///PATH` for a Unix socket with TLS.
   */
  readonly endpoints: string | readonly string[];
  /** The name that identifies this instance to others. Default: the host name. */
  readonly name?: string;
  /**
   * CA certificates, client certificate and key, as PEM strings. Default: the system's CAs and no
   * client certificate.
   */
  readonly tls?: Credentials;
  /** Credentials for a cluster with authentication enabled. Default: none. */
  readonly user?: { readonly name: string; readonly password: string };
  /**
   * Allows `http://` endpoints on other machines. Values and passwords then cross the network in
   * the clear, so use it only on a private network. Default false.
   */
  readonly allowInsecure?: boolean;
  /** A pino-style logger. Default: warnings and errors as JSON lines on stderr. */
  readonly logger?: Logger;
}

/** Options of `connectStore()` for a store that other processes host with `openStore()`. */
export interface ConnectMembersOptions extends StoreOptions {
  /**
   * A client from `connect()` of `quorate/client`, configured with the members' secret or TLS. It
   * is closed with the store.
   */
  readonly client: Client;
  /** The name that identifies this instance to others. Default: the host name. */
  readonly name?: string;
  /** A pino-style logger. Default: warnings and errors as JSON lines on stderr. */
  readonly logger?: Logger;
}

const connectOptionNames: NamesOf<ConnectStoreOptions> = {
  ...storeOptionNames,
  endpoints: true,
  name: 'id',
  tls: credentialNames,
  user: userNames,
  allowInsecure: 'boolean',
  logger: 'logger',
};

/** @throws QuorateError as documented for `connectStore` */
export function connectStoreOn(
  ports: EtcdPorts & { readonly random: Random; readonly logger: Logger },
  options: ConnectStoreOptions & { readonly name: string },
): Store {
  const { endpoints: urls, tls: credentials = {}, user, name } = options;
  const endpoints = parseClientUrls(urlsOf(urls), 'endpoints');
  if (endpoints.length === 0) {
    throw new QuorateError('invalid-config', 'endpoints: at least one is required');
  }
  if (options.allowInsecure !== true) endpoints.forEach(refusePlain);
  const plain = endpoints.find(({ secure }) => !secure);
  if (options.tls !== undefined && plain !== undefined) {
    const text = `"tls" is set, but ${plain.url} does not use TLS: use https or unixs`;
    throw new QuorateError('insecure-listener', text);
  }
  const backend = new EtcdBackend(ports, {
    endpoints,
    tls: { credentials, protocols: ['h2'] },
    user,
  });
  return new Store(backend, { ...options, instance: name });
}

const connectMembersOptionNames: NamesOf<ConnectMembersOptions> = {
  ...storeOptionNames,
  client: 'object',
  name: 'id',
  logger: 'logger',
};

/** `client` decides which kind of connection the options describe. @throws QuorateError `invalid-config` */
export function readConnectOptions(
  given: ConnectStoreOptions | ConnectMembersOptions,
): ConnectStoreOptions | ConnectMembersOptions {
  const options = readOptions(given, { ...connectOptionNames, ...connectMembersOptionNames });
  return has(options, 'client') ? readOptions(options, connectMembersOptionNames) : options;
}

/** @throws QuorateError as documented for `connectStore` */
export function connectMembersOn(
  ports: { readonly clock: Clock; readonly random: Random; readonly logger: Logger },
  options: ConnectMembersOptions & { readonly name: string },
): Store {
  const { client, name } = options;
  return new Store(new RemoteBackend({ ...ports, client }), { ...options, instance: name });
}

/** Parses endpoints as etcd's tools do: the scheme defaults to `http`. */
function urlsOf(endpoints: string | readonly string[] = []): string[] {
  const texts = (typeof endpoints === 'string' ? endpoints.split(',') : endpoints).map((text) =>
    text.trim(),
  );
  return texts
    .filter((text) => text !== '')
    .map((text) => (text.includes('://') ? text : `http://${text}`));
}
