/** Uses a cluster from a process that is not one of its members. */

import { QuorateError } from '../base/errors.ts';
import { type NamesOf, readOptions } from '../base/known-options.ts';
import type { Machine } from '../engine/group/machine.ts';
import { parseAddress } from '../engine/peers/address.ts';
import type { AnyDefinition } from '../machine/definition.ts';
import type { BackupAsked } from '../member/backup/backup-calls.ts';
import { backupOptionNames } from '../member/backup/backups.ts';
import { checkLinkSecurity, type LinkTls } from '../member/drivers/link-driver.ts';
import type { RequestOptions } from '../member/requests.ts';
import { readLinkTls } from '../ports/access-fields.ts';
import type { Logger } from '../ports/logger.ts';
import { ClientBackup } from './client-backup.ts';
import { ClientGroup, type ClientGroupHost, TypedClientGroup } from './client-group.ts';
import { type ClientPorts, Connection } from './connection.ts';
import { ClientRequests } from './requests.ts';

/** State machine definitions by group name. */
export type ClientMachines = Readonly<Record<string, AnyDefinition>>;

/** Options of `connect()`. */
export interface ConnectOptions<Machines extends ClientMachines = ClientMachines> {
  /** The `host:port` addresses of any members. List several for failover. */
  readonly endpoints: readonly string[];
  /** The cluster's shared secret, or several to try in order. Default: none. */
  readonly secret?: string | readonly string[];
  /** Mutual TLS, configured as for members, including a client certificate. Default: none. */
  readonly tls?: LinkTls;
  /** Definitions from `machine()` by group name. Each becomes a typed group. Default: none. */
  readonly machines?: Machines;
  /** The timeout of requests that do not set their own. Default 5,000. */
  readonly requestTimeoutMs?: number;
  /** A pino-style logger. Default: warnings and errors as JSON lines on stderr. */
  readonly logger?: Logger;
}

export const connectOptionNames: NamesOf<ConnectOptions> = {
  endpoints: 'list',
  secret: true,
  tls: readLinkTls,
  machines: 'object',
  requestTimeoutMs: 'number',
  logger: 'logger',
};

/** The result of `connect()`: a client with a typed group for each entry of `machines`. */
export type ConnectedClient<Machines extends ClientMachines> = Client & {
  readonly [Name in keyof Machines]: TypedClientGroup<Machines[Name]>;
};

const DEFAULT_TIMEOUT_MS = 5000;
const NAME_BYTES = 16;

/** A client of a cluster; it keeps the process alive until it is closed. */
export class Client implements ClientGroupHost {
  /** Used internally to send and retry requests. */
  readonly requests: ClientRequests;
  readonly #ports: ClientPorts;
  readonly #connection: Connection;
  readonly #groups = new Map<string, ClientGroup>();

  constructor(
    ports: ClientPorts,
    options: ConnectOptions,
    memberNames?: ReadonlyMap<string, string>,
  ) {
    const { endpoints = [], secret, tls, requestTimeoutMs = DEFAULT_TIMEOUT_MS } = options;
    if (endpoints.length === 0)
      throw new QuorateError('invalid-config', 'at least one endpoint is required');
    for (const endpoint of endpoints) parseAddress(endpoint);
    checkLinkSecurity({ secret, tls });
    this.#ports = ports;
    this.#connection = new Connection({ ports, endpoints, secret, tls, memberNames });
    this.requests = new ClientRequests(ports, this.#connection, requestTimeoutMs);
  }

  /**
   * Returns an untyped handle to a group, without checking that the group exists.
   * @param machine provides the decoder, if the machine has a custom result encoding
   */
  group(name: string, machine: Pick<Machine, 'decodeOutcome'> = {}): ClientGroup {
    const known = this.#groups.get(name);
    if (known !== undefined) return known;
    const group = new ClientGroup(name, this, machine);
    this.#groups.set(name, group);
    return group;
  }

  /**
   * Streams a backup of the groups open on a member. Consume it once with `for await`. One member
   * serves the entire backup, so use a client with a single endpoint.
   *
   * @returns the backup, with the names of groups that are not open there
   * @throws QuorateError as `Member.backup`; `timeout`, `closing`, `over-quota`, `wrong-secret`
   */
  async backup(options: BackupAsked & RequestOptions = {}): Promise<ClientBackup> {
    options = readOptions(options, { ...backupOptionNames, groups: 'list' });
    return ClientBackup.begin(this.requests, options);
  }

  /** A `local` backup, with the entries that the member has not applied yet. @internal */
  backupWholeLog(options: RequestOptions): Promise<ClientBackup> {
    return ClientBackup.begin(this.requests, {
      ...options,
      consistency: 'local',
      isWholeLog: true,
    });
  }

  /** Closes all connections. Pending requests reject with code `closing`. */
  async close(): Promise<void> {
    this.requests.close();
    await this.#connection.close();
  }

  /** Replaces the endpoints with these members of one cluster. @internal */
  redirect(
    clusterId: number,
    members: readonly { readonly name: string; readonly address: string }[],
  ): void {
    const names = new Map(members.map(({ address, name }) => [address, name]));
    this.#connection.redirect(clusterId, names);
  }

  /** Switches to an endpoint that accepts connections. False if none does in time. @internal */
  findLive(timeoutMs: number): Promise<boolean> {
    return this.#connection.findLive(timeoutMs);
  }

  /** Used internally. Returns a random name for a new session. */
  newClientName(): string {
    return this.#ports.crypto.randomBytes(NAME_BYTES).toHex();
  }
}

/**
 * Creates a client on the given I/O interfaces (ports). `connect` passes those of the platform.
 * @throws QuorateError as documented for `connect`
 */
export function connectOn<Machines extends ClientMachines>(
  ports: ClientPorts,
  options: ConnectOptions<Machines>,
): ConnectedClient<Machines> {
  const machines = Object.entries(options.machines ?? {});
  for (const [name] of machines) {
    if (!(name in Client.prototype) && name !== 'requests') continue;
    throw new QuorateError(
      'invalid-config',
      `the group name ${name} conflicts with a property of the client: choose another name`,
    );
  }
  const client = new Client(ports, options);
  for (const [name, definition] of machines) {
    const value = new TypedClientGroup(name, client, definition);
    Object.defineProperty(client, name, { value, enumerable: true });
  }
  return client as ConnectedClient<Machines>;
}
