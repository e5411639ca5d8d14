/**
 * Serves the watches of remote stores. Each watch long-polls for its next changes, multiplexed
 * with others in a session.
 */
import { create, toBinary } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';
import { eventOf, headerOf } from '../../etcd/convert/responses.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Kv } from '../../kv/api.ts';
import { addAgain, type WaitSink, type WaitSource } from '../../kv/store/wait-sessions.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import { toBytes } from '../../primitives/byte-string.ts';
import * as is from '../../primitives/shape.ts';
import type { WatchedRange } from './backend.ts';
import { type KvWatch, watchKv } from './kv-backend.ts';

export interface WatchPosition {
  readonly revision: number;
  readonly clusterId: string;
}

interface Changes {
  readonly events: readonly KeyEvent[];
  /** The events are complete up to and including this revision. */
  readonly revision: number;
}

export type WatchClock = Pick<Clock, 'after' | 'monotonicMs'>;

/** A poll for changes returns after this time even if there were none. */
export const quietMsMax = 1_000;
const pageBytesMax = 2 ** 20;
const subjectShape = is.tuple(is.byteString, is.byteString, is.count);

/** The watches of one session. */
export class WatchSource implements WaitSource {
  readonly #kv: Kv;
  readonly #clock: WatchClock;
  readonly #waits = new Set<ChangesWait>();
  #positionMs = Number.NEGATIVE_INFINITY;

  constructor(kv: Kv, clock: WatchClock) {
    this.#kv = kv;
    this.#clock = clock;
  }

  start(subject: unknown, sink: WaitSink): Cancel {
    if (!subjectShape(subject))
      throw new QuorateError('malformed-message', 'a watch needs a range and a start revision');
    const [key, rangeEnd, startRevision] = subject;
    const range = { key: toBytes(key), rangeEnd: toBytes(rangeEnd), startRevision };
    const wait = new ChangesWait(this.#kv, range, sink);
    if (wait.isAhead) wait.endAfter(this.#clock, quietMsMax);
    this.#waits.add(wait);
    return () => {
      this.#waits.delete(wait);
      wait.close();
    };
  }

  /** The revision that all watches have reached. It scans them all, so most responses omit it. */
  position(): WatchPosition | undefined {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#positionMs < quietMsMax / 2) return undefined;
    this.#positionMs = nowMs;
    const header = this.#kv.header();
    let { revision } = header;
    for (const wait of this.#waits) revision = Math.min(revision, wait.progress(header.revision));
    return { revision, clusterId: String(header.clusterId) };
  }
}

class ChangesWait {
  /** The watch starts beyond the store's revision, so the client should check for a restore. */
  readonly isAhead: boolean;
  readonly #kv: Kv;
  readonly #sink: WaitSink;
  readonly #watch: KvWatch;
  #revision: number;
  #hasEnded = false;
  #cancelTimer: Cancel = () => {};

  constructor(kv: Kv, range: WatchedRange, sink: WaitSink) {
    const { startRevision } = range;
    this.#kv = kv;
    this.#sink = sink;
    this.#revision = startRevision - 1;
    this.isAhead = startRevision > kv.header().revision + 1;
    this.#watch = watchKv(kv, range, {
      received: (events, upTo) => {
        this.#revision = Math.max(this.#revision, upTo);
        // A watch that starts now returns at once, so that the client learns its start revision.
        if (events.length > 0 || startRevision === 0) this.#end(events);
        return true;
      },
      ended: (error) => sink.fail(error),
    });
  }

  /**
   * Advances the watch to the current revision if it is idle, and returns the revision reached. An
   * idle watch would otherwise stay at its start revision until that is compacted.
   */
  progress(currentRevision: number): number {
    if (this.#revision < currentRevision) this.#watch.progress();
    return this.#revision;
  }

  endAfter(clock: WatchClock, delayMs: number): void {
    this.#cancelTimer = clock.after(delayMs, () => {
      this.#watch.progress();
      this.#end([]);
    });
  }

  close(): void {
    this.#cancelTimer();
    // Close later, because the watch hub may be in the middle of delivering to this watch.
    void Promise.resolve().then(() => this.#watch.close());
  }

  #end(found: readonly KeyEvent[]): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    if (!this.#sink.hasCapacity()) return this.#sink.end(addAgain);
    const { events, revision } = firstPage({ events: found, revision: this.#revision });
    const response = create(pb.WatchResponseSchema, {
      header: headerOf(this.#kv.header(), revision),
      canceled: this.isAhead,
      events: events.map(eventOf),
    });
    this.#sink.end(toBinary(pb.WatchResponseSchema, response));
  }
}

/**
 * Splits at a revision boundary so that the response fits a frame. The next request gets the rest.
 */
function firstPage(changes: Changes): Changes {
  const { events } = changes;
  let bytes = 0;
  for (const { kv } of events) {
    bytes += kv.key.length + kv.value.length;
    if (bytes <= pageBytesMax || kv.modRevision === events[0]!.kv.modRevision) continue;
    const revision = kv.modRevision - 1;
    return { events: events.filter((event) => event.kv.modRevision <= revision), revision };
  }
  return changes;
}
