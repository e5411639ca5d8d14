/**
 * The web console of a member.
 *
 * Every call runs as the logged-in user, and the store authorizes it as it does for the etcd API.
 * The `authorize` option can also deny access or make the console read-only.
 */

import { QuorateError } from '../base/errors.ts';
import { version } from '../base/version.ts';
import type { CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { HttpExchange } from '../ports/http.ts';
import { accessCalls, keyPermission } from './access-calls.ts';
import type { StoreCall } from './call.ts';
import { asCaller } from './caller-store.ts';
import { clusterCalls } from './cluster-calls.ts';
import type { PageRequest } from './exchange.ts';
import { jobCalls } from './job-calls.ts';
import { keyCalls } from './key-calls.ts';
import { leaseCalls } from './lease-calls.ts';
import { memberLocks } from './lock-calls.ts';
import { machineCalls, machinesOf } from './machine-calls.ts';
import { memberUpdates } from './member-updates.ts';
import { PeerReports } from './peer-reports.ts';
import { type Rights, type Session, sessionHeader, updateEveryMs } from './protocol.ts';
import { queueCalls } from './queue-calls.ts';
import { reportOf } from './report.ts';
import { type ApiCall, ConsoleServer, checkWrite, type ServerOptions } from './server.ts';
import { spaceCalls } from './space-calls.ts';
import { storeMachineCalls } from './store-machine-calls.ts';
import { Timeline } from './timeline.ts';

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
    locks: memberLocks,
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
  readonly #update: ReturnType<typeof memberUpdates>;
  readonly #stop: () => void;

  constructor(options: ConsoleOptions) {
    super(options);
    const { member, kv, clock, timeline = new Timeline(clock) } = options;
    this.#options = options;
    const source = { member, kv, timeline, startedMs: clock.monotonicMs() };
    this.#stop = timeline.follow(member, kv);
    const peerReports = new PeerReports({ member, clock, report: () => reportOf(source) });
    this.#update = memberUpdates({ member, kv, clock, reports: () => peerReports.reports() });
  }

  override close(): void {
    super.close();
    this.#stop();
  }

  protected async call(call: ApiCall): Promise<unknown> {
    const { request, name, fields, rights } = call;
    const { exchange, signal } = request;
    const { kv, member, clock } = this.#options;
    // These need no leader, so that the page can show that there is none.
    if (name === 'session') return this.#session(await this.#identify(request, true), rights);
    if (name === 'live') return this.#update(await this.#identify(request, true));
    if (Object.hasOwn(machineCalls, name)) {
      // Role permissions cover only keys, so only root may inspect state machines.
      if (kv?.mayAdminister((await this.#identify(request)).caller) === false) {
        throw new QuorateError('access-denied', 'only root can inspect state machines');
      }
      return machineCalls[name]!(fields, member);
    }
    if (kv === undefined)
      throw new QuorateError('unknown-command', `a member without a store has no call "${name}"`);
    switch (name) {
      case 'login': {
        const login = { name: fields.text('name'), password: fields.text('password') };
        return { token: await kv.consoleLogin(login, { signal }) };
      }
      case 'logout':
        // The page repeats it, and waiting would hold one of the browser's few connections.
        if (kv.leaderId === 0n) throw new QuorateError('no-leader', 'this member knows no leader');
        await kv.consoleLogout(tokenOf(exchange), {});
        return {};
      case 'snapshot':
        return this.#snapshot(kv, call);
    }
    const { needs, run } = storeCalls.get(name) ?? {};
    if (needs === undefined || run === undefined)
      throw new QuorateError('unknown-command', `unknown console call "${name}"`);
    return this.admit(call, needs, async () => {
      const context = { kv, member, clock, options: await this.#identify(request) };
      return run(fields, { ...context, withCore: (use) => asCaller(context, use) });
    });
  }

  /** The caller is undefined if anonymous, which the store rejects when auth is enabled. */
  async #identify({ exchange, signal }: PageRequest, isLocal = false): Promise<CallOptions> {
    const caller = await this.#options.kv?.consoleCaller(tokenOf(exchange), { signal, isLocal });
    return { caller, signal };
  }

  #session({ caller }: CallOptions, rights: Rights): Session {
    const { member, kv } = this.#options;
    const base = {
      cluster: kv === undefined ? '' : kv.clusterId.toString(16),
      member: member.members().find(({ id }) => id === member.id)?.name ?? '',
      version,
      hasMember: true,
      hasStore: kv !== undefined,
      hasMachines: machinesOf(member).size > 0,
      accessControl: kv?.accessControl ?? false,
      rights,
    };
    if (kv === undefined || caller === undefined) return base;
    const permissions = kv.permissionsOf(caller.user).map(keyPermission);
    return {
      ...base,
      user: { name: caller.user, everything: kv.mayAdminister(caller), permissions },
    };
  }

  /** Streams a snapshot that `quorate snapshot restore` and etcd's tools can read. */
  async #snapshot(kv: Kv, { request, rights }: ApiCall): Promise<void> {
    const { clock } = this.#options;
    checkWrite(rights);
    const { sizeBytes, chunks } = await kv.snapshot(await this.#identify(request));
    request.beginStream('application/octet-stream', { 'content-length': String(sizeBytes) });
    let checkedMs = clock.monotonicMs();
    for await (const chunk of chunks) {
      if (clock.monotonicMs() - checkedMs >= updateEveryMs) {
        checkWrite(await this.reauthorize(request.exchange));
        if (!kv.mayAdminister((await this.#identify(request, true)).caller)) {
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

function tokenOf({ request: { headers } }: HttpExchange): string {
  return String(headers[sessionHeader] ?? headers.authorization ?? '').replace(/^Bearer /, '');
}
