/**
 * The backend of a store with `cluster`. It follows the replica's role: calls go to the local member
 * while there is one that has caught up, and otherwise to the other replicas.
 */
import { CancelController, whenFired } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import type { ClusterMemberOptions } from '../cluster/options.ts';
import type { ClusterConnection } from '../cluster/replica/cluster-connection.ts';
import { type HasHistory, type History, KnownHistory } from '../cluster/replica/history.ts';
import { type ClusterPorts, openReplica } from '../cluster/replica/open-replica.ts';
import type { ClusterReplica, ManagedMember } from '../cluster/replica/replica.ts';
import type { Kv } from '../kv/api.ts';
import type { KvParts } from '../kv/service.ts';
import type { Member } from '../member/member.ts';
import type { Tuning } from '../member/startup-options.ts';
import { encodeMessage, messageKinds } from '../primitives/native/protocol.ts';
import type { Backend, BackendCloseOptions } from './backends/backend.ts';
import { endRestoredSessions, longestSessionMs } from './backends/lease-gate.ts';
import { RemoteBackend } from './backends/remote-backend.ts';
import { SwitchingBackend } from './backends/switching-backend.ts';
import { storeClosed } from './runtime/deadline.ts';

export interface ClusteredInit {
  readonly ports: ClusterPorts;
  readonly options: ClusterMemberOptions & {
    /** Set by share/shared-backend.ts when this process takes over a shared directory. */
    readonly history?: History | undefined;
  };
  readonly tuning: Tuning;
  /** Opens the store on a member, and serves other replicas from it. */
  serve(member: Member): Promise<Backend>;
}

/** Resolves when the replica is ready. @throws QuorateError as documented for `openStore` */
export async function openClusteredBackend(init: ClusteredInit): Promise<Backend & HasHistory> {
  const clustered = new Clustered(init);
  await clustered.open();
  return Object.assign(clustered.backend, { history: clustered.history });
}

class Clustered {
  readonly backend: SwitchingBackend;
  readonly history: KnownHistory;
  readonly #init: ClusteredInit;
  readonly #stop = new CancelController();
  /** Fires once, when the replica is ready or has failed. */
  readonly #opened = new CancelController();
  #replica: ClusterReplica | undefined;
  #managed: ManagedMember | undefined;
  #isRetiring = false;
  #hasWarned = false;
  #remote: { readonly connection: ClusterConnection; readonly backend: RemoteBackend } | undefined;
  #running: Promise<void> = Promise.resolve();

  constructor(init: ClusteredInit) {
    this.#init = init;
    this.history = new KnownHistory(init.options.history);
    const { clock, random, logger } = init.ports;
    const ports = { clock, random, logger: init.options.logger ?? logger };
    this.backend = new SwitchingBackend(ports, {
      retire: (isRetiring) => {
        this.#isRetiring = isRetiring;
        this.#managed?.manager.retire(isRetiring);
      },
      close: (options) => this.#close(options),
    });
  }

