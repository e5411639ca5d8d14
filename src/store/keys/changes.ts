/** A watch that survives broken connections: it resumes at the first revision that it has not delivered. */

import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { quotable } from '../../base/quoting.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import { AsyncQueue } from '../../ports/async-queue.ts';
import type { BackendWatch } from '../backends/backend.ts';
import { Deadline, type Limits } from '../backends/calls/deadline.ts';
import { hasCode, isRejection, isTransient } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import type { ByteRange } from '../writes/ranges.ts';
import { SeenHistory } from './seen-history.ts';

/**
 * Changes buffered for a slow reader. The rest stay in the cluster's history. A limit in bytes would
 * let a compaction fail a reader that is only a few large values behind.
 */
const bufferedMax = 1_000;
/** The abort reason that ends a watch so that its replacement first checks for a restore. */
const verifyFirst = Symbol('verify first');

interface ChangesOptions extends Pick<Limits, 'signal'> {
  readonly after?: number | undefined;
  /**
   * Whether `after` came from the application, and so may be a revision the store has not reached.
   */
  readonly mayBeAhead?: boolean;
}

/**
 * Watches from revision `after`, or from now.
 * @returns an iterator that fails with `compacted`, `access-denied`, `aborted` or `closing`
 */
export function changesOf(
  client: RetryingClient,
  range: ByteRange,
  options: ChangesOptions = {},
): AsyncQueue<KeyEvent> {
  const deadline = new Deadline(client, { signal: options.signal });
  const stopped = new CancelController();
  let delivered = options.after ?? knownRevision(client);
  const history = new SeenHistory(client, range.key);
  if (options.after === undefined || !options.mayBeAhead) history.reached(delivered ?? 0);
  let isResuming = false;
  let quietUpTo = 0;
  let watch: BackendWatch | undefined;
  let started = (): void => {};
  const feed = new AsyncQueue<KeyEvent>({
    limit: bufferedMax,
    onDrain: () => watch?.resume(),
    stopped: () => {
      stopped.fire(undefined);
      deadline.end();
      started();
    },
  });
  const received = (events: readonly KeyEvent[], revision: number): boolean => {
    let hasCapacity = true;
    for (const event of events)
      if (event.kv.modRevision > delivered!) hasCapacity = feed.push(event);
    if (events.length > 0 || revision > delivered!) history.reached(revision, events.at(-1));
    delivered = Math.max(delivered!, revision);
    return hasCapacity;
  };
  const quiet = (revision: number): void => {
    quietUpTo = revision;
  };
  const watchOnce = async (): Promise<void> => {
    if (delivered === undefined) {
      // Get the current revision with a linearizable read, because a just-restarted member is
      // behind.
      const request = rangeRequest(range.key, { countOnly: true });
      delivered = (await client.range(request, { signal: stopped })).revision;
      history.reached(delivered);
    } else if (isResuming) await history.verify(stopped);
    isResuming = true;
    started();
    const ended = new CancelController();
    watch = client.backend.watch(
      { ...range, startRevision: delivered + 1 },
      {
        received: (events, revision) => ended.aborted || received(events, revision),
        quiet,
        servedBy: (clusterId, mayHaveRestarted) => {
          if (!history.isFrom(clusterId) || mayHaveRestarted) ended.fire(verifyFirst);
        },
        ended: (error) => ended.fire(error),
      },
    );
    await new Promise((resolve) => whenFired([stopped, ended], resolve));
    watch.close();
    if (stopped.aborted || ended.reason === verifyFirst) return;
    if (!hasCode(ended.reason, 'compacted') || quietUpTo <= delivered) throw ended.reason;
    delivered = quietUpTo;
  };
  const follow = async (): Promise<void> => {
    while (!stopped.aborted) await watchOnce();
  };
  const end = (): void => feed.end({ error: deadline.over });
  if (deadline.over !== undefined) {
    client.clock.endOfTurn(end);
    return feed;
  }
  deadline.signal.addEventListener('abort', end);
  if (delivered === undefined) client.hold(new Promise((resolve) => (started = resolve)));
  // Before the watch has started, fail on any non-transient error, such as a wrong configuration.
  const isFinal = (error: unknown): boolean =>
    hasCode(error, 'compacted') ||
    isRejection(error) ||
    (delivered === undefined && !isTransient(error));
  client
    .supervise({ action: 'watch keys', signal: stopped, isFinal }, follow)
    .catch((error: unknown) => feed.end({ error }));
  return feed;
}

/** The local member can be behind the leader, whose responses this store has already seen. */
function knownRevision({ backend, seenRevision }: RetryingClient): number | undefined {
  const { currentRevision } = backend;
  return currentRevision === undefined ? undefined : Math.max(currentRevision, seenRevision);
}

/** @throws QuorateError `out-of-range` */
export function checkRevision(revision: number | undefined): void {
  if (revision === undefined || (Number.isSafeInteger(revision) && revision >= 0)) return;
  throw new QuorateError(
    'out-of-range',
    `a revision must be a non-negative integer, not ${quotable(String(revision))}`,
  );
}
