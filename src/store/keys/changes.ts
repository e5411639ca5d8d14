/**
 * Changes of a range of keys, each once and in order, for as long as somebody listens: where a watch
 * breaks, the next one goes on at the revision that was not told yet.
 */
import { QuorateError } from '../../base/errors.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { HomeWatch } from '../backends/home.ts';
import { type Asking, type CallOptions, isPassing, Wait } from '../runtime/asking.ts';
import { Feed } from './feed.ts';

/** Changes that wait in memory for a slow reader; the others wait in the cluster. */
const waitingMax = 1_000;
/** How long to wait before a watch that broke is opened again: longer each time that nothing comes. */
const againMs = { first: 20, most: 2_000 };

/** A range of keys, as in requests. */
export interface ByteRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/**
 * Watches from `after` on, or from now on.
 * @returns a walk that ends with `compacted` where its history is gone, `aborted`, `closing`, or what
 *   the cluster refuses
 */
export function changesOf(
  asking: Asking,
  range: ByteRange,
  options: Pick<CallOptions, 'signal'> & { readonly after?: number | undefined } = {},
): Feed<KeyEvent> {
  const wait = new Wait(asking, { signal: options.signal });
  let next = options.after === undefined ? 0 : options.after + 1;
  let watch: HomeWatch | undefined;
  let delayMs = againMs.first;
  let cancelOpening: Cancel = () => {};
  let isStopped = false;
  let opened = (): void => {};
  // What this process writes from now on shall be told: its writes wait until the watch stands.
  if (next === 0) asking.hold(new Promise((resolve) => (opened = resolve)));
  const feed = new Feed<KeyEvent>({
    limit: waitingMax,
    room: () => watch?.resume(),
    stopped: () => {
      isStopped = true;
      cancelOpening();
      watch?.close();
      wait.end();
      opened();
    },
  });
  const over = (): void => feed.end({ error: wait.over });
  const open = (): void => {
    watch = asking.home.watch(
      { ...range, startRevision: next },
      {
        told(events, revision) {
          delayMs = againMs.first;
          opened();
          let hasRoom = true;
          // After a break some of a revision might come again.
          for (const event of events) {
            if (event.kv.modRevision >= next) hasRoom = feed.push(event);
          }
          next = Math.max(next, revision + 1);
          return hasRoom;
        },
        ended(error) {
          // It may have broken just when nobody listened any more.
          if (isStopped) return;
          if (!isPassing(error) && error.code !== 'watch-canceled') return feed.end({ error });
          cancelOpening = asking.clock.after(delayMs, open);
          delayMs = Math.min(2 * delayMs, againMs.most);
        },
      },
    );
  };
  if (wait.over === undefined) {
    wait.signal.addEventListener('abort', over);
    open();
  } else asking.clock.endOfTurn(over);
  return feed;
}

/** For positions of watches that users give. @throws QuorateError `out-of-range` */
export function checkRevision(revision: number | undefined): void {
  if (revision === undefined || (Number.isSafeInteger(revision) && revision >= 0)) return;
  throw new QuorateError('out-of-range', `${revision} is no revision`);
}
