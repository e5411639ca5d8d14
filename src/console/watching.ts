/** A bounded buffer of changes to the keys that a viewer watches. */
import type { CallOptions, Kv, WatchResponse, WatchStream } from '../kv/api.ts';
import type { RangeRequest } from '../mvcc/request.ts';
import { keyState } from './key-calls.ts';
import { itemsMax, type KeyChange, type WatchedChanges } from './protocol.ts';

/** Of each value so much is shown. */
const previewBytes = 1024;

/** As in etcd's ranges. */
export type KeyRange = Pick<RangeRequest, 'key' | 'rangeEnd'>;

export class Watching {
  readonly #stream: WatchStream;
  #changes: KeyChange[] = [];
  #skipped = 0;
  #ended: string | undefined;

  constructor(kv: Kv, ranges: readonly KeyRange[], { caller }: CallOptions) {
    this.#stream = kv.watch(
      {
        send: (response) => {
          this.#take(response);
          return true;
        },
        ended: ({ code }) => {
          this.#ended = code;
        },
      },
      { caller },
    );
    for (const { key, rangeEnd } of ranges) {
      this.#stream.create({
        key,
        rangeEnd,
        startRevision: 0,
        progressNotify: false,
        noPut: false,
        noDelete: false,
        prevKv: false,
        watchId: 0n,
        fragment: false,
      });
    }
  }

  /** What has come since the last time. */
  take(): WatchedChanges {
    const [changes, skipped, ended] = [this.#changes, this.#skipped, this.#ended];
    this.#changes = [];
    this.#skipped = 0;
    return { changes, skipped, ...(ended === undefined ? {} : { ended }) };
  }

  close(): void {
    this.#stream.close();
  }

  #take({ events, canceled, cancelReason }: WatchResponse): void {
    if (canceled) this.#ended = cancelReason?.code ?? 'watch-canceled';
    for (const { type, kv } of events) {
      this.#changes.push({ ...keyState(kv, previewBytes), deleted: type === 'delete' });
    }
    const tooMany = this.#changes.length - itemsMax;
    if (tooMany <= 0) return;
    this.#changes.splice(0, tooMany);
    this.#skipped += tooMany;
  }
}
