/**
 * The backend of a store with `share: true`. It either owns the data directory and runs the real
 * backend, or connects to the store that does and competes for the directory when that one is gone.
 *
 * The last store must shut the backend down permanently. So a closing store is finished only when
 * an owner that is not closing has let it leave, or when it has been the owner itself.
 */

import { CancelController, type CancelSignal, whenFired } from '../../../base/cancel-signal.ts';
import { QuorateError } from '../../../base/errors.ts';
import {
  type HasHistory,
  type History,
  KnownHistory,
  restoredError,
} from '../../../cluster/replica/history.ts';
import type { LocalLink, Ownership, SharedDirectory } from '../../../ports/shared-directory.ts';
import { after, sleep } from '../../../ports/sleep.ts';
import type { Backend, BackendPorts } from '../backend.ts';
import { aborted } from '../calls/deadline.ts';
import { hasCode, isQuorateError } from '../calls/failures.ts';
import { SwitchingBackend, switchingFarewellMs } from '../switching-backend.ts';
import { ProxyBackend } from '../thread/backend-calls.ts';
import { Channel } from '../thread/channel.ts';
import type { MainChannel } from '../thread/protocol.ts';
import { disconnect, Owner, type ServeConsoles } from './owner.ts';

export interface SharedBackendInit {
  readonly ports: BackendPorts;
  readonly directory: SharedDirectory;
  /** Identifies the directory among those of this process. */
  readonly path?: string;
  readonly name?: string | undefined;
  readonly signal?: CancelSignal | undefined;
  /** How long to wait for a process that cannot share the directory. */
  readonly directoryWaitMs?: number | undefined;
  /**
   * Whether closing the backend for the last time does more than a handover, such as leaving the
   * cluster. If not, it is not reopened just to be closed.
   */
  readonly needsLastClose: boolean;
  readonly serveConsoles: ServeConsoles;
  /** Rejects if this store could not take the directory over from the process that it first uses. */
  check?(served: History | undefined): Promise<void>;
  open(
    options: {
      name: string;
      signal: AbortSignal;
      directoryWaitMs: number;
      /** What this store has seen, if it is in use already. The backend must not rewind that. */
      history: History | undefined;
    } /** Whether a store of another process is connected, and would take the directory over. */,
    hasHeir: () => boolean,
  ): Promise<Backend & HasHistory>;
}

const pollMs = 25;
const checkDeletedEveryMs = 5_000;
/**
 * A dying owner holds the sharing lock and the data directory's lock, and releases them at slightly
 * different times.
 */
const directoryWaitMsMin = 1_000;
const warnAfterMs = 10_000;
/** How long `close()` waits for an owner to respond, or for the backend to open. */
const lastCloseMsMax = 30_000;
const mayStay = 'could not hand over or close the member, so it may stay in the cluster';
const noOwner = 'waiting for the process that holds the data directory to open the store';

/** The open stores of this process. They exit together, so none is an heir of another. */
const localStores = new Set<SharedBackendInit>();

/** @throws QuorateError `aborted`, `directory-locked`, `version-mismatch`, and the errors of `open` */
export async function openSharedBackend(init: SharedBackendInit): Promise<Backend> {
  if (init.signal?.aborted) throw aborted(init.signal.reason);
  const participant = new Participant(init);
  const { front } = participant;
  try {
    await participant.opened;
    return front;
  } catch (error) {
    await front.close().catch((err) => front.logger.warn({ err }, 'could not close the store'));
    throw error;
  }
}

class Participant {
  readonly front: SwitchingBackend;
  readonly opened: Promise<void>;
  readonly #init: SharedBackendInit;
  #entered: Promise<void>;
  readonly #running: Promise<void>;
  /** Fires when this store is closing, and the directory's owner no longer counts it as alive. */
  readonly #left = new CancelController();
  /** Fires when a closing store stops waiting for anything. */
  readonly #abandoned = new CancelController();
  readonly #unlisten: () => void;
  #settle!: { resolve(): void; reject(error: unknown): void };
  /** The outcome of closing the real backend, which `close()` reports. */
  #released: Promise<void> | undefined;
  #hasOpened = false;
  #isRetiring = false;
  /** The directory's owner, in this process or another. */
  #owner: Pick<Backend, 'retire'> | undefined;
  readonly #history = new KnownHistory();
  #failure: unknown;
  #lastObstacle: unknown;

