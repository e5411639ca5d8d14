/** Tells a job's leader about "run now" requests. A request is a key, so it survives a failover. */
import { rangeRequest } from '../../mvcc/make-request.ts';
import { namedKey } from '../key-layout.ts';
import { changesOf } from '../keys/changes.ts';
import type { Core } from '../runtime/core.ts';
import { hasCode } from '../runtime/failures.ts';

export class RunRequests {
  readonly #stop = new AbortController();
  #pending = new AbortController();
  #knownRevision = 0;

  constructor({ client, logger }: Core, job: string) {
    const { signal } = this.#stop;
    const range = rangeRequest(namedKey('schedule-request', job));
    const follow = async (): Promise<void> => {
      const { count, revision } = await client.range(range, { signal });
      this.#observe(count > 0, revision);
      const watched = { key: range.key, rangeEnd: range.rangeEnd };
      for await (const { type, kv } of changesOf(client, watched, { signal, after: revision })) {
        this.#observe(type === 'put', kv.modRevision);
      }
    };
    // A role may predate this key. The job's scheduled times must still run.
    const isFinal = (error: unknown): boolean => hasCode(error, 'access-denied');
    client
      .supervise(
        { action: 'watch for manual runs of a job', fields: { job }, signal, isFinal },
        follow,
      )
      .catch((err: unknown) => {
        if (isFinal(err)) {
          logger.warn(
            { err, job },
            'a job cannot be run manually: grant this user access to quorate/schedule-request/',
          );
        } else logger.debug({ err, job }, 'stopped watching for manual runs of a job');
      });
  }

  /** Fires when a request is pending. */
  get pending(): AbortSignal {
    return this.#pending.signal;
  }

  /** The request was deleted at this revision, so earlier events that arrive late are ignored. */
  accepted(revision: number): void {
    this.#observe(false, revision);
  }

  close(): void {
    this.#stop.abort();
  }

  #observe(isRequested: boolean, revision: number): void {
    if (revision < this.#knownRevision) return;
    this.#knownRevision = revision;
    if (isRequested) this.#pending.abort();
    else if (this.pending.aborted) this.#pending = new AbortController();
  }
}
