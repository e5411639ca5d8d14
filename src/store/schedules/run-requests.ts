/** Tells a job's leader about "run now" requests. A request is a key, so it survives a failover. */

import { rangeRequest } from '../../mvcc/make-request.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { keyText, namedKey, ownPrefix } from '../backends/key-layout.ts';
import { changesOf } from '../keys/changes.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';

const prefix = `${ownPrefix}schedule-request/`;
/** All jobs of a store share one watch, because each watch occupies a call slot of a remote client. */
/** A store's jobs share one watch, for as long as it has any. */
const sharedBy = perStore((): { watch?: RequestWatch } => ({}));

export class RunRequests {
  readonly #core: Core;
  readonly #key: string;
  readonly #watch: RequestWatch;
  #pending = new AbortController();

  constructor(core: Core, job: string) {
    this.#core = core;
    this.#key = namedKey('schedule-request', job);
    const shared = sharedBy(core);
    shared.watch ??= new RequestWatch(core);
    this.#watch = shared.watch;
    this.#watch.listeners.add(this.#update);
    this.#update();
  }

  /** Fires when a request may be pending. */
  get pending(): AbortSignal {
    return this.#pending.signal;
  }

  /** Resets `pending` and reads whether the request exists, because the watch can lag. */
  async confirm(signal: AbortSignal): Promise<boolean> {
    this.#pending = new AbortController();
    return (await this.#core.client.range(rangeRequest(this.#key), { signal })).count > 0;
  }

  close(): void {
    this.#watch.listeners.delete(this.#update);
    if (this.#watch.listeners.size > 0) return;
    this.#watch.stop.abort();
    delete sharedBy(this.#core).watch;
  }

  readonly #update = (): void => {
    if (this.#watch.keys.has(this.#key)) this.#pending.abort();
  };
}

/** Mirrors the keys of all pending requests. */
class RequestWatch {
  readonly listeners = new Set<() => void>();
  readonly stop = new AbortController();
  keys = new Set<string>();

  constructor({ client, logger }: Core) {
    // Stop if access is denied: roles from before run requests existed may lack this prefix.
    // Scheduled runs continue.
    const isFinal = (error: unknown): boolean => hasCode(error, 'access-denied');
    const task = { action: 'watch for manual runs of jobs', signal: this.stop.signal, isFinal };
    client
      .supervise(task, () => this.#follow(client))
      .catch((err: unknown) => {
        if (isFinal(err))
          logger.warn({ err }, `jobs cannot be run manually: grant this user access to ${prefix}`);
        else logger.debug({ err }, 'stopped watching for manual runs of jobs');
      });
  }

  async #follow(client: Core['client']): Promise<void> {
    const { signal } = this.stop;
    const request = rangeRequest(prefix, { prefix: true });
    const { kvs, revision } = await client.range(request, { signal });
    this.keys = new Set(kvs.map(({ key }) => keyText(key)));
    for (const listener of this.listeners) listener();
    const range = { key: request.key, rangeEnd: request.rangeEnd };
    for await (const { type, kv } of changesOf(client, range, { signal, after: revision })) {
      if (type === 'put') this.keys.add(keyText(kv.key));
      else this.keys.delete(keyText(kv.key));
      for (const listener of this.listeners) listener();
    }
  }
}
