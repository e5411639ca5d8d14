/** The watches of a store that connects to embedded members. They share one long poll. */
import { fromBinary } from '@bufbuild/protobuf';
import { CancelController, type CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { latin1 } from '../../base/latin1.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import type { AttemptLimits, BackendWatch, WatchedRange, WatchReceiver } from './backend.ts';
import { WaitMultiplexer } from './calls/wait-multiplexer.ts';
import { eventResult } from './etcd/etcd-messages.ts';
import { quietMsMax, type WatchPosition } from './served-watches.ts';

export interface RemoteWatchesInit {
  readonly clock: Clock;
  readonly random: Random;
  readonly closed: CancelSignal;
  send(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array>;
}

interface Changes {
  readonly events: readonly KeyEvent[];
  readonly revision: number;
  readonly clusterId: bigint;
  /** Identifies the member's history. A new value means that it may have been restored. */
  readonly source: string;
  readonly isBehind: boolean;
}

/** The outcome of a wait. */
interface Polled {
  readonly changes?: Changes | undefined;
  readonly isLost?: boolean | undefined;
  readonly error?: unknown;
}

export class RemoteWatches {
  readonly #waits: WaitMultiplexer<WatchPosition>;

  constructor(init: RemoteWatchesInit) {
    this.#waits = new WaitMultiplexer({
      ...init,
      waitMs: quietMsMax,
      reportsProgress: true,
    });
  }

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    const stopped = new CancelController();
    let wake = (): void => {};
    const run = async (): Promise<void> => {
      let { startRevision } = range;
      let previous: Pick<Changes, 'clusterId' | 'source'> | undefined;
      const deliver = (changes: Changes): boolean => {
        // The client reconnects transparently, so these fields are the only evidence of a restart.
        const { source, clusterId, isBehind, events, revision } = changes;
        const hasMoved = previous !== undefined && source !== previous.source;
        previous = { clusterId, source };
        receiver.servedBy?.(clusterId, isBehind || hasMoved);
        startRevision = Math.max(startRevision, revision + 1);
        return receiver.received(events, startRevision - 1);
      };
      // The member reports its position every second, even if the store is idle.
      const onQuiet = (changes: Changes): void => {
        const isNews = changes.revision >= startRevision || changes.source !== previous?.source;
        if (isNews) deliver(changes);
      };
      // A function of its own, so that the next poll does not retain the changes of this one.
      const pollOnce = async (): Promise<void> => {
        const next = { ...range, startRevision };
        const { changes, isLost, error } = await this.#poll(next, stopped, onQuiet);
        const hasCapacity = changes === undefined || stopped.aborted || deliver(changes);
        if (error !== undefined) throw error;
        if (stopped.aborted) return;
        if (isLost && previous !== undefined) receiver.servedBy?.(previous.clusterId, true);
        if (hasCapacity) return;
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      };
      while (!stopped.aborted) await pollOnce();
    };
    run().catch((error: unknown) => {
      if (stopped.aborted) return;
      receiver.ended(
        error instanceof QuorateError ? error : new QuorateError('watch-canceled', String(error)),
      );
    });
    return {
      resume: () => wake(),
      close: () => {
        stopped.fire(undefined);
        wake();
      },
    };
  }

  async #poll(
    range: WatchedRange,
    signal: CancelSignal,
    onQuiet: (changes: Changes) => void,
  ): Promise<Polled> {
    const { key, rangeEnd, startRevision } = range;
    const subject = stringifyJson([latin1(key), latin1(rangeEnd), startRevision]);
    const onProgress = ({ revision, clusterId }: WatchPosition, source: string): void =>
      onQuiet({
        events: [],
        revision,
        clusterId: BigInt(clusterId),
        source,
        isBehind: false,
      });
    const { session, result, isLost, error } = await this.#waits.wait(subject, signal, onProgress);
    return result === undefined ? { isLost, error } : { changes: changesOf(result, session) };
  }
}

function changesOf(response: Uint8Array, source: string): Changes {
  const { header, events, canceled } = fromBinary(pb.WatchResponseSchema, response);
  return {
    events: events.map(eventResult),
    revision: Number(header?.revision),
    clusterId: header?.clusterId ?? 0n,
    source,
    isBehind: canceled,
  };
}
