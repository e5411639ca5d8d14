/**
 * The store that owns a shared data directory. It serves its backend to the other stores that share
 * the directory, and ends their sessions when they exit.
 */
import { CancelController } from '../../../base/cancel-signal.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Logger } from '../../../ports/logger.ts';
import type { LocalLink, Ownership } from '../../../ports/shared-directory.ts';
import type { Backend } from '../backend.ts';
import { hasCode } from '../calls/failures.ts';
import { RetryingClient } from '../calls/retrying-client.ts';
import { serveBackend } from '../thread/backend-calls.ts';
import { Channel } from '../thread/channel.ts';
import type { WorkerChannel } from '../thread/protocol.ts';

export type ServeConsoles = (channel: WorkerChannel, backend: Backend) => void;

/** How often to end the sessions of stores that died while they were not connected to the owner. */
const sweepEveryMs = 5_000;
/**
 * Delays the check for dead stores after a disconnect: a dying process may release its file lock
 * slightly after it closes its connection.
 */
const sweepDelayMs = 50;
/**
 * Opening and closing wait at most this long for dead stores' sessions to end, which needs a
 * quorum.
 */
const sweepWaitMs = 1_000;

export class Owner {
  readonly #ownership: Ownership;
  readonly #serveConsoles: ServeConsoles;
  readonly #logger: Logger;
  readonly #clients = new Map<LocalLink, WorkerChannel>();
  /** The stores that are closing: connected ones, and this one. */
  readonly #retiring = new Set<LocalLink | Owner>();
  readonly #opened: Promise<Backend>;
  #onOpened!: (backend: Backend) => void;
  #client: RetryingClient | undefined;
  #sweepDue = new CancelController();
  #isClosing = false;
  #hasRetired = false;

  constructor(ownership: Ownership, serveConsoles: ServeConsoles, logger: Logger) {
    this.#logger = logger;
    this.#ownership = ownership;
    this.#serveConsoles = serveConsoles;
    this.#opened = new Promise((resolve) => {
      this.#onOpened = resolve;
    });
  }

  /** Accepts connections from the other stores, even while the backend is still opening. */
  listen(): Promise<void> {
    return this.#ownership.listen((link) => this.#accept(link));
  }

  async serve(backend: Backend): Promise<void> {
    const client = new RetryingClient(backend, sweepEveryMs);
    this.#client = client;
    this.#ownership.needsLastClose = true;
    this.#onOpened(backend);
    const swept = new CancelController();
    void this.#keepSweeping(client, swept);
    await client.rest(sweepWaitMs, swept);
  }

  retire(isRetiring: boolean, store: LocalLink | Owner = this): void {
    if (isRetiring) this.#retiring.add(store);
    else this.#retiring.delete(store);
    // While any store stays open, the member passes to that one and keeps its vote.
    const isLast = [this, ...this.#clients.keys()].every((each) => this.#retiring.has(each));
    if (isLast !== this.#hasRetired) this.#client?.backend.retire(isLast);
    this.#hasRetired = isLast && this.#client !== undefined;
  }

  /** The number of other stores that are connected. */
  get visitors(): number {
    return this.#clients.size;
  }

  /** Makes the other stores fail with `error` too, so that they do not reopen the directory. */
  announceEnd(error: QuorateError): void {
    for (const channel of this.#clients.values()) channel.notify('ended', error);
  }

  /**
   * Disconnects the other stores, and returns whether any is still open. A closing store marks
   * itself as gone before it asks the owner for permission to leave. So any store that counts as
   * open here has no such permission, and will take over or connect to the next owner.
   */
  async dismiss(): Promise<boolean> {
    this.#isClosing = true;
    for (const [link, channel] of this.#clients) disconnect(link, channel);
    try {
      return (await this.#ownership.survey()).alive > 0;
    } catch (err) {
      this.#logger.warn({ err }, 'could not check for other processes; closing as the last one');
      return false;
    }
  }

  /** Closes the backend, if it was opened, and releases the directory. */
  async close(keepsPlace: boolean): Promise<void> {
    const client = this.#client;
    try {
      if (client === undefined) return;
      if (!keepsPlace) {
        const swept = new CancelController();
        void this.#sweep(client).then(() => swept.fire(undefined));
        await client.rest(sweepWaitMs, swept);
      }
      client.closed.fire(undefined);
      await client.backend.close({ keepsPlace });
      if (!keepsPlace) this.#ownership.needsLastClose = false;
    } finally {
      await this.#ownership.release();
    }
  }

  #accept(link: LocalLink): void {
    if (this.#isClosing) return link.close();
    const channel: WorkerChannel = new Channel(link);
    this.#clients.set(link, channel);
    this.retire(false, link);
    channel.serve({
      retire: (isRetiring) => this.retire(isRetiring, link),
      attach: async () => {
        const backend = await this.#opened;
        if (channel.ended.aborted) return;
        serveBackend(channel, backend);
        this.#serveConsoles(channel, backend);
      },
      // The response itself permits the calling store to close. After `dismiss()`, none is sent.
      leave: () => {},
    });
    void link.closed.then((err) => {
      this.#logger.debug({ err }, 'a store that shares the data directory has disconnected');
      this.#clients.delete(link);
      if (!this.#isClosing) this.retire(false, link);
      disconnect(link, channel);
      this.#sweepDue.fire(undefined);
    });
  }

  async #keepSweeping(client: RetryingClient, swept: CancelController): Promise<void> {
    while (!client.closed.aborted) {
      this.#sweepDue = new CancelController();
      await this.#sweep(client);
      swept.fire(undefined);
      await client.rest(sweepEveryMs, this.#sweepDue);
      await client.rest(sweepDelayMs);
    }
  }

  /**
   * Releases the locks and queue items of stores that have exited. Never rejects: if it fails,
   * their sessions still expire.
   */
  async #sweep(client: RetryingClient): Promise<void> {
    try {
      for (const { lease, forget } of (await this.#ownership.survey()).departed) {
        if (lease !== undefined) await revoke(client, lease);
        if (client.closed.aborted) return;
        await forget();
      }
    } catch (error) {
      if (!client.closed.aborted)
        client.report({ action: 'end the session of a departed process' }, error);
    }
  }
}

async function revoke(client: RetryingClient, lease: bigint): Promise<void> {
  try {
    await client.retry({}, (limits) => client.backend.call('revokeLease', lease, limits));
  } catch (error) {
    if (!hasCode(error, 'lease-not-found')) throw error;
  }
}

export function disconnect(link: LocalLink, channel: Pick<WorkerChannel, 'end'>): void {
  link.close();
  const text = 'the connection between the stores that share the data directory was closed';
  channel.end(new QuorateError('connection-lost', text));
}