  async open(): Promise<void> {
    const { signal } = this.#init.options;
    signal?.throwIfAborted();
    const unlisten = whenFired([signal], () => {
      this.backend.end(storeClosed());
      void this.backend.close();
    });
    this.#running = this.#run().finally(unlisten);
    const failure = await new Promise((resolve) => whenFired([this.#opened], resolve));
    if (failure === undefined) return;
    await this.backend.close();
    throw failure;
  }

  async #run(): Promise<void> {
    const { ports, options, tuning } = this.#init;
    try {
      const onConnection = (connection: ClusterConnection | undefined, isReady: boolean) =>
        this.#useConnection(connection, isReady);
      const parts = { tuning, stop: this.#stop, onConnection, history: this.history };
      this.#replica = await openReplica(ports, options, parts);
      while (!this.#stop.aborted) await this.#serveOn(await this.#replica.nextMember());
    } catch (error) {
      if (this.#opened.aborted && !this.#stop.aborted) {
        this.backend.logger.error({ err: error }, 'the store has stopped');
        this.backend.use(undefined);
        this.backend.end(asCoded(error));
      }
      this.#opened.fire(this.#stop.aborted ? storeClosed() : error);
    }
    this.#opened.fire(storeClosed());
  }

  /** Resolves when the member has been removed, or has closed with the store. */
  async #serveOn(managed: ManagedMember): Promise<void> {
    const { member, manager } = managed;
    const { bucket } = manager;
    this.#managed = managed;
    if (this.#isRetiring) manager.retire(true);
    try {
      if (this.#stop.aborted) return await member.close();
      const local = await this.#init.serve(member);
      const { kv } = local.served!;
      manager.store = {
        isRecoverable: () => this.#isRecoverable(kv),
        longestSessionMs: () => longestSessionMs(kv),
      };
      await manager.caughtUp();
      // A restore raises the revision, after which an unused store would no longer switch by itself.
      if (bucket?.firstBackup.barsEntry === true) await activateNativeCommands(kv);
      const holdMs = bucket?.keeper.records.latest?.sessionHoldMs;
      if (holdMs !== undefined && !bucket!.isConfirmed) await endRestoredSessions(kv);
      await this.#replica!.checkResumed(managed);
      this.backend.use(local);
      await this.#dropRemote();
      const hasDuties = bucket !== undefined && (!bucket.isConfirmed || bucket.firstBackup.isDue);
      if (!this.#opened.aborted || hasDuties) await manager.ready();
      this.#becomeReady();
    } catch (error) {
      // If the member stopped by itself, its own error is more specific.
      if (!member.isClosing) {
        await member.close();
        throw error;
      }
    }
    const error = await member.closed;
    this.#managed = undefined;
    this.backend.use(this.#remote?.backend, 'this replica is looking for the cluster');
    if (error !== null && !member.wasRemoved) throw error;
    if (error !== null) member.logger.info({ reason: error.message }, 'no longer a member');
  }

  /** A store of release 0.2 keeps keys with a TTL in leases, which cannot be told from sessions. */
  #isRecoverable(kv: Kv): boolean {
    const { isComplete, store } = partsOf(kv).machine;
    if (!isComplete || store.format !== undefined || store.isUnused) return true;
    if (!this.#hasWarned)
      this.backend.logger.warn(
        {},
        "`cluster.recover: 'auto'` has no effect until you call finalize()",
      );
    this.#hasWarned = true;
    return false;
  }

  #useConnection(connection: ClusterConnection | undefined, isReady: boolean): void {
    if (connection !== this.#remote?.connection) {
      // Do not await the old backend's close: the replica closes the underlying connection itself.
      void this.#remote?.backend.close();
      const { clock, random, logger } = this.backend;
      const backend =
        connection && new RemoteBackend({ clock, random, logger, client: connection.client });
      this.#remote = connection && { connection, backend: backend! };
    }
    this.backend.use(this.#remote?.backend, connection ? '' : 'the cluster is not running');
    if (isReady) this.#becomeReady();
  }

  async #dropRemote(): Promise<void> {
    const remote = this.#remote;
    this.#remote = undefined;
    await remote?.backend.close();
    await this.#replica!.releaseConnection();
  }

  #becomeReady(): void {
    if (this.#opened.aborted || this.#stop.aborted) return;
    this.#replica!.serve();
    this.#opened.fire(undefined);
  }

  async #close({ keepsPlace = false }: BackendCloseOptions): Promise<void> {
    this.#stop.fire(storeClosed());
    const member = this.#managed?.member;
    await (keepsPlace ? member?.closeInPlace() : member?.close());
    await this.#running;
    await this.#replica?.close();
    await this.#remote?.backend.close();
  }
}

/** The first request for a new store's status does that. This one bypasses the lease gate. */
function activateNativeCommands(kv: Kv): Promise<unknown> {
  return partsOf(kv).store.storeRequest(encodeMessage(messageKinds.status, '{}'));
}

function partsOf(kv: Kv): KvParts {
  return (kv as Kv & { readonly parts: KvParts }).parts;
}

function asCoded(error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  return new QuorateError('member-failed', String(error), { cause: error });
}
