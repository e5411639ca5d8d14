/**
 * The web console of a connected or in-memory store, or of a replica that is a client. It shows keys,
 * queues, locks, jobs, machines and the replicas' roles, with the permissions of that store. Members,
 * leases and users are managed on a member's console.
 */

import { QuorateError } from '../base/errors.ts';
import { version } from '../base/version.ts';
import type { Clock } from '../ports/clock.ts';
import { waitAtMost } from '../ports/sleep.ts';
import type { Core } from '../store/runtime/core.ts';
import { keyPermission } from './access-calls.ts';
import type { DataContext } from './call.ts';
import { jobCalls } from './job-calls.ts';
import { keyCalls } from './key-calls.ts';
import { clientLocks } from './lock-calls.ts';
import { historyOf } from './past-values.ts';
import type { Session, Update } from './protocol.ts';
import { queueCalls } from './queue-calls.ts';
import { RolesPoller } from './roles-poller.ts';
import { type ApiCall, ConsoleServer, type ServerOptions } from './server.ts';
import { spaceCalls } from './space-calls.ts';
import { storeMachineCalls } from './store-machine-calls.ts';

const calls = new Map(
  Object.entries({
    ...keyCalls,
    ...jobCalls,
    ...spaceCalls,
    ...storeMachineCalls,
    ...queueCalls,
    locks: clientLocks,
  }),
);
const statusTimeoutMs = 2_000;
/** The heartbeat must not hang with the store. */
const userWaitMs = 500;

export class ClientConsole extends ConsoleServer {
  readonly #core: Core;
  readonly #clock: Clock;
  readonly #roles: RolesPoller;
  /** The store's own user, as it was read last. */
  #user: Session['user'];
  #reading: Promise<void> | undefined;

  constructor(core: Core, options: ServerOptions) {
    super(options);
    this.#core = core;
    const { clock } = options;
    this.#clock = clock;
    const { backend, closed: signal } = core.client;
    const fetchRoles = () => backend.clusterStatus({ signal, timeoutMs: statusTimeoutMs });
    this.#roles = new RolesPoller(clock, fetchRoles, false);
  }

  protected async call(call: ApiCall): Promise<unknown> {
    const { name, fields, rights } = call;
    const core = this.#core;
    if (core.client.closed.aborted) throw new QuorateError('closing', 'the store is closed');
    switch (name) {
      case 'session':
        this.#reading ??= waitAtMost(this.#clock, userWaitMs, this.#readUser());
        await this.#reading;
        return {
          ...{ cluster: '', member: core.instance, version, rights, accessControl: false },
          ...{ hasMember: false, hasStore: true, hasMachines: false },
          ...(this.#user && { user: this.#user }),
        } satisfies Session;
      case 'live': {
        const managed = await this.#roles.current();
        const atMs = Math.floor(core.clock.wallMs());
        return { atMs, self: 0, members: [], reports: [], alarms: [], ...managed } satisfies Update;
      }
    }
    const { needs, run } = calls.get(name) ?? {};
    if (needs === undefined || run === undefined) {
      const text = `the console of a store without a local member has no call "${name}"`;
      throw new QuorateError('unknown-command', text);
    }
    const context: DataContext = {
      kv: keysOf(core),
      clock: this.#clock,
      options: {},
      withCore: (use) => use(core),
    };
    return this.admit(call, needs, () => run(fields, context));
  }

  /** The page offers only what this user may do. The cluster checks each call anyway. */
  async #readUser(): Promise<void> {
    const { backend, closed: signal } = this.#core.client;
    try {
      const user = await backend.user({ signal, timeoutMs: statusTimeoutMs });
      this.#user = user && { ...user, permissions: user.permissions.map(keyPermission) };
    } catch (err) {
      backend.logger.debug({ err }, "could not read the permissions of the store's user");
    }
    this.#reading = undefined;
  }
}

function keysOf(core: Core): DataContext['kv'] {
  const { client } = core;
  return {
    range: (request) => client.range(request),
    // Not retried: after a lost response, a repeated edit would conflict with itself.
    txn: (request) =>
      client.backend.call('transact', request, {
        signal: client.closed,
        timeoutMs: client.timeoutMs,
      }),
    keyHistory: (request) => historyOf(core, request),
  };
}