  constructor(init: SharedBackendInit) {
    this.#init = init;
    localStores.add(init);
    const { ports, signal } = init;
    this.front = new SwitchingBackend(ports, {
      retire: (isRetiring) => {
        this.#isRetiring = isRetiring;
        this.#owner?.retire(isRetiring);
      },
      close: () => this.#close(),
    });
    this.front.use(undefined, noOwner);
    const cancelWarning = ports.clock.after(warnAfterMs, () => {
      if (this.#lastObstacle !== undefined) ports.logger.warn({ err: this.#lastObstacle }, noOwner);
    });
    this.opened = new Promise<void>((resolve, reject) => {
      this.#settle = { resolve, reject };
    }).finally(cancelWarning);
    this.#entered = init.directory.enter();
    this.#running = this.#run();
    this.#unlisten = whenFired([signal], (reason) => this.#fail(aborted(reason)));
  }

  async #run(): Promise<void> {
    const { directory, ports, directoryWaitMs = 0 } = this.#init;
    const patientUntilMs = ports.clock.monotonicMs() + directoryWaitMs;
    try {
      await this.#entered;
      while (!this.#abandoned.aborted) {
        await this.#reenter();
        const ownership = await directory.tryOwn();
        if (ownership !== undefined) return await this.#own(ownership);
        const link = await directory.connect().catch((error: unknown) => {
          const isPatient = !this.#hasOpened && ports.clock.monotonicMs() < patientUntilMs;
          const mayPass = isPatient && hasCode(error, 'version-mismatch');
          this.#lastObstacle = error;
          if (!mayPass && !hasCode(error, 'unreachable')) throw error;
        });
        if (link !== undefined && (await this.#visit(link)) === 'left') return;
        await sleep(ports.clock, pollMs);
      }
    } catch (error) {
      if (this.#left.aborted) ports.logger.warn({ err: error }, mayStay);
      else this.#fail(error);
    }
  }

  /** Uses the owner's backend until the link closes or this store has left. */
  async #visit(link: LocalLink): Promise<'left' | 'lost'> {
    const channel: MainChannel = new Channel(link);
    const proxy = new OwnerProxy(channel, this.#init.ports, channel.ended);
    const lost = new CancelController();
    void link.closed.then((err) => {
      this.front.logger.debug({ err }, "disconnected from the data directory's owner");
      lost.fire(undefined);
    });
    channel.serve({ ended: (error) => this.#fail(error) });
    this.#lastObstacle = new QuorateError('timeout', 'its log says what it is waiting for');
    const attached = async (): Promise<void> => {
      try {
        if (!this.#hasOpened) await this.#init.check?.(proxy.history.current);
        if (!channel.ended.aborted) this.#use(proxy, proxy);
      } catch (error) {
        this.#fail(error);
      }
    };
    channel.call('attach', undefined).then(attached, () => link.close());
    await fired(lost, this.#left);
    const allowed = new CancelController();
    channel.call('leave', undefined, { signal: lost }).then(
      () => allowed.fire(undefined),
      () => link.close(),
    );
    await fired(allowed, lost, this.#abandoned);
    this.front.use(undefined, noOwner);
    disconnect(link, channel);
    return allowed.aborted ? 'left' : 'lost';
  }

  /** Runs the backend until this store has left. */
  async #own(ownership: Ownership): Promise<void> {
    const owner = new Owner(ownership, this.#init.serveConsoles, this.front.logger);
    this.#lastObstacle = undefined;
    let keepsPlace = true;
    try {
      if (this.#left.aborted) {
        if (!ownership.needsLastClose || (await owner.dismiss())) return;
      } else await owner.listen();
      const backend = await this.#open(ownership, owner);
      if (backend === undefined) return;
      const unlisten = backend.onEnd((error) => {
        if (endsAll(error)) owner.announceEnd(error);
        this.#fail(error);
      });
      await owner.serve(backend);
      this.#use(backend, owner);
      await this.#keepDirectory(ownership, owner).finally(unlisten);
      keepsPlace = await owner.dismiss();
    } finally {
      this.front.use(undefined);
      this.#released = owner.close(keepsPlace);
      await Promise.allSettled([this.#released]);
    }
  }

  /** Resolves when this store has left. A deleted directory has lost its locks, so it takes them again. */
  async #keepDirectory(ownership: Ownership, owner: Owner): Promise<void> {
    while (!this.#left.aborted) {
      if (await this.#reenter()) {
        await ownership.retake();
        ownership.needsLastClose = true;
        await owner.listen();
      }
      await sleep(this.#init.ports.clock, checkDeletedEveryMs, [this.#left]);
    }
  }

  /** Resolves to whether it had to. Without `cluster`, a new directory would hold an empty store. */
  async #reenter(): Promise<boolean> {
    const { directory, needsLastClose: isReplica } = this.#init;
    const isClosing = !localStores.has(this.#init);
    if (!isReplica || isClosing || !directory.wasDeleted) return false;
    this.#entered = directory.enter();
    await this.#entered;
    return true;
  }

  /** Opens the directory's member. Resolves to undefined if that is aborted, as by `close()`. */
  async #open(ownership: Ownership, owner: Owner): Promise<Backend | undefined> {
    const { name, open, directoryWaitMs = 0 } = this.#init;
    const stop = new AbortController();
    // The caller's signal applies only while the backend opens. Afterwards it would close the
    // member.
    const signals = [this.#abandoned, this.#left.aborted ? undefined : this.#init.signal];
    const unlisten = whenFired(signals, () => stop.abort());
    try {
      return await open(
        {
          name: ownership.memberName(name),
          signal: stop.signal,
          directoryWaitMs: Math.max(directoryWaitMs, directoryWaitMsMin),
          history: this.#left.aborted ? undefined : this.#history.current,
        },
        () => owner.visitors > this.#localVisitors,
      );
    } catch (cause) {
      if (stop.signal.aborted) return undefined;
      if (!hasCode(cause, 'directory-locked')) throw cause;
      const text = `${cause.message}, which does not share it: set \`share: true\` in every process`;
      throw new QuorateError('directory-locked', text, { cause, details: cause.details });
    } finally {
      unlisten();
    }
  }

  get #localVisitors(): number {
    const own = this.#init;
    return [...localStores].filter((each) => each !== own && each.path === own.path).length;
  }

  #use(backend: Backend & HasHistory, owner: Pick<Backend, 'retire'>): void {
    this.#owner = owner;
    if (this.#isRetiring) owner.retire(true);
    backend.history?.follow((history) => this.#checkHistory(history));
    if (hasCode(this.#failure, 'cluster-restored')) return;
    this.front.use(backend);
    this.#hasOpened = true;
    this.#settle.resolve();
  }

  /**
   * Fails this store if an operator has restored the data since it began to use it. A new owner
   * that started after the restore cannot know that it serves older data, so each store checks.
   */
  #checkHistory(history: History): void {
    if (this.#history.advance(history)) return;
    const err = restoredError();
    this.front.logger.error({ err }, 'the store has stopped');
    this.front.use(undefined);
    this.#fail(err);
  }

  #fail(error: unknown): void {
    this.#failure ??= error;
    this.#settle.reject(error);
    const text = `could not take over the data directory: ${String(error)}`;
    this.front.end(
      isQuorateError(error) ? error : new QuorateError('member-failed', text, { cause: error }),
    );
  }

  async #close(): Promise<void> {
    const { directory, ports, needsLastClose } = this.#init;
    this.#unlisten();
    localStores.delete(this.#init);
    // If the member was removed, let the session expire instead: handlers may still hold locks.
    const isRemoved = hasCode(this.#failure, 'removed-member');
    const cancel = after(ports.clock, lastCloseMsMax, () => {
      if (this.#released === undefined) ports.logger.warn({ waitedMs: lastCloseMsMax }, mayStay);
      this.#abandoned.fire(undefined);
    });
    try {
      await Promise.allSettled([this.#entered]);
      await directory.leave({ keepsSession: isRemoved });
    } finally {
      this.#left.fire(undefined);
      if (endsAll(this.#failure) || !needsLastClose) this.#abandoned.fire(undefined);
      await this.#running.finally(cancel);
    }
    await this.#released;
  }
}

/**
 * Whether the error ends every store that shares the directory. Reopening it would fail after the
 * member's removal, and would serve older data after a restore.
 */
function endsAll(error: unknown): boolean {
  return hasCode(error, 'removed-member') || hasCode(error, 'cluster-restored');
}

function fired(...signals: CancelSignal[]): Promise<unknown> {
  return new Promise((resolve) => whenFired(signals, resolve));
}

/** The owner may exit while this store closes, so the last requests must outlast a switch. */
class OwnerProxy extends ProxyBackend {
  /** The member runs in another process. */
  override get memberName(): undefined {
    return undefined;
  }

  override async isNeeded(): Promise<boolean> {
    return false;
  }

  override readonly farewellMs = switchingFarewellMs;
}
