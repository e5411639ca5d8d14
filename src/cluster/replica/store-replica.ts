/** Runs the replica of a store: takes each of its members through the stages of phase.ts. */
import { CancelController } from '../../base/cancel-signal.ts';
import type { Member } from '../../member/member.ts';
import type { Tuning } from '../../member/startup-options.ts';
import type { ManagedStore } from '../member/manager.ts';
import type { ClusterMemberOptions } from '../options.ts';
import type { ClusterConnection } from './cluster-connection.ts';
import { isDiskFull } from './directory.ts';
import type { KnownHistory } from './history.ts';
import { Lifecycle } from './lifecycle.ts';
import { type ClusterPorts, openReplica } from './open-replica.ts';
import type { ClusterReplica, ManagedMember } from './replica.ts';

/** The store on a replica's own member. */
export interface LocalStore extends ManagedStore {
  activateNativeCommands(): Promise<unknown>;
  endRestoredSessions(): Promise<void>;
  /** Sends the application's calls here, and stops using the client connection. */
  use(): Promise<void>;
}

export interface StoreReplicaInit {
  readonly ports: ClusterPorts;
  readonly options: ClusterMemberOptions;
  readonly tuning: Tuning;
  readonly history: KnownHistory;
  openStore(member: Member): Promise<LocalStore>;
  onConnection(connection: ClusterConnection | undefined): void;
  onMemberClosed(): void;
  /** Called at most once, when the replica cannot go on. */
  onFailure(error: unknown): void;
}

export class StoreReplica {
  readonly life = new Lifecycle();
  readonly #init: StoreReplicaInit;
  readonly #stop = new CancelController();
  /** Never rejects. */
  readonly #running: Promise<void>;
  #replica: ClusterReplica | undefined;
  #member: Member | undefined;

  constructor(init: StoreReplicaInit) {
    this.#init = init;
    this.#running = this.#run().catch((error: unknown) => {
      if (!this.#stop.aborted) init.onFailure(error);
    });
  }

  /** @param keepsPlace whether another process takes the member over */
  async close(reason: Error, keepsPlace: boolean): Promise<void> {
    this.#stop.fire(reason);
    await (keepsPlace ? this.#member?.closeInPlace() : this.#member?.close());
    await this.#running;
    await this.#replica?.close();
  }

  async #run(): Promise<void> {
    const { ports, options, tuning, history, onConnection, onMemberClosed } = this.#init;
    const stop = this.#stop;
    const parts = { tuning, stop, onConnection, history, life: this.life };
    this.#replica = await openReplica(ports, options, parts);
    while (!stop.aborted) {
      const managed = await this.#replica.nextMember();
      const { member } = managed;
      if (stop.aborted) return member.close();
      this.#member = member;
      const isPromoted = this.life.phase.isOpen && managed.hasJoined === true;
      await this.#start(managed).catch(async (error: unknown) => {
        // If the member stopped by itself, its own error is more specific.
        if (member.isClosing) return;
        await member.close();
        throw error;
      });
      const error = await member.closed;
      this.#member = undefined;
      onMemberClosed();
      if (error === null) continue;
      if (isPromoted && !managed.manager.hasCaughtUp && isDiskFull(error))
        await this.#replica.abandon(managed);
      else if (!member.wasRemoved) throw error;
      member.logger.info({ reason: error.message }, 'no longer a member');
    }
  }

  /** Resolves when the member serves, or has begun to leave. */
  async #start(managed: ManagedMember): Promise<void> {
    const { member, manager } = managed;
    const store = await this.#init.openStore(member);
    manager.attach(store);
    await manager.readiness.caughtUp();
    if (!manager.finish('catching-up', 'caught-up')) return;
    await this.#prepare(managed, store);
    const isDue = manager.bucket?.firstBackup.isDue === true;
    manager.finish('preparing', isDue ? 'prepared-without-backup' : 'prepared');
    await manager.readiness.serving();
  }

  async #prepare(managed: ManagedMember, store: LocalStore): Promise<void> {
    const { bucket } = managed.manager;
    // A restore raises the revision, after which an unused store would no longer switch by itself.
    if (bucket?.firstBackup.barsEntry === true) await store.activateNativeCommands();
    const holdMs = bucket?.keeper.records.latest?.sessionHoldMs;
    if (holdMs !== undefined && this.life.phase.hasClaim) await store.endRestoredSessions();
    await this.#replica!.checkResumed(managed);
    await store.use();
    await this.#replica!.releaseConnection();
  }
}
