/** Watches across threads. The worker pauses a watch while too many batches are unacknowledged. */
import { whenFired } from '../../../base/cancel-signal.ts';
import type { Logger } from '../../../ports/logger.ts';
import type { Backend, BackendWatch, WatchReceiver } from '../backend.ts';
import { decodeKeyValues, encodeKeyValues } from './key-value-bytes.ts';
import type { MainChannel, WorkerChannel } from './protocol.ts';

const unacknowledgedMax = 8;

/**
 * Any write advances every watch, so their progress shares a message. Only one is in flight, and a
 * watch's later progress replaces what has not been sent.
 */
class ProgressReports {
  readonly #channel: WorkerChannel;
  readonly #logger: Logger;
  /** Revisions, by watch. */
  #unsent = new Map<number, number>();
  #isSending = false;

  constructor(channel: WorkerChannel, logger: Logger) {
    this.#channel = channel;
    this.#logger = logger;
  }

  add(id: number, revision: number): void {
    this.#unsent.set(id, revision);
    if (!this.#isSending) void this.#send();
  }

  /** Call it before a message that the watch's earlier progress must not follow. */
  drop(id: number): void {
    this.#unsent.delete(id);
  }

  async #send(): Promise<void> {
    this.#isSending = true;
    // The other watches report before the next microtask.
    await Promise.resolve();
    while (this.#unsent.size > 0) {
      const report = { ids: [...this.#unsent.keys()], revisions: [...this.#unsent.values()] };
      this.#unsent = new Map();
      await this.#channel.call('watchProgress', report).catch((err: unknown) => {
        // The channel's end closes the watches.
        if (this.#channel.ended.aborted) return;
        this.#logger.warn({ err }, 'could not report the progress of watches');
      });
    }
    this.#isSending = false;
  }
}

export function serveWatches(channel: WorkerChannel, backend: Backend): void {
  const progress = new ProgressReports(channel, backend.logger);
  const watches = new Map<number, { unacknowledged: number; watch?: BackendWatch }>();
  whenFired([channel.ended], () => {
    for (const { watch } of watches.values()) watch?.close();
  });
  channel.serve({
    watch: ({ id, range }) => {
      const state = watches.set(id, { unacknowledged: 0 }).get(id)!;
      let reportedClusterId: bigint | undefined;
      state.watch = backend.watch(range, {
        received: (events, revision) => {
          if (events.length === 0) {
            progress.add(id, revision);
            return state.unacknowledged < unacknowledgedMax;
          }
          progress.drop(id);
          // The store never asks for `prevKv`.
          const types = events.map(({ type }) => type);
          const bytes = encodeKeyValues(events.map(({ kv }) => kv));
          channel.notify('watchEvents', { id, types, bytes, revision });
          return ++state.unacknowledged < unacknowledgedMax;
        },
        quiet: (revision) => channel.notify('watchQuiet', { id, revision }),
        servedBy: (clusterId, mayHaveRestarted) => {
          if (clusterId === reportedClusterId && !mayHaveRestarted) return;
          reportedClusterId = clusterId;
          progress.drop(id);
          channel.notify('watchServedBy', { id, clusterId, mayHaveRestarted });
        },
        ended: (error) => {
          progress.drop(id);
          channel.notify('watchEnded', { id, error });
        },
      });
    },
    acknowledgeWatch: ({ id, batches }) => {
      const state = watches.get(id);
      if (state === undefined) return;
      const wasPaused = state.unacknowledged >= unacknowledgedMax;
      state.unacknowledged -= batches;
      if (wasPaused && state.unacknowledged < unacknowledgedMax) state.watch?.resume();
    },
    progressWatch: (id) => watches.get(id)?.watch?.progress?.(),
    closeWatch: (id) => {
      watches.get(id)?.watch?.close();
      watches.delete(id);
      progress.drop(id);
    },
  });
}

export function proxyWatches(channel: MainChannel): Backend['watch'] {
  const watches = new Map<number, { receiver: WatchReceiver; batches: number }>();
  const acknowledge = (id: number): void => {
    const state = watches.get(id);
    if (state === undefined || state.batches === 0) return;
    channel.notify('acknowledgeWatch', { id, batches: state.batches });
    state.batches = 0;
  };
  channel.serve({
    watchEvents: ({ id, types, bytes, revision }) => {
      const state = watches.get(id);
      if (state === undefined) return;
      state.batches++;
      const events = decodeKeyValues(bytes).map((kv, at) => ({
        type: types[at]!,
        kv,
        prevKv: undefined,
      }));
      const hasCapacity = state.receiver.received(events, revision);
      // Each acknowledgement wakes the worker.
      if (hasCapacity && state.batches >= unacknowledgedMax / 2) acknowledge(id);
    },
    watchProgress: ({ ids, revisions }) => {
      for (const [at, id] of ids.entries()) watches.get(id)?.receiver.received([], revisions[at]!);
    },
    watchQuiet: ({ id, revision }) => watches.get(id)?.receiver.quiet?.(revision),
    watchServedBy: ({ id, clusterId, mayHaveRestarted }) =>
      watches.get(id)?.receiver.servedBy?.(clusterId, mayHaveRestarted),
    watchEnded: ({ id, error }) => watches.get(id)?.receiver.ended(error),
  });
  return (range, receiver) => {
    const id = channel.nextId();
    watches.set(id, { receiver, batches: 0 });
    channel.call('watch', { id, range }).catch((error) => watches.get(id)?.receiver.ended(error));
    return {
      resume: () => acknowledge(id),
      progress: () => channel.notify('progressWatch', id),
      close: () => {
        if (watches.delete(id)) channel.notify('closeWatch', id);
      },
    };
  };
}
