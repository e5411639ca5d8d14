/** The store that holds a shared directory: serves its backend to the others, and ends their sessions. */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Logger } from '../../ports/logger.ts';
import type { LocalLink, Ownership } from '../../ports/shared-directory.ts';
import type { Backend } from '../backends/backend.ts';
import { hasCode } from '../runtime/failures.ts';
import { RetryingClient } from '../runtime/retrying-client.ts';
import { serveBackend } from '../thread/backend-calls.ts';
import { Channel } from '../thread/channel.ts';
import type { WorkerChannel } from '../thread/protocol.ts';

export type ServeConsoles = (channel: WorkerChannel, backend: Backend) => void;

/** The interval of the sweep for stores that died while disconnected. */
const sweepEveryMs = 5_000;
/** A dying process does not close its connection and release its lock at the same instant. */
const sweepDelayMs = 50;
/** Without a quorum, opening and closing do not wait for a sweep. */
const sweepWaitMs = 1_000;

export class Owner {
  readonly #ownership: Ownership;
  readonly #serveConsoles: ServeConsoles;
  readonly #logger: Logger;
  readonly #clients = new Map<LocalLink, WorkerChannel>();
  readonly #opened: Promise<Backend>;
  #onOpened!: (backend: Backend) => void;
  #client: RetryingClient | undefined;
  #sweepDue = new CancelController();
  #isClosing = false;

  constructor(ownership: Ownership, serveConsoles: ServeConsoles, logger: Logger) {
    this.#logger = logger;
    this.#ownership = ownership;
    this.#serveConsoles = serveConsoles;
    this.#opened = new Promise((resolve) => {
      this.#onOpened = resolve;
    });
  }

  /** Others can connect and leave while the backend is still opening. */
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

  /** The other stores end too, because they must not open the directory again. */
  announceEnd(error: QuorateError): void {
    for (const channel of this.#clients.values()) channel.notify('ended', error);
  }

  /**
   * Disconnects the other stores, and returns whether any is still open. A closing store marks
   * itself as gone before it asks to leave. So a store that is counted here cannot have been
   * allowed to leave, and will take over or find the next owner.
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
    channel.serve({
      attach: async () => {
        const backend = await this.#opened;
        if (channel.ended.aborted) return;
        serveBackend(channel, backend);
        this.#serveConsoles(channel, backend);
      },
      // Responding is the permission to leave. After `dismiss()`, no response is sent.
      leave: () => {},
    });
    void link.closed.then((err) => {
      this.#logger.debug({ err }, 'a store that shares the data directory has disconnected');
      this.#clients.delete(link);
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

  /** Frees the locks and items of departed stores. Never rejects: their sessions also expire. */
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
    await client.retry({}, (limits) => client.backend.revokeLease(lease, limits));
  } catch (error) {
    if (!hasCode(error, 'lease-not-found')) throw error;
  }
}

export function disconnect(link: LocalLink, channel: Pick<WorkerChannel, 'end'>): void {
  link.close();
  const text = 'the connection between the stores that share the data directory was closed';
  channel.end(new QuorateError('connection-lost', text));
}
