/**
 * Tells which servers are alive without heartbeats, which are replicated writes. Each server holds a
 * key on its store's session, and watches the keys of the others.
 */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { hasCode } from '../../store/backends/calls/failures.ts';
import { keyBytes, keyText, namedKey } from '../../store/backends/key-layout.ts';
import { changesOf } from '../../store/keys/changes.ts';
import { acquire } from '../../store/locks/lock.ts';
import type { Core } from '../../store/runtime/core.ts';

export interface PresenceListener {
  /** This server has written its presence key, possibly after the others considered it dead. */
  acquired(): void;
  changed(): void;
}

export class Presence {
  readonly id: string;
  /** Whether the servers' presence keys have been read, or the watch has ended without them. */
  isKnown = false;
  readonly #core: Core;
  readonly #prefix: string;
  readonly #listener: PresenceListener;
  readonly #stopped = new CancelController();
  /** The presence key of each server. A server gets a new key after it has lost its session. */
  #keys = new Map<string, string>();

  /** @param holdsKey false if this server only watches, and keeps sending heartbeats */
  constructor(core: Core, topic: string, holdsKey: boolean, listener: PresenceListener) {
    this.#core = core;
    this.id = [0, 1].map(() => core.client.backend.random.uint32().toString(36)).join('-');
    this.#prefix = `${namedKey('socket.io', topic)}/`;
    this.#listener = listener;
    whenFired(
      [this.#stopped],
      whenFired([core.phase.signal('ending')], () => this.stop()),
    );
    const hold = (): Promise<void> => this.#supervise('announce a server', () => this.#hold());
    void this.#supervise('watch the other servers', () => this.#follow()).then(() => {
      this.#keys.clear();
      this.#known();
    });
    if (holdsKey) core.tasks.run(hold, true).catch((error: unknown) => this.#failed(error));
  }

  get servers(): Iterable<string> {
    return this.#keys.keys();
  }

  has(server: string | undefined): boolean {
    return server !== undefined && this.#keys.has(server);
  }

  stop(): void {
    this.#stopped.fire(undefined);
  }

  #supervise(action: string, attempt: () => Promise<void>): Promise<void> {
    const task = {
      action: `${action} of Socket.IO`,
      signal: this.#stopped,
      isFinal: (error: unknown) => hasCode(error, 'access-denied') || this.#stopped.aborted,
    };
    return this.#core.client.supervise(task, attempt).catch((error) => this.#failed(error));
  }

  #failed(err: unknown): void {
    if (this.#stopped.aborted) return;
    const text = 'the Socket.IO adapter cannot use its keys, and sends heartbeats instead';
    this.#core.logger.info({ err, prefix: this.#prefix }, text);
  }

  async #hold(): Promise<void> {
    while (!this.#stopped.aborted) {
      const held = await acquire(this.#core, this.#prefix + this.id, { signal: this.#stopped });
      this.#listener.acquired();
      await new Promise((resolve) => whenFired([this.#stopped, held.signal], resolve));
      await held.release();
    }
  }

  async #follow(): Promise<void> {
    const { client } = this.#core;
    const signal = this.#stopped;
    const request = rangeRequest(keyBytes(this.#prefix), { prefix: true, keysOnly: true });
    const { kvs, revision } = await client.range(request, { signal });
    this.#keys = new Map(kvs.map(({ key }) => this.#entryOf(key)));
    this.#known();
    for await (const { type, kv } of changesOf(client, request, { after: revision, signal })) {
      const [server, key] = this.#entryOf(kv.key);
      if (type === 'put') this.#keys.set(server, key);
      else if (this.#keys.get(server) === key) this.#keys.delete(server);
      this.#listener.changed();
    }
  }

  #known(): void {
    this.isKnown = true;
    this.#listener.changed();
  }

  #entryOf(bytes: Uint8Array): [server: string, key: string] {
    const key = keyText(bytes).slice(this.#prefix.length);
    return [key.split('/')[0]!, key];
  }
}
