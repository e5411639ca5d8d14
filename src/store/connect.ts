/** Stores whose backend is elsewhere: in an etcd cluster, or in other instances of the service. */
import { QuorateError } from '../base/errors.ts';
import { checkOptions, type NamesOf } from '../base/known-options.ts';
import type { Client } from '../client/client.ts';
import { type Endpoint, isLoopback, parseClientUrls } from '../etcd/urls.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { Random } from '../ports/random.ts';
import type { Credentials } from '../ports/streams.ts';
import { EtcdBackend } from './backends/etcd-backend.ts';
import type { EtcdPorts } from './backends/etcd-connections.ts';
import { RemoteBackend } from './backends/remote-backend.ts';
import { Store, type StoreOptions, storeOptionNames } from './store.ts';

/** How a store is made whose backend is an etcd cluster. */
export interface ConnectStoreOptions extends StoreOptions {
  /**
   * `https://HOST:PORT`, or `http://`, of any members; more than one, to outlive the loss of one. One
   * text with commas does as well, as environment variables have it. `unix:///PATH` leads to a socket in
   * the file system, and `unixs:///PATH` to one with TLS.
   */
  readonly endpoints: string | readonly string[];
  /** What others shall know this process by. Default: the name of the machine. */
  readonly name?: string;
  /** For TLS: authorities in place of the system's, and the own certificate, all PEM texts. */
  readonly tls?: Credentials;
  /** Where the cluster has users. */
  readonly user?: { readonly name: string; readonly password: string };
  /**
   * Allows `http://` endpoints on other machines without a `user`. Anyone who can reach them can read
   * and write every key, so use it only on a private network. Default false.
   */
  readonly allowInsecure?: boolean;
  /** Pino-shaped. Default: warnings and errors as JSON lines to standard error. */
  readonly logger?: Logger;
}

/** How a store is made that is kept by others, who have opened it with `openStore`. */
export interface ConnectMembersOptions extends StoreOptions {
  /** Made by `connect` of `quorate/client`, with the members' secret or TLS; closed with the store. */
  readonly client: Client;
  /** What others shall know this process by. Default: the name of the machine. */
  readonly name?: string;
  /** Pino-shaped. Default: warnings and errors as JSON lines to standard error. */
  readonly logger?: Logger;
}

const connectOptionNames: NamesOf<ConnectStoreOptions> = {
  ...storeOptionNames,
  endpoints: true,
  name: true,
  tls: 'object',
  user: 'object',
  allowInsecure: true,
  logger: 'logger',
};

/** @throws QuorateError as `connectStore` says */
export function connectStoreOn(
  ports: EtcdPorts & { readonly random: Random; readonly logger: Logger },
  options: ConnectStoreOptions & { readonly name: string },
): Store {
  checkOptions(options, connectOptionNames);
  const { endpoints: urls, tls: credentials = {}, user, name } = options;
  const endpoints = parseClientUrls(urlsOf(urls), 'endpoints');
  if (endpoints.length === 0) {
    throw new QuorateError('invalid-config', 'endpoints: at least one is required');
  }
  if (user === undefined && options.allowInsecure !== true) endpoints.forEach(refuseBare);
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
  name: true,
  logger: 'logger',
};

/** @throws QuorateError as `connectStore` says */
export function connectMembersOn(
  ports: { readonly clock: Clock; readonly random: Random; readonly logger: Logger },
  options: ConnectMembersOptions & { readonly name: string },
): Store {
  checkOptions(options, connectMembersOptionNames);
  const { client, name } = options;
  return new Store(new RemoteBackend({ ...ports, client }), { ...options, instance: name });
}

/** As etcd's own tools take them: without a scheme it is `http`. */
function urlsOf(endpoints: string | readonly string[] = []): string[] {
  const texts = (typeof endpoints === 'string' ? endpoints.split(',') : endpoints).map((text) =>
    text.trim(),
  );
  return texts
    .filter((text) => text !== '')
    .map((text) => (text.includes('://') ? text : `http://${text}`));
}

function refuseBare({ url, address, secure }: Endpoint): void {
  if (secure || isLoopback(address.host)) return;
  const text =
    `${url} is an unencrypted connection to another host: use https or a user with a ` +
    'password, or set allowInsecure: true on a private network';
  throw new QuorateError('insecure-listener', text, { details: { url } });
}
