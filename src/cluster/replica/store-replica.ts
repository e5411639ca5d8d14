/** Runs the replica of a store: takes each of its members through the stages of phase.ts. */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { isQuorateError } from '../../base/has-code.ts';
import type { Member } from '../../member/member.ts';
import type { Tuning } from '../../member/startup-options.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import { sleep, waitAtMost } from '../../ports/sleep.ts';
import type { ManagedStore } from '../member/manager.ts';
import type { ClusterMemberOptions } from '../options.ts';
import type { ClusterConnection } from './cluster-connection.ts';
import type { KnownHistory } from './history.ts';
import { Lifecycle } from './lifecycle.ts';
import type { ManagedMember } from './member-opener.ts';
import { messageOf } from './notices.ts';
import { type ClusterPorts, openReplica } from './open-replica.ts';
import type { ClusterReplica } from './replica.ts';

/** The store on a replica's own member. */
export interface LocalStore extends ManagedStore {
  activateNativeCommands(): Promise<unknown>;
  endRestoredSessions(): Promise<void>;
  /** Sends the application's calls here, and stops using the client connection. */
  use(): void;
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

/** How long closing files may take after the member has left. */
const closingMsMax = 20_000;
/** The replica serves as a client while a member that needs longer is still closing. */
const closingBrieflyMs = 250;

/** A lost connection fails a write at once, with the code of a timeout. */
const retryAfterMs = 500;

export class StoreReplica {
  readonly life = new Lifecycle();
  readonly #init: StoreReplicaInit;
  readonly #stop = new CancelController();
  /** Never rejects. */
  readonly #running: Promise<void>;
  #replica: ClusterReplica | undefined;
  #managed: ManagedMember | undefined;

  constructor(init: StoreReplicaInit) {
    this.#init = init;
    this.#running = this.#run().catch((error: unknown) => {
      if (!this.#stop.aborted) init.onFailure(error);
    });
  }

  /** For `health()`: why this replica has no copy of the store, if its disk is the reason. */
  get warning(): string | undefined {
    return this.#replica?.aside.warning;
  }

  /** @param keepsPlace whether another process takes the member over */
  async close(reason: Error, keepsPlace: boolean): Promise<void> {
    const { ports, options } = this.#init;
    const { logger = ports.logger, dataDir } = options;
    this.#stop.fire(reason);
    const member = this.#managed?.member;
    const closing = keepsPlace ? member?.closeInPlace() : member?.close();
    // The loop also ends if the member has stopped, but cannot close its files.
    const ended = Promise.race([closing, this.#running]).then(() => this.#running.then(() => true));
    const endsWithin = (limitMs: number) =>
      waitAtMost(ports.clock, Math.min(limitMs, timerDelayMsMax), ended);
    const hasEnded =
      (await endsWithin((this.#replica?.settings.leaveTimeoutMs ?? 0) + closingBrieflyMs)) ??
      (!this.#managed?.manager.disk.isHanging && (await endsWithin(closingMsMax)));
    if (!hasEnded || this.#replica?.aside.isBusy)
      logger.error({ dataDir }, 'closing although the disk does not respond');
    if (this.#managed !== undefined) await stopMember(this.#managed);
    await this.#replica?.close();
  }

  async #run(): Promise<void> {
    const { ports, options, tuning, history, onConnection } = this.#init;
    const stop = this.#stop;
    const parts = { tuning, stop, onConnection, history, life: this.life };
    this.#replica = await openReplica(ports, options, parts);
    while (!stop.aborted) {
      const managed = await this.#replica.nextMember();
      if (stop.aborted) return managed.member.close();
      this.#managed = managed;
      await this.#serve(managed);
      await this.#release(managed);
    }
  }

  /** Resolves when the member has stopped, even if its start still waits for the disk. */
  #serve(managed: ManagedMember): Promise<void> {
    const { member, manager } = managed;
    return new Promise((resolve, reject) => {
      const unlisten = whenFired([manager.member.stopped], () => resolve());
      this.#start(managed).catch((error: unknown) => {
        // If the member stopped by itself, its own error is more specific.
        if (member.isClosing) return;
        if (isQuorateError(error) && this.#replica!.aside.covers(error)) return member.stop(error);
        unlisten();
        member.close().then(() => reject(error), reject);
      });
    });
  }

  /** Makes the replica a client, after its member has stopped. @throws the error that ends the store */
  async #release(managed: ManagedMember): Promise<void> {
    const { member, manager, hasJoined } = managed;
    const { aside } = this.#replica!;
    const { stopped, id, clusterId } = manager.member;
    const error = stopped.reason;
    const isInUse = this.#init.history.current !== undefined;
    // A starting replica is not ready if even a new member fails.
    const stepsAside =
      isQuorateError(error) && aside.covers(error) && (isInUse || hasJoined !== true);
    const isFinal = this.#stop.aborted || (manager.member.hasFailed && !stepsAside);
    // A member that was not removed may seal the backup while it closes.
    const isStuck = member.wasRemoved && manager.disk.isHanging;
    if (isFinal && !isStuck) await member.closed;
    else await aside.patiently(member.closed, closingBrieflyMs);
    this.#managed = undefined;
    this.#init.onMemberClosed();
    if (this.#stop.aborted) return;
    if (isFinal) throw error;
    if (stepsAside) return aside.fail(error, { memberId: id, clusterId });
    member.logger.info({ reason: messageOf(error) }, 'no longer a member');
    const { problem } = manager.disk;
    if (problem !== undefined && manager.bucket?.isConfirmed !== false) aside.begin(problem);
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
    await this.#writeFirstEntries(managed, store);
    await this.#replica!.checkResumed(managed);
    if (managed.member.isClosing) return;
    store.use();
    await this.#replica!.releaseConnection();
  }

  /** Like the other steps of a start, it waits for a slow disk. Both writes can be repeated. */
  async #writeFirstEntries(managed: ManagedMember, store: LocalStore): Promise<void> {
    const { member, manager } = managed;
    try {
      // A restore raises the revision, after which an unused store would no longer switch by itself.
      if (manager.bucket?.firstBackup.barsEntry === true) await store.activateNativeCommands();
      const holdMs = manager.bucket?.keeper.records.latest?.sessionHoldMs;
      if (holdMs !== undefined && this.life.phase.hasClaim) await store.endRestoredSessions();
    } catch (err) {
      const hasTimedOut = isQuorateError(err) && err.code.startsWith('request-timed-out');
      if (!hasTimedOut || member.isClosing) throw err;
      member.logger.warn({ err }, 'a write of this start has timed out; retrying. Check the disk');
      await sleep(this.#init.ports.clock, retryAfterMs, [manager.member.stopped]);
      await this.#writeFirstEntries(managed, store);
    }
  }
}

/** Resolves once the member has stopped, which needs no disk. Its files may stay open. */
function stopMember({ member, manager }: ManagedMember): Promise<unknown> {
  member.stop(new QuorateError('closing', 'this member has closed'));
  return new Promise((resolve) => whenFired([manager.member.stopped], resolve));
}
