/**
 * The backend of a store with `cluster`. It follows the replica's role: calls go to the local member
 * while there is one that has caught up, and otherwise to the other replicas.
 */
import { CancelController, whenFired } from '../../../base/cancel-signal.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { ClusterMemberOptions } from '../../../cluster/options.ts';
import type { ClusterConnection } from '../../../cluster/replica/cluster-connection.ts';
import { type HasHistory, type History, KnownHistory } from '../../../cluster/replica/history.ts';
import type { ClusterPorts } from '../../../cluster/replica/open-replica.ts';
import { type LocalStore, StoreReplica } from '../../../cluster/replica/store-replica.ts';
import type { Kv } from '../../../kv/api.ts';
import type { KvParts } from '../../../kv/service.ts';
import type { Member } from '../../../member/member.ts';
import type { Tuning } from '../../../member/startup-options.ts';
import { encodeMessage, messageKinds } from '../../../primitives/native/protocol.ts';
import type { Backend, BackendCloseOptions } from '../backend.ts';
import { storeClosed } from '../calls/deadline.ts';
import { endRestoredSessions, longestSessionMs } from '../lease-gate.ts';
import { RemoteBackend } from '../remote-backend.ts';
import { SwitchingBackend } from '../switching-backend.ts';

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
  init.options.signal?.throwIfAborted();
  const clustered = new Clustered(init);
  await clustered.open();
  return Object.assign(clustered.backend, { history: clustered.history });
}

class Clustered {
  readonly backend: SwitchingBackend;
  readonly history: KnownHistory;
  readonly #init: ClusteredInit;
  readonly #replica: StoreReplica;
  /** Fires once, when the replica is ready or has failed. */
  readonly #opened = new CancelController();
  #unlisten = (): void => {};
  #hasWarned = false;
  #remote: { readonly connection: ClusterConnection; readonly backend: RemoteBackend } | undefined;

  constructor(init: ClusteredInit) {
    this.#init = init;
    this.history = new KnownHistory(init.options.history);
    const { clock, random, logger } = init.ports;
    const ports = { clock, random, logger: init.options.logger ?? logger };
    this.backend = new SwitchingBackend(ports, {
      retire: (isRetiring) => this.#replica.life.send(isRetiring ? 'retire' : 'stay'),
      close: (options) => this.#close(options),
      warning: () => this.#replica.warning,
    });
    this.#replica = new StoreReplica({
      ...init,
      history: this.history,
      openStore: (member) => this.#openStore(member),
      onConnection: (connection) => this.#useConnection(connection),
      onMemberClosed: () =>
        this.backend.use(this.#remote?.backend, 'this replica is looking for the cluster'),
      onFailure: (error) => this.#fail(error),
    });
    this.#replica.life.onOpen(() => this.#opened.fire(undefined));
  }

  async open(): Promise<void> {
    this.#unlisten = whenFired([this.#init.options.signal], () => {
      this.backend.end(storeClosed());
      void this.backend.close();
    });
    const failure = await new Promise((resolve) => whenFired([this.#opened], resolve));
    if (failure === undefined) return;
    await this.backend.close();
    throw failure;
  }

  #fail(error: unknown): void {
    this.#unlisten();
    if (!this.#opened.aborted) return this.#opened.fire(error);
    this.backend.logger.error({ err: error }, 'the store has stopped');
    this.backend.use(undefined);
    this.backend.end(asCoded(error));
  }

  async #openStore(member: Member): Promise<LocalStore> {
    const local = await this.#init.serve(member);
    const { kv } = local.served!;
    return {
      isRecoverable: () => this.#isRecoverable(kv),
      space: () => partsOf(kv).housekeeping.space,
      clockOffsetMs: () => partsOf(kv).store.clockOffsetMs,
      longestSessionMs: () => longestSessionMs(kv),
      activateNativeCommands: () => activateNativeCommands(kv),
      endRestoredSessions: () => endRestoredSessions(kv),
      use: () => {
        const remote = this.#remote;
        this.#remote = undefined;
        this.backend.use(local);
        // The replica waits for the underlying connection.
        void remote?.backend.close();
      },
    };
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

  #useConnection(connection: ClusterConnection | undefined): void {
    if (connection !== this.#remote?.connection) {
      // Do not await the old backend's close: the replica closes the underlying connection itself.
      void this.#remote?.backend.close();
      const { clock, random, logger } = this.backend;
      const backend =
        connection && new RemoteBackend({ clock, random, logger, client: connection.client });
      this.#remote = connection && { connection, backend: backend! };
    }
    this.backend.use(this.#remote?.backend, connection ? '' : 'the cluster is not running');
  }

  async #close({ keepsPlace = false }: BackendCloseOptions): Promise<void> {
    this.#opened.fire(storeClosed());
    await this.#replica.close(storeClosed(), keepsPlace).finally(() => this.#unlisten());
    await this.#remote?.backend.close();
  }
}

/** The first request for a new store's status does that. This one bypasses the lease gate. */
function activateNativeCommands(kv: Kv): Promise<unknown> {
  return partsOf(kv).store.storeRequest(encodeMessage(messageKinds.status, '{}'));
}

export function partsOf(kv: Kv): KvParts {
  return (kv as Kv & { readonly parts: KvParts }).parts;
}

function asCoded(error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  return new QuorateError('member-failed', String(error), { cause: error });
}
