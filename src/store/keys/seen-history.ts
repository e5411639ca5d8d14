/**
 * Detects that a watch's cluster was restored or recreated, so its revisions refer to other
 * changes.
 */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { xxhash32Of } from '../../base/xxhash32.ts';
import { revisionsPerRestore } from '../../member/backup/restore-bumps.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';

/** Identifies a put without retaining its value, or the response that it is a view of. */
interface SeenPut {
  readonly key: Uint8Array;
  readonly revision: number;
  readonly checksum: number;
}

/** The watches of an embedded store get the same value in one turn, and hash a large one only once. */
const checksums = new WeakMap<Uint8Array, number>();
const sharedBytesMin = 1_024;

function checksumOf(value: Uint8Array): number {
  if (value.length < sharedBytesMin) return xxhash32Of(value);
  return checksums.getOrInsertComputed(value, () => xxhash32Of(value));
}

/** Rises with each restore, which may have lost acknowledged writes. */
export const eraOf = (revision: number): number => Math.floor(revision / revisionsPerRestore);

export class SeenHistory {
  readonly #client: RetryingClient;
  readonly #key: Uint8Array;
  #clusterId: bigint | undefined;
  #isOtherCluster = false;
  #revision = 0;
  /**
   * The latest put that the watch saw. A recreated cluster can have the same id and a higher
   * revision, but it lacks this write.
   */
  #lastPut: SeenPut | undefined;

  /** @param key any key that the watcher may read, used to fetch the current revision */
  constructor(client: RetryingClient, key: Uint8Array) {
    this.#client = client;
    this.#key = key;
  }

  /** Records a revision that the cluster is known to have had, and the latest event up to it. */
  reached(revision: number, event?: KeyEvent): void {
    this.#revision = Math.max(this.#revision, revision);
    if (event?.type !== 'put') return;
    const { key, value, modRevision } = event.kv;
    this.#lastPut = {
      key: new Uint8Array(key),
      revision: modRevision,
      checksum: checksumOf(value),
    };
  }

  /** Whether all responses so far came from this cluster. */
  isFrom(clusterId: bigint): boolean {
    this.#clusterId ??= clusterId;
    this.#isOtherCluster ||= clusterId !== this.#clusterId;
    return !this.#isOtherCluster;
  }

  /** @throws QuorateError `compacted` if the cluster no longer has the history that was seen */
  async verify(signal: CancelSignal): Promise<void> {
    if (this.#revision === 0 && !this.#isOtherCluster) return;
    // Make only one attempt, because the watch itself retries and reports an outage.
    const request = rangeRequest(this.#key, { countOnly: true });
    const { backend, timeoutMs } = this.#client;
    const { revision } = await backend.call('range', request, { signal, timeoutMs });
    if (!this.#isOtherCluster && revision >= this.#revision && (await this.#hasLastPut(signal)))
      return;
    throw new QuorateError(
      'compacted',
      `the cluster was restored or recreated after this watch saw revision ${this.#revision}: read the current state, and resume from its revision`,
      { details: { compactRevision: revision, restored: true } },
    );
  }

  async #hasLastPut(signal: CancelSignal): Promise<boolean> {
    if (this.#lastPut === undefined) return true;
    const { key, revision, checksum } = this.#lastPut;
    try {
      const [found] = (await this.#client.range(rangeRequest(key, { revision }), { signal })).kvs;
      return found?.modRevision === revision && checksumOf(found.value) === checksum;
    } catch (error) {
      if (hasCode(error, 'compacted')) return true;
      throw error;
    }
  }
}
