/** A bounded buffer of changes to the keys that a viewer watches. */
import type { CallOptions, Kv } from '../kv/api.ts';
import { watchRequest } from '../kv/watch/watch-request.ts';
import type { KeyEvent, RangeRequest } from '../mvcc/request.ts';
import type { Backend } from '../store/backends/backend.ts';
import { keyState } from './key-calls.ts';
import { itemsMax, type KeyChange, type WatchedChanges } from './protocol.ts';

/** Values are truncated to this size. */
const previewBytes = 1024;

/** A key range with etcd's semantics. */
export type WatchedRange = Pick<RangeRequest, 'key' | 'rangeEnd'>;

export class ChangeBuffer {
  /** Stops the watches. */
  close: () => void = () => {};
  #changes: KeyChange[] = [];
  #skipped = 0;
  #ended: string | undefined;

  /** Returns and clears the buffered changes. */
  take(): WatchedChanges {
    const [changes, skipped, ended] = [this.#changes, this.#skipped, this.#ended];
    this.#changes = [];
    this.#skipped = 0;
    return { changes, skipped, ...(ended === undefined ? {} : { ended }) };
  }

  end(code: string): void {
    this.#ended = code;
  }

  add(events: readonly KeyEvent[]): true {
    for (const { type, kv } of events) {
      this.#changes.push({ ...keyState(kv, previewBytes), deleted: type === 'delete' });
    }
    this.#skipped += this.#changes.splice(0, this.#changes.length - itemsMax).length;
    return true;
  }
}

export function watchKv(
  kv: Kv,
  ranges: readonly WatchedRange[],
  { caller }: CallOptions,
): ChangeBuffer {
  const buffer = new ChangeBuffer();
  const stream = kv.watch(
    {
      send({ events, canceled, cancelReason }) {
        if (canceled) buffer.end(cancelReason?.code ?? 'watch-canceled');
        return buffer.add(events);
      },
      ended: ({ code }) => buffer.end(code),
    },
    { caller },
  );
  for (const { key, rangeEnd } of ranges) stream.create(watchRequest({ key, rangeEnd }));
  buffer.close = () => stream.close();
  return buffer;
}

export function watchBackend(backend: Backend, ranges: readonly WatchedRange[]): ChangeBuffer {
  const buffer = new ChangeBuffer();
  const watches = ranges.map((range) =>
    backend.watch(
      { ...range, startRevision: 0 },
      { received: (events) => buffer.add(events), ended: ({ code }) => buffer.end(code) },
    ),
  );
  buffer.close = () => {
    for (const watch of watches) watch.close();
  };
  return buffer;
}
