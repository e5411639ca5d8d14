/**
 * The web console of a member.
 *
 * Every call runs as the logged-in user, and the store authorizes it as it does for the etcd API.
 * The `authorize` option can also deny access or make the console read-only.
 */

import { QuorateError } from '../base/errors.ts';
import { version } from '../base/version.ts';
import type { Caller, CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { HttpExchange } from '../ports/http.ts';
import { accessCalls, keyPermission } from './access-calls.ts';
import type { StoreCall } from './call.ts';
import { asCaller } from './caller-store.ts';
import { clusterCalls } from './cluster-calls.ts';
import { type PageRequest, respondJson } from './exchange.ts';
import type { Fields } from './fields.ts';
import { jobCalls } from './job-calls.ts';
import { keyCalls } from './key-calls.ts';
import { leaseCalls } from './lease-calls.ts';
import { machineCalls, machinesOf } from './machine-calls.ts';
import { memberUpdates } from './member-updates.ts';
import { PeerReports } from './peer-reports.ts';
import { type KeyPermission, type Rights, type Session, updateEveryMs } from './protocol.ts';
import { queueCalls } from './queue-calls.ts';
import { reportOf } from './report.ts';
import { type ApiCall, ConsoleServer, checkWrite, type ServerOptions } from './server.ts';
import { spaceCalls } from './space-calls.ts';
import { storeMachineCalls } from './store-machine-calls.ts';
import { Timeline } from './timeline.ts';
import { Viewers } from './viewers.ts';

/** The console's data sources and access rules. */
export interface ConsoleOptions extends ServerOptions {
  readonly member: Member;
  /** The key-value store on that member, if there is one. */
  readonly kv?: Kv | undefined;
  /** A timeline that has been recording since startup. Default: a new one. */
  readonly timeline?: Timeline | undefined;
}

const storeCalls: ReadonlyMap<string, StoreCall> = new Map(
  Object.entries({
    ...keyCalls,
    ...leaseCalls,
    ...jobCalls,
    ...spaceCalls,
    ...storeMachineCalls,
    ...queueCalls,
    ...clusterCalls,
    ...accessCalls,
  }),
);

export class Console extends ConsoleServer {
  readonly #options: ConsoleOptions;
  readonly #viewers: Viewers;
  readonly #stop: () => void;

  constructor(options: ConsoleOptions) {
    super(options);
    const { member, kv, clock, timeline = new Timeline(clock) } = options;
    this.#options = options;
    const source = { member, kv, timeline, startedMs: clock.monotonicMs() };
    this.#stop = timeline.follow(member, kv);
    const peerReports = new PeerReports({ member, clock, report: () => reportOf(source) });
    this.#viewers = new Viewers(
      clock,
      memberUpdates({ member, kv, clock, reports: () => peerReports.reports() }),
    );
  }

  /** The number of connected browsers. The console polls nothing while there are none. */
  get viewers(): number {
    return this.#viewers.count;
  }

  close(): void {
    this.#stop();
    this.#viewers.close();
  }

  protected async call({ request, name, fields, rights }: ApiCall): Promise<void> {
    const { exchange, signal } = request;
    const identify = async (): Promise<CallOptions> => {
      return { caller: await this.#caller(exchange), signal };
    };
    switch (name) {
      case 'session':
        return respondJson(exchange, 200, await this.#session(identify, rights));
      case 'live':
        return this.#viewers.serve(request, fields, async () => {
          await this.reauthorize(exchange);
          return identify();
        });
      case 'login':
        return respondJson(exchange, 200, { token: await this.#login(fields) });
      case 'snapshot':
        return this.#snapshot(request, rights, await identify());
    }
    const { kv, member, clock } = this.#options;
    if (Object.hasOwn(machineCalls, name)) {
      // Role permissions cover only keys, so only root may inspect state machines.
      if (kv?.mayAdminister((await identify()).caller) === false) {
        throw new QuorateError('access-denied', 'only root can inspect state machines');
      }
      return respondJson(exchange, 200, machineCalls[name]!(fields, member));
    }
    const call = storeCalls.get(name);
    if (call === undefined || kv === undefined) {
      throw new QuorateError('unknown-command', `unknown console call "${name}"`);
    }
    if (call.needs === 'write') checkWrite(rights);
    const context = { kv, member, clock, options: await identify() };
    const result = await call.run(fields, {
      ...context,
      withCore: (run) => asCaller(context, run),
    });
    respondJson(exchange, 200, result);
  }

  /**
   * Identifies the caller. Undefined if anonymous, which the store rejects when auth is enabled.
   */
  async #caller({ request }: HttpExchange): Promise<Caller | undefined> {
    const { authorization } = request.headers;
    const token = typeof authorization === 'string' ? authorization.replace(/^Bearer /, '') : '';
    return this.#options.kv?.identify({ token });
  }

  async #login(fields: Fields): Promise<string> {
    const { kv } = this.#options;
    if (kv === undefined)
      throw new QuorateError('auth-not-enabled', 'authentication is not enabled');
    return kv.authenticate({ name: fields.text('name'), password: fields.text('password') });
  }

  async #session(identify: () => Promise<CallOptions>, rights: Rights): Promise<Session> {
    const { member, kv } = this.#options;
    const accessControl = kv?.accessControl ?? false;
    const base = {
      cluster: kv === undefined ? '' : kv.clusterId.toString(16),
      member: member.members().find(({ id }) => id === member.id)?.name ?? '',
      version,
      hasMember: true,
      hasStore: kv !== undefined,
      hasMachines: machinesOf(member).size > 0,
      accessControl,
      rights,
    };
    const options = accessControl ? await identify() : {};
    const name = options.caller?.user;
    if (kv === undefined || name === undefined) return base;
    const roles = await kv.userGet(name, options);
    const everything = roles.includes('root');
    const permissions: KeyPermission[] = [];
    for (const role of everything ? [] : roles) {
      permissions.push(...(await kv.roleGet(role, options)).map(keyPermission));
    }
    return { ...base, user: { name, everything, permissions } };
  }

  /** Streams a snapshot that `quorate snapshot restore` and etcd's tools can read. */
  async #snapshot(request: PageRequest, rights: Rights, options: CallOptions): Promise<void> {
    const { kv, clock } = this.#options;
    if (kv === undefined)
      throw new QuorateError('unknown-command', 'this member has no key-value store');
    checkWrite(rights);
    const { sizeBytes, chunks } = await kv.snapshot(options);
    request.beginStream('application/octet-stream', { 'content-length': String(sizeBytes) });
    let checkedMs = clock.monotonicMs();
    for await (const chunk of chunks) {
      if (clock.monotonicMs() - checkedMs >= updateEveryMs) {
        checkWrite(await this.reauthorize(request.exchange));
        if (!kv.mayAdminister(await this.#caller(request.exchange))) {
          throw new QuorateError('access-denied', 'only root may download a snapshot');
        }
        checkedMs = clock.monotonicMs();
      }
      if (request.signal.aborted) return;
      await request.write(chunk);
    }
    request.exchange.end();
  }
}
